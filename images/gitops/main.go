// Git-server lets Flux read the repositories in /srv/git by HTTP. Git refuses a push without a user, so people push through
// `kubectl exec`, which the cluster authorizes.
package main

import (
	"log"
	"net/http"
	"net/http/cgi"
	"time"
)

func main() {
	git := &cgi.Handler{
		Path: "/usr/lib/git-core/git-http-backend",
		Env:  []string{"GIT_PROJECT_ROOT=/srv/git", "GIT_HTTP_EXPORT_ALL=1"},
	}
	server := &http.Server{Addr: ":8080", Handler: git, ReadHeaderTimeout: 10 * time.Second}
	log.Fatal(server.ListenAndServe())
}
