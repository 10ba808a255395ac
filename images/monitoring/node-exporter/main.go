// Prometheus's node_exporter, without figures about itself: the lab keeps few.
package main

import (
	"log"
	"log/slog"
	"net/http"
	"os"

	"github.com/alecthomas/kingpin/v2"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"github.com/prometheus/node_exporter/collector"
)

func main() {
	// The manifest also runs the official image, which needs these flags to behave like this program.
	kingpin.Flag("web.disable-exporter-metrics", "Always on.").Bool()
	kingpin.Flag("collector.disable-defaults", "Always on.").Bool()
	// Each collector defines flags of its own. Only those are used that the flags name.
	kingpin.Parse()
	collector.DisableDefaultCollectors()
	node, err := collector.NewNodeCollector(slog.New(slog.NewTextHandler(os.Stderr, nil)))
	if err != nil {
		log.Fatal(err)
	}
	figures := prometheus.NewRegistry()
	figures.MustRegister(node)
	http.Handle("/metrics", promhttp.HandlerFor(figures, promhttp.HandlerOpts{}))
	log.Fatal(http.ListenAndServe(":9100", nil))
}
