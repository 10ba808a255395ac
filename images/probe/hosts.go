package main

import (
	"net"
	"net/url"
	"slices"
	"strings"
)

// Nobody can register a name in these domains. "probe" is the namespace, and "lab.test" a lab's default domain.
var privateDomains = []string{"localhost", "probe", "svc", "cluster.local", "lab.test", "internal"}

// allowedHosts are the lab's other domains. They guard against DNS rebinding: a web page can point its own name at a
// forwarded port, but the browser then sends that name as Host.
type allowedHosts []string

func (domains allowedHosts) has(header string) bool {
	host := strings.TrimSuffix(strings.ToLower((&url.URL{Host: header}).Hostname()), ".")
	// A name without a dot is that of a host or a Service.
	if net.ParseIP(host) != nil || !strings.Contains(host, ".") {
		return true
	}
	return slices.ContainsFunc(slices.Concat(privateDomains, domains), func(domain string) bool {
		return strings.HasSuffix("."+host, "."+strings.ToLower(domain))
	})
}
