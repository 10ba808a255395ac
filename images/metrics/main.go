// Metrics-server asks all kubelets for the use of processors and memory, and serves the answers as a part of the
// Kubernetes API. `kubectl top` and the HorizontalPodAutoscaler read them.
package main

import (
	"os"

	"github.com/spf13/cobra"
	"k8s.io/apiserver/pkg/server/signals"
	"k8s.io/klog/v2"
	"sigs.k8s.io/metrics-server/cmd/metrics-server/app/options"
)

func main() {
	wanted := options.NewOptions()
	command := cobra.Command{
		Use:          "metrics-server",
		SilenceUsage: true,
		RunE:         func(*cobra.Command, []string) error { return run(wanted) },
	}
	for _, set := range wanted.Flags().FlagSets {
		command.Flags().AddFlagSet(set)
	}
	if command.Execute() != nil {
		os.Exit(1)
	}
}

func run(wanted *options.Options) error {
	if errs := wanted.Validate(); len(errs) > 0 {
		return errs[0]
	}
	config, err := wanted.ServerConfig()
	if err != nil {
		return err
	}
	// The module describes its objects for Kubernetes 1.36. With the libraries of the lab's version, which are built here
	// anyway and get corrections, the server would refuse to start; only `kubectl explain` uses the description.
	config.Apiserver.SkipOpenAPIInstallation = true
	metrics, err := config.Complete()
	if err != nil {
		return err
	}
	klog.Info("serving metrics")
	return metrics.RunUntil(signals.SetupSignalHandler())
}
