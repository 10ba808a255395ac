package main

import (
	"encoding/json"
	"fmt"
	"slices"
	"testing"
	"time"
)

const node = "10.0.0.5"

// balancerAt is a LoadBalancer with one TCP port. The JSON of a Service may replace any of its fields.
func balancerAt(t *testing.T, name string, number int, more string) (s service) {
	s.Metadata.Namespace, s.Metadata.Name, s.Spec.Type = "default", name, "LoadBalancer"
	s.Spec.Ports = []servicePort{{Port: number, Protocol: "TCP"}}
	if err := json.Unmarshal([]byte("{"+more+"}"), &s); err != nil {
		t.Fatal(err)
	}
	return s
}

func TestTheSecondServiceGetsAPortOnlyWithABetterRight(t *testing.T) {
	const holds = `"status": {"conditions": [{"type": "andamio.dev/ServiceLB", "status": "True", "message": "10.0.0.9:80/TCP"}]}`
	forOld := map[string]string{"80/TCP": "default/old"}
	for title, c := range map[string]struct {
		young    string
		settings config
		served   []string
	}{
		"none":                    {"", config{}, []string{"old"}},
		"another protocol":        {`"spec": {"ports": [{"port": 80, "protocol": "UDP"}]}`, config{}, []string{"old", "young"}},
		"a reservation":           {"", config{Reserved: map[string]string{"80/TCP": "default/young"}}, []string{"young"}},
		"it answers there":        {holds, config{Reserved: forOld}, []string{"young"}},
		"its external IP":         {`"spec": {"externalIPs": ["` + node + `"]}`, config{Reserved: forOld}, []string{"young"}},
		"its NodePort":            {`"spec": {"ports": [{"port": 1, "nodePort": 80}]}`, config{Reserved: forOld}, []string{"young"}},
		"the node has a better":   {holds, config{PortsOfNode: []int{80}}, nil},
		"an absent Service has":   {"", config{Reserved: map[string]string{"80/TCP": "default/gone"}}, nil},
		"MetalLB has all but one": {`"spec": {"ports": [{"port": 81}]}`, config{HasMetalLB: true, Reserved: forOld}, []string{"old"}},
	} {
		young := balancerAt(t, "young", 80, c.young)
		young.Metadata.CreationTimestamp = time.Unix(1, 0)
		var served []string
		for _, d := range assign([]service{young, balancerAt(t, "old", 80, "")}, c.settings, node) {
			if d.refusal == nil {
				served = append(served, d.service.Metadata.Name)
			}
		}
		if !slices.Equal(served, c.served) {
			t.Errorf("%s: %v are served, not %v", title, served, c.served)
		}
	}
}

func TestWhatCannotHoldIsRefused(t *testing.T) {
	for more, want := range map[string]string{
		`"spec": {"ports": [{"protocol": "SCTP"}]}`:                                         "only TCP and UDP are served",
		`"spec": {"loadBalancerSourceRanges": ["10.0.0.1"]}`:                                `its source range "10.0.0.1" is no CIDR block`,
		`"spec": {"loadBalancerSourceRanges": ["::1/128"], "ports": [{"nodePort": 30000}]}`: "the port 30000/TCP is also its NodePort, where source ranges do not apply",
	} {
		if got := fmt.Sprint(assign([]service{balancerAt(t, "web", 30000, more)}, config{}, node)[0].refusal); got != want {
			t.Errorf("%s: %s", more, got)
		}
	}
}
