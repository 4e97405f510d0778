package auth

import (
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"strings"
)

// hostSet holds the canonical names and addresses by which clients may call this node.
type hostSet map[string]struct{}

// newHostSet builds the set from configured names and IP addresses. Names are case-insensitive and must have no port.
func newHostSet(names []string) (hostSet, error) {
	set := make(hostSet, len(names))
	for _, name := range names {
		host := hostName(name)
		if addr, err := netip.ParseAddr(strings.Trim(name, "[]")); err == nil {
			host = addr.Unmap().String()
		} else if host != name || host == "" || strings.ContainsAny(host, "/:@ ") {
			return nil, fmt.Errorf("api: host %q: must be a name or an address, without a port", name)
		}
		set[canonicalHost(host)] = struct{}{}
	}
	return set, nil
}

// matches reports whether the request's Host, ignoring the port, is in the set or is the local address on which the
// request arrived.
func (set hostSet) matches(r *http.Request) bool {
	host := hostName(r.Host)
	if _, ok := set[canonicalHost(host)]; ok {
		return true
	}
	addr, err := netip.ParseAddr(host)
	if err != nil {
		return false
	}
	addr = addr.Unmap()
	if _, ok := set[addr.String()]; ok {
		return true
	}
	local, ok := r.Context().Value(http.LocalAddrContextKey).(*net.TCPAddr)
	return ok && local.AddrPort().Addr().Unmap().WithZone("") == addr.WithZone("")
}

// hostName returns a Host header without its port and without the brackets of an IPv6 address. It returns "" if the
// brackets are malformed.
func hostName(host string) string {
	if strings.HasPrefix(host, "[") {
		name, rest, ok := strings.Cut(host[1:], "]")
		if ok && (rest == "" || rest[0] == ':') {
			return name
		}
		return ""
	}
	if name, _, ok := strings.Cut(host, ":"); ok {
		return name
	}
	return host
}

// canonicalHost converts a name to lower case and removes a trailing dot.
func canonicalHost(host string) string { return strings.ToLower(strings.TrimSuffix(host, ".")) }
