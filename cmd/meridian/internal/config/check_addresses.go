package config

import (
	"net"
	"regexp"
	"strconv"
	"strings"
)

var hostNamePattern = regexp.MustCompile(`^[A-Za-z0-9_-]+(\.[A-Za-z0-9_-]+)*$`)

// ValidHost reports whether host is a host name or a specific IP address, which clients can dial and a certificate can
// cover.
func ValidHost(host string) bool {
	return !isWildcardHost(host) && (net.ParseIP(host) != nil || hostNamePattern.MatchString(host))
}

// checkAPIAdvertise validates the API's outside address.
func (c *checker) checkAPIAdvertise() {
	const path = "listen.api.advertise"
	api := &c.l.Config.Listen.API
	if api.Advertise == "" {
		return
	}
	host, port, splitErr := net.SplitHostPort(api.Advertise)
	number, portErr := strconv.ParseUint(port, 10, 16)
	switch {
	case splitErr != nil || portErr != nil || number == 0 || !ValidHost(host):
		c.fail(path, "is %q; must be a host:port that clients can connect to, such as kms.example.com:9410",
			api.Advertise)
	case api.Address == "":
		c.fail(path, "is set, but listen.api.address is empty: nothing would serve that address")
	}
}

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
