package config

import (
	"net"
	"strings"
)

// ports refuses two listeners on one port.
func (c *checker) ports() {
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
			continue // off, reported already, or any port
		}
		for _, other := range known {
			if other.port == l.port && (l.host == other.host || anyHost(l.host) || anyHost(other.host)) {
				c.fail(l.path, "has the port of %s, %s; each listener needs its own", other.path, l.port)
				break
			}
		}
		known = append(known, l)
	}
}

func anyHost(host string) bool {
	ip := net.ParseIP(host)
	return host == "" || ip != nil && ip.IsUnspecified()
}

// ownVoter refuses an entry for this node that leads to another address than the one where it listens.
func (c *checker) ownVoter() {
	const path = "bootstrap.voters"
	cfg := &c.l.Config
	entry := cfg.ownEntry()
	own := &cfg.Listen.Cluster
	switch {
	case own.Advertise != "":
		if _, _, err := net.SplitHostPort(entry); err == nil && !strings.EqualFold(own.Advertise, entry) {
			c.fail(path, "has %s for this node, listen.cluster.advertise is %s; they must be the same", entry, own.Advertise)
		}
	case leadsElsewhere(entry, own.Address):
		c.fail(path, "has %s for this node, which listens on %s; if they mean the same, say so with listen.cluster.advertise", entry, own.Address)
	}
}
