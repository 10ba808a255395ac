package main

import (
	"cmp"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"
)

// A service has the fields of a Service that this program reads.
type service struct {
	Metadata struct {
		Namespace, Name, UID, ResourceVersion string
		CreationTimestamp                     time.Time
		Annotations                           map[string]string
	}
	Spec struct {
		Type, ClusterIP, LoadBalancerClass           string
		ExternalTrafficPolicy, InternalTrafficPolicy string
		ExternalIPs, LoadBalancerSourceRanges        []string
		HealthCheckNodePort                          int
		Ports                                        []servicePort
	}
	Status struct {
		Conditions   []condition
		LoadBalancer struct{ Ingress []ingress }
	}
}

type servicePort struct {
	Port, NodePort int
	Protocol       string
}

type condition struct{ Type, Status, Reason, Message string }

type ingress struct {
	IP     string `json:"ip"`
	IPMode string `json:"ipMode"`
}

type fields = map[string]any

// A port is one of the node's.
type port struct {
	number   int
	protocol string
}

func (p port) String() string { return fmt.Sprintf("%d/%s", p.number, p.protocol) }

func (p servicePort) own() port { return port{p.Port, p.Protocol} }

func (s service) name() string { return s.Metadata.Namespace + "/" + s.Metadata.Name }

func (s service) isLoadBalancer() bool { return s.Spec.Type == "LoadBalancer" }

// sourceRanges has CIDR blocks with commas between them. As in the clouds, the field overrides the annotation.
func (s service) sourceRanges() string {
	annotation := s.Metadata.Annotations["service.beta.kubernetes.io/load-balancer-source-ranges"]
	return strings.ReplaceAll(cmp.Or(strings.Join(s.Spec.LoadBalancerSourceRanges, ","), annotation), " ", "")
}

// routes leaves out a port that is its own NodePort, where kube-proxy answers.
func (s service) routes() (routes []route) {
	for _, p := range s.Spec.Ports {
		if p.Port == p.NodePort {
			continue
		}
		r := route{port: p.own(), target: net.JoinHostPort(s.Spec.ClusterIP, strconv.Itoa(p.Port)), sources: s.sourceRanges()}
		if s.Spec.InternalTrafficPolicy == "Local" {
			r.viaNodePort = p.NodePort
		}
		routes = append(routes, r)
	}
	return routes
}

// The condition's message lists the ports that are served, or says why none is. systems/service-lb/ports.ts reads it.
const conditionType = "andamio.dev/ServiceLB"

// The reasons of the condition.
const (
	published = "Published"
	refused   = "Refused"
	// Another controller gives the Service its external IP.
	shared = "Shared"
)

func (s service) condition() condition {
	for _, c := range s.Status.Conditions {
		if c.Type == conditionType {
			return c
		}
	}
	return condition{}
}

func showPort(address string, p port) string { return address + ":" + p.String() }

// holds reports whether the Service is served at this port already.
func (s service) holds(p port) bool {
	c := s.condition()
	return c.Status == "True" && strings.Contains(c.Message, showPort("", p))
}

// statusPatch is nil if the status is right.
func (d decision) statusPatch(settings config, address string) fields {
	s, before := d.service, d.service.condition()
	if !s.isLoadBalancer() {
		return fields{"conditions": []fields{{"type": conditionType, "$patch": "delete"}}}
	}

	after := condition{Type: conditionType, Status: "False", Reason: refused}
	var addresses []ingress
	if d.refusal != nil {
		after.Message = d.refusal.Error()
	} else {
		var ports []string
		for _, p := range s.Spec.Ports {
			ports = append(ports, showPort(address, p.own()))
		}
		after.Status, after.Reason, after.Message = "True", published, strings.Join(ports, " ")
		// With the mode VIP, kube-proxy would take any port of the node that an edit of the Service names.
		addresses = []ingress{{settings.PublicAddress, "Proxy"}}
	}
	if settings.isShared(s) {
		after.Reason = shared
	}

	patch := fields{}
	if after != before {
		patch["conditions"] = []fields{{
			"type": after.Type, "status": after.Status, "reason": after.Reason, "message": after.Message,
			"lastTransitionTime": time.Now().UTC().Format(time.RFC3339),
		}}
	}
	// The address of a controller that the user has installed stays. That of the lab's MetalLB goes with it.
	found := s.Status.LoadBalancer.Ingress
	isOurs := len(found) == 0 || found[0].IPMode == "Proxy" || before.Reason == shared
	if after.Reason != shared && isOurs && !slices.Equal(found, addresses) {
		patch["loadBalancer"] = fields{"ingress": addresses}
	}
	if len(patch) == 0 {
		return nil
	}
	return patch
}
