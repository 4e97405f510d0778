package config

import (
	"cmp"
	"net"
	"slices"
)

// Advertised is the host:port at which the other nodes are to reach this one.
func (c *Config) Advertised() string {
	entry := c.ownEntry()
	own := &c.Listen.Cluster
	if leadsElsewhere(entry, own.Address) { // the node has moved since the region was formed
		entry = ""
	}
	return cmp.Or(own.Advertise, entry, own.Address)
}

// ownEntry is this node's address in bootstrap.voters, if it has one.
func (c *Config) ownEntry() string {
	for _, v := range c.Bootstrap.Voters {
		if v.ID == c.Node.ID {
			return v.Address
		}
	}
	return ""
}

// leadsElsewhere says that an address is certainly not that of a listener. A name may stand for any.
func leadsElsewhere(address, listener string) bool {
	host, port, err := net.SplitHostPort(address)
	ownHost, ownPort, ownErr := net.SplitHostPort(listener)
	ip := net.ParseIP(host)
	ownIP := net.ParseIP(ownHost)
	return err == nil && ownErr == nil && (port != ownPort || ip != nil && ownIP != nil && !anyHost(ownHost) && !ip.Equal(ownIP))
}

// Endpoint is the URL of this node's API.
func (c *Config) Endpoint() string {
	return cmp.Or(c.url("https", c.Listen.API.Address), c.url("http", c.Listen.HTTP.Address))
}

// OpsURL is that of health and status, empty if they are off.
func (c *Config) OpsURL() string { return c.url("http", c.Listen.Ops.Address) }

// Hosts are the names and addresses that the API's certificate is for.
func (c *Config) Hosts() []string {
	advertised, _, _ := net.SplitHostPort(c.Advertised()) // checked with the configuration
	host, _ := c.reachedAt(c.Listen.API.Address)
	return slices.Compact(slices.Sorted(slices.Values(append([]string{advertised, host}, c.Listen.Names...))))
}

func (c *Config) url(scheme, listener string) string {
	if listener == "" {
		return ""
	}
	return scheme + "://" + net.JoinHostPort(c.reachedAt(listener))
}

// reachedAt is where a listener is: one on all addresses is on the host that the node advertises.
func (c *Config) reachedAt(listener string) (host, port string) {
	host, port, _ = net.SplitHostPort(listener)
	if anyHost(host) {
		host, _, _ = net.SplitHostPort(c.Advertised())
	}
	return host, port
}
