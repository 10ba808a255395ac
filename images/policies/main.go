// Policies enforces NetworkPolicies on one node, with the controller of kube-network-policies: a rule of nftables sends
// the first packet of each connection from or to a pod that has a policy to this program, which decides about it.
//
// The program of the controller's own repository keeps running if its controller has failed, so a node would seem to
// enforce policies and let everything pass. This one exits then.
package main

import (
	"context"
	"flag"
	"net/http"
	"os/signal"
	"syscall"

	"github.com/prometheus/client_golang/prometheus/promhttp"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/informers"
	coreinformers "k8s.io/client-go/informers/core/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"k8s.io/klog/v2"
	"sigs.k8s.io/kube-network-policies/pkg/api"
	"sigs.k8s.io/kube-network-policies/pkg/dataplane"
	"sigs.k8s.io/kube-network-policies/pkg/networkpolicy"
	"sigs.k8s.io/kube-network-policies/pkg/podinfo"
)

func main() {
	node := flag.String("node", "", "`name` of this node")
	metrics := flag.String("metrics", "127.0.0.1:9080", "`address` for Prometheus's figures")
	flag.Parse()
	if err := run(*node, *metrics); err != nil {
		klog.Exit(err)
	}
}

func run(node, metrics string) error {
	config, err := rest.InClusterConfig()
	if err != nil {
		return err
	}
	config.ContentType = "application/vnd.kubernetes.protobuf"
	client, err := kubernetes.NewForConfig(config)
	if err != nil {
		return err
	}
	factory := informers.NewSharedInformerFactory(client, 0)
	// The controller queues the packets of every address that a selected pod names. A pod in the host's network names
	// its node's, and a pod that has ended names one that another pod may have by now.
	pods := informers.NewSharedInformerFactoryWithOptions(client, 0,
		informers.WithTweakListOptions(func(options *metav1.ListOptions) {
			options.FieldSelector = "spec.hostNetwork=false,status.phase!=Succeeded,status.phase!=Failed"
		}))
	engine, err := newEngine(node, factory, pods.Core().V1().Pods())
	if err != nil {
		return err
	}
	controller, err := dataplane.NewController(engine, dataplane.Config{
		// If this program is killed or falls behind, pods that have a policy get no new connections. The packets of
		// other pods are never queued.
		FailOpen: false,
		// Debian 12's kernel confuses two DNS queries that a pod sends at the same time, if they are queued later.
		NetfilterBug1766Fix: true,
	})
	if err != nil {
		return err
	}
	go func() { klog.Exit(http.ListenAndServe(metrics, promhttp.Handler())) }()
	stop, cancel := signal.NotifyContext(context.Background(), syscall.SIGTERM, syscall.SIGINT)
	defer cancel()
	factory.Start(stop.Done())
	pods.Start(stop.Done())
	// Removes its rules at the end.
	return controller.Run(stop)
}

// newEngine returns the part that decides about a packet, by the pods at its ends and the standard NetworkPolicies.
func newEngine(
	node string, factory informers.SharedInformerFactory, pods coreinformers.PodInformer,
) (*networkpolicy.PolicyEngine, error) {
	namespaces := factory.Core().V1().Namespaces()
	byAddress, err := podinfo.NewInformerResolver(pods.Informer())
	if err != nil {
		return nil, err
	}
	provider, err := podinfo.NewInformerProvider(pods, namespaces, nil, nil, []podinfo.IPResolver{byAddress})
	if err != nil {
		return nil, err
	}
	standard := networkpolicy.NewStandardNetworkPolicy(node, namespaces, pods, factory.Networking().V1().NetworkPolicies())
	engine := networkpolicy.NewPolicyEngine(provider, []api.PolicyEvaluator{standard})
	engine.SetNodeName(node)
	return engine, nil
}
