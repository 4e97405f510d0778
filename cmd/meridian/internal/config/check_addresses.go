package config

import (
	"net"
	"strings"
)

// checkPorts rejects two listeners that would bind the same port.
func (c *checker) checkPorts() {
	l := &c.l.Config.Listen
	type listener struct{ path, host, port string }
	var known []listener
	for _, l := range []listener{
		{path: "listen.api.address", host: l.API.Address}, {path: "listen.http.address", host: l.HTTP.Address},
		{path: "listen.cluster.address", host: l.Cluster.Address}, {path: "listen.ops.address", host: l.Ops.Address},
	} {
		var err error
		l.host, l.port, err = net.SplitHostPort(l.host)
		if err != nil || l.port == "0" {
			continue // the listener is off, its address is invalid, or the kernel picks the port
		}
		for _, other := range known {
			if other.port == l.port && (l.host == other.host || isWildcardHost(l.host) || isWildcardHost(other.host)) {
				c.fail(l.path, "uses the same port as %s, %s; each listener needs its own", other.path, l.port)
				break
			}
		}
		known = append(known, l)
	}
}

// isWildcardHost reports whether a listen host stands for all addresses.
func isWildcardHost(host string) bool {
	ip := net.ParseIP(host)
	return host == "" || ip != nil && ip.IsUnspecified()
}

// checkBootstrapAddress rejects an entry for this node in bootstrap.voters that does not match the node's cluster
// listener.
func (c *checker) checkBootstrapAddress() {
	const path = "bootstrap.voters"
	cfg := &c.l.Config
	entry := cfg.bootstrapAddress()
	listener := &cfg.Listen.Cluster
	switch {
	case listener.Advertise != "":
		if _, _, err := net.SplitHostPort(entry); err == nil && !strings.EqualFold(listener.Advertise, entry) {
			c.fail(path, "has %s for this node, but listen.cluster.advertise is %s; they must be the same",
				entry, listener.Advertise)
		}
	case cannotMatchListener(entry, listener.Address):
		c.fail(path, "has %s for this node, which listens on %s; if both addresses reach this node, set listen.cluster.advertise", entry, listener.Address)
	}
}
