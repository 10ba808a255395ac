package main

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
)

// A config is what `up` knows: see systems/service-lb/system.ts.
type config struct {
	PublicAddress string
	HasMetalLB    bool
	PortsOfNode   []int
	// The apps' Services by their ports, as "8080/TCP": "default/web". One that is deleted gets its ports back.
	Reserved map[string]string
}

func (c config) isShared(s service) bool { return c.HasMetalLB || s.Spec.LoadBalancerClass != "" }

// A decision is about a LoadBalancer, or about a Service that was one and still has the condition.
type decision struct {
	service service
	// Why the Service gets no port; nil if it gets all.
	refusal error
}

// owners names who has each port, by its text. The first one keeps it.
type owners map[string]string

func (o owners) give(port, owner string) { o[port] = cmp.Or(o[port], owner) }

func ownerName(service string) string { return "Service " + service }

// assign gives a port to the node, to a Service that answers there already, to an app's, or else to the oldest.
func assign(all []service, settings config, address string) (decisions []decision) {
	slices.SortFunc(all, func(a, b service) int {
		return cmp.Or(a.Metadata.CreationTimestamp.Compare(b.Metadata.CreationTimestamp), cmp.Compare(a.name(), b.name()))
	})
	taken := findOwners(all, settings, address)
	for _, s := range all {
		if !s.isLoadBalancer() && s.condition().Type == "" {
			continue
		}
		refusal := findRefusal(s, settings, taken)
		if refusal == nil {
			for _, p := range s.Spec.Ports {
				taken.give(p.own().String(), ownerName(s.name()))
			}
		}
		decisions = append(decisions, decision{s, refusal})
	}
	return decisions
}

func findOwners(all []service, settings config, address string) owners {
	taken := owners{}
	// kube-proxy takes these before any socket sees them.
	for _, s := range all {
		taken.give(port{s.Spec.HealthCheckNodePort, "TCP"}.String(), "the health check of "+ownerName(s.name()))
		for _, p := range s.Spec.Ports {
			taken.give(port{p.NodePort, p.Protocol}.String(), ownerName(s.name()))
			if slices.Contains(s.Spec.ExternalIPs, address) {
				taken.give(p.own().String(), ownerName(s.name()))
			}
		}
	}
	for _, number := range settings.PortsOfNode {
		taken[port{number, "TCP"}.String()] = "the node"
		taken[port{number, "UDP"}.String()] = "the node"
	}
	for _, s := range all {
		for _, p := range s.Spec.Ports {
			if s.isLoadBalancer() && s.holds(p.own()) {
				taken.give(p.own().String(), ownerName(s.name()))
			}
		}
	}
	for port, name := range settings.Reserved {
		taken.give(port, ownerName(name))
	}
	return taken
}

func findRefusal(s service, settings config, taken owners) error {
	if !s.isLoadBalancer() {
		return errors.New("it is no LoadBalancer")
	}
	if _, err := sourceFilter(s.sourceRanges()); err != nil {
		return err
	}
	for _, p := range s.Spec.Ports {
		own, self := p.own().String(), ownerName(s.name())
		switch owner := cmp.Or(taken[own], self); {
		case owner != self:
			return fmt.Errorf("the port %s belongs to %s", own, owner)
		case p.Protocol == "SCTP":
			return errors.New("only TCP and UDP are served")
		case settings.isShared(s) && settings.Reserved[own] != s.name():
			return errors.New("it is left to another controller")
		case p.Port == p.NodePort && s.sourceRanges() != "":
			return fmt.Errorf("the port %s is also its NodePort, where source ranges do not apply", own)
		case p.Port == p.NodePort && s.Spec.ExternalTrafficPolicy == "Local":
			return fmt.Errorf("the port %s is also its NodePort, which answers only on the nodes of its pods", own)
		}
	}
	return nil
}
