package config

import (
	"cmp"
	"net"
	"slices"
	"strings"
)

// Advertised returns the host:port at which the other nodes reach this node: listen.cluster.advertise, else the node's
// entry in bootstrap.voters, else listen.cluster.address. An entry that cannot lead to the listener is ignored.
func (c *Config) Advertised() string {
	entry := c.bootstrapAddress()
	listener := &c.Listen.Cluster
	if cannotMatchListener(entry, listener.Address) { // the node has moved since the bootstrap
		entry = ""
	}
	return cmp.Or(listener.Advertise, entry, listener.Address)
}

// bootstrapAddress returns this node's address in bootstrap.voters, or "" if it is not listed.
func (c *Config) bootstrapAddress() string {
	for _, v := range c.Bootstrap.Voters {
		if v.ID == c.Node.ID {
			return v.Address
		}
	}
	return ""
}

// cannotMatchListener reports whether address certainly does not lead to the listener: the ports differ, or both hosts
// are specific IP addresses and differ. Host names are not resolved, so they match any host.
func cannotMatchListener(address, listener string) bool {
	host, port, err := net.SplitHostPort(address)
	listenHost, listenPort, listenErr := net.SplitHostPort(listener)
	ip := net.ParseIP(host)
	listenIP := net.ParseIP(listenHost)
	differentIP := ip != nil && listenIP != nil && !isWildcardHost(listenHost) && !ip.Equal(listenIP)
	return err == nil && listenErr == nil && (port != listenPort || differentIP)
}

// AdvertisedEndpoint returns the URL of the API that the node reports to other nodes and to clients:
// listen.api.advertise, else Endpoint. It need not be reachable from the node's own host.
func (c *Config) AdvertisedEndpoint() string {
	if c.Listen.API.Advertise != "" {
		return "https://" + c.Listen.API.Advertise
	}
	return c.Endpoint()
}

// Endpoint returns the URL at which the node's own host reaches the API, preferring the TLS listener.
func (c *Config) Endpoint() string {
	return cmp.Or(c.listenerURL("https", c.Listen.API.Address), c.listenerURL("http", c.Listen.HTTP.Address))
}

// OpsURL returns the base URL of the health and status endpoints, or "" if listen.ops is off.
func (c *Config) OpsURL() string { return c.listenerURL("http", c.Listen.Ops.Address) }

// Hosts returns the sorted host names and IP addresses that the API certificate must cover.
func (c *Config) Hosts() []string {
	advertised, _, _ := net.SplitHostPort(c.Advertised()) // validated by Load
	host, _ := c.reachableAddress(c.Listen.API.Address)
	hosts := append([]string{advertised, host}, c.Listen.Names...)
	if outside, _, err := net.SplitHostPort(c.Listen.API.Advertise); err == nil {
		hosts = append(hosts, outside)
	}
	return slices.Compact(slices.Sorted(slices.Values(hosts)))
}

// RegionNames returns the names of listen.names that can stand for the whole region, in their order. It omits the
// node's own addresses, and the names that only nearby clients resolve: loopback names, short forms, and those of
// Kubernetes Services.
func (c *Config) RegionNames() (names []string) {
	advertised, _, _ := net.SplitHostPort(c.Advertised())
	host, _ := c.reachableAddress(c.Listen.API.Address)
	for _, name := range c.Listen.Names {
		isShortForm := slices.ContainsFunc(c.Listen.Names, func(n string) bool { return strings.HasPrefix(n, name+".") })
		isNearby := name == "localhost" || net.ParseIP(name).IsLoopback() || isShortForm || strings.Contains(name+".", ".svc.")
		if !isNearby && name != advertised && name != host && !strings.Contains(name, "*") {
			names = append(names, strings.ToLower(name))
		}
	}
	return names
}

// listenerURL returns the URL at which a listener can be reached, or "" if the listener's address is empty.
func (c *Config) listenerURL(scheme, listener string) string {
	if listener == "" {
		return ""
	}
	return scheme + "://" + net.JoinHostPort(c.reachableAddress(listener))
}

// reachableAddress returns the host and port at which clients reach a listener. For a wildcard address the host is the
// one that the node advertises.
func (c *Config) reachableAddress(listener string) (host, port string) {
	host, port, _ = net.SplitHostPort(listener)
	if isWildcardHost(host) {
		host, _, _ = net.SplitHostPort(c.Advertised())
	}
	return host, port
}
