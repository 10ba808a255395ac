// Service-lb serves the Services of type LoadBalancer at their own ports of one node, as a TCP and UDP proxy.
// docs/adr/0054-a-proxy-serves-load-balancers.md has the reasons.
package main

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"log"
	"maps"
	"net"
	"slices"
	"sync"
	"time"
)

const (
	namespace  = "kube-system"
	configName = "service-lb-ports"
	configMaps = "/api/v1/namespaces/" + namespace + "/configmaps"
	services   = "/api/v1/services"
)

func main() {
	address := flag.String("address", "", "the node's address, at which the Services answer")
	flag.Parse()

	api, err := newClient()
	if err != nil {
		log.Fatal(err)
	}
	changed := make(chan struct{}, 1)
	notify := func() {
		select {
		case changed <- struct{}{}:
		default:
		}
	}
	go api.watch(services, "", notify)
	go api.watch(configMaps, "metadata.name="+configName, notify)

	b := balancer{api: api, address: *address, proxies: map[route]io.Closer{}, busy: map[claim]error{}}
	reportReady := sync.OnceFunc(func() { go acceptProbes() })
	for range changed {
		if err := b.reconcile(); err != nil {
			log.Print(err)
			time.AfterFunc(time.Second, notify)
		} else {
			reportReady()
		}
		// Another controller may undo a status at once.
		time.Sleep(50 * time.Millisecond)
	}
}

// acceptProbes tells the kubelet that every Service is served.
func acceptProbes() {
	listener, err := net.Listen("tcp", "127.0.0.1:10262")
	if err != nil {
		log.Fatal(err)
	}
	acceptAll(listener, func(probe *net.TCPConn) { probe.Close() })
}

// A claim is the wish of one Service, by its UID, for a port.
type claim struct{ uid, port string }

type balancer struct {
	api     *client
	address string
	proxies map[route]io.Closer
	// A port that was busy is not tried again for the same Service: its program may only be restarting.
	busy map[claim]error
}

// reconcile makes the proxies and the status of each Service agree with the cluster.
func (b *balancer) reconcile() error {
	settings, err := b.readConfig()
	if err != nil {
		return err
	}
	var list struct{ Items []service }
	if err := b.api.get(services, &list); err != nil {
		return err
	}
	decisions := assign(list.Items, settings, b.address)

	var wanted []route
	for _, d := range decisions {
		if d.refusal == nil {
			wanted = append(wanted, d.service.routes()...)
		}
	}
	b.closeProxies(func(r route) bool { return !slices.Contains(wanted, r) })

	var failures []error
	for _, d := range decisions {
		if d.refusal == nil {
			d.refusal = b.serve(d.service)
		}
		if patch := d.statusPatch(settings, b.address); patch != nil {
			failures = append(failures, b.api.patchStatus(d.service, patch))
		}
	}
	return errors.Join(failures...)
}

func (b *balancer) readConfig() (settings config, err error) {
	var configMap struct{ Data map[string]string }
	if err = b.api.get(configMaps+"/"+configName, &configMap); err == nil {
		err = json.Unmarshal([]byte(configMap.Data["config.json"]), &settings)
	}
	return settings, err
}

// serve opens all ports of the Service, or none.
func (b *balancer) serve(s service) error {
	routes := s.routes()
	for _, r := range routes {
		if err := b.open(r, claim{s.Metadata.UID, r.port.String()}); err != nil {
			b.closeProxies(func(r route) bool { return slices.Contains(routes, r) })
			return err
		}
	}
	return nil
}

func (b *balancer) open(r route, c claim) error {
	if b.proxies[r] != nil || b.busy[c] != nil {
		return b.busy[c]
	}
	proxy, err := listen(b.address, r)
	if err != nil {
		b.busy[c] = fmt.Errorf("the node refuses the port %s (%w)", r.port, err)
		return b.busy[c]
	}
	log.Printf("%s leads to %s", r.port, r.target)
	b.proxies[r] = proxy
	return nil
}

func (b *balancer) closeProxies(isObsolete func(route) bool) {
	maps.DeleteFunc(b.proxies, func(r route, proxy io.Closer) bool {
		if !isObsolete(r) {
			return false
		}
		proxy.Close()
		return true
	})
}
