package setup

import (
	"cmp"
	"net"
	"slices"
	"strconv"

	"meridian/cmd/meridian/internal/config"
)

const opsAddress = "listen.ops.address"

// withHealthPort adds the address of the health port to the result of listenSettings. If the host's old node or else
// the region exposes that port, so does the new node, because balancers cannot use it otherwise. inherited is the
// address on the node that has sent the region's settings, or "".
func (h *host) withHealthPort(listen []string, inherited string) []string {
	own := lastValue(listen, opsAddress)
	if h.node != nil {
		former := h.node.Listen.Ops.Address
		if !hasGeneratedHealthPort(h.node) {
			inherited = former
		}
		own = cmp.Or(own, former)
	}
	advertised := lastValue(listen, "listen.cluster.advertise")
	if config.IsExposed(inherited) && config.IsExposed(advertised) {
		port := portOf(inherited)
		if portOf(own) != strconv.Itoa(defaultPort+2) {
			port = portOf(own)
		}
		// A port that is bound to one address is never opened on all of them.
		hosts := []string{hostOf(inherited), hostOf(advertised)}
		if i := slices.IndexFunc(hosts, canBind); i >= 0 {
			own = net.JoinHostPort(hosts[i], port)
		}
	}
	return append(listen, opsAddress+"="+own)
}

// hasGeneratedHealthPort reports whether a node has the address that listenSettings gives it, and not its operator's.
func hasGeneratedHealthPort(node *config.Config) bool {
	clusterPort, err := strconv.Atoi(portOf(node.Advertised()))
	return err == nil && node.Listen.Ops.Address == net.JoinHostPort("127.0.0.1", strconv.Itoa(clusterPort+1))
}

// canBind reports whether a host is a wildcard, or one of this machine's addresses.
func canBind(host string) bool {
	l, err := net.Listen("tcp", net.JoinHostPort(host, "0"))
	return err == nil && l.Close() == nil
}

// hostOf and portOf split an address that has been validated.
func hostOf(address string) string {
	host, _, _ := net.SplitHostPort(address)
	return host
}

func portOf(address string) string {
	_, port, _ := net.SplitHostPort(address)
	return port
}
