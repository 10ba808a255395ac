// Serves the monitoring page, and passes requests for other paths on to the programs that answer them:
//
//	monitoring-page -lab dev /prometheus/=http://prometheus:9090 /logs/select/=http://logs:9428
//
// Prometheus finds its targets here, too, and the dashboard reads the cluster through /cluster/.
package main

import (
	"embed"
	"flag"
	"html"
	"log"
	"net/http"
	"net/http/httputil"
	"net/url"
	"strings"
)

//go:embed index.html
var page string

//go:embed *.css *.js
var assets embed.FS

// policy stops scripts in a name or a log line, should one ever become markup: the page holds a token.
const policy = "default-src 'self'; style-src 'self' 'unsafe-inline'; img-src data:; base-uri 'none'; form-action 'none'; frame-ancestors 'none'"

func main() {
	lab := flag.String("lab", "", "name of the lab, for the title")
	privateLogs := flag.Bool("private-logs", false, "require a token to read /logs/")
	flag.Parse()
	page = strings.ReplaceAll(page, "LAB-NAME", html.EscapeString(*lab))
	http.HandleFunc("GET /{$}", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/html; charset=utf-8")
		w.Header().Set("Cache-Control", "no-cache")
		w.Header().Set("Content-Security-Policy", policy)
		_, _ = w.Write([]byte(page))
	})
	http.Handle("GET /assets/", http.StripPrefix("/assets", http.FileServerFS(assets)))
	cluster := clusterOfPod()
	http.Handle("/cluster/", http.StripPrefix("/cluster", http.HandlerFunc(cluster.view)))
	http.HandleFunc("GET /targets/pods", cluster.answer("/api/v1/pods?resourceVersion=0&fieldSelector=status.phase%3DRunning", podTarget))
	http.HandleFunc("GET /targets/kubelets", cluster.answer("/api/v1/nodes?resourceVersion=0", nodeTarget("10250")))
	http.HandleFunc("GET /targets/control-planes", cluster.answer(controlPlanes, nodeTarget("9110")))
	http.HandleFunc("GET /targets/api-servers", cluster.answer(controlPlanes, nodeTarget("6443")))
	for _, backend := range flag.Args() {
		path, server, _ := strings.Cut(backend, "=")
		target, err := url.Parse(server)
		if err != nil || target.Host == "" {
			log.Fatalf("%s: not PATH=http://HOST:PORT", backend)
		}
		proxy := &httputil.ReverseProxy{Rewrite: func(request *httputil.ProxyRequest) {
			request.SetURL(target)
			request.SetXForwarded()
		}}
		http.Handle(path, cluster.guard(proxy, *privateLogs && strings.HasPrefix(path, "/logs/")))
	}
	log.Fatal(http.ListenAndServe(":8080", nil))
}
