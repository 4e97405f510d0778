//go:build faults

package storage

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"meridian/store/storetest/must"
)

var subnets atomic.Int32

// newSubnet returns the first three parts of addresses that no other test uses, such as "10.0.1.".
func newSubnet() string {
	n := subnets.Add(1)
	return fmt.Sprintf("10.%d.%d.", n/256, n%256)
}

// host is a simulated machine: a network namespace that is attached to the test suite's network bridge.
type host struct{ address, namespace string }

func newHost(t *testing.T, address string) host {
	h := host{address, filepath.Join(t.TempDir(), "net")}
	must.OK(t, os.WriteFile(h.namespace, nil, 0o600))
	run(t, "unshare", "--net="+h.namespace, "true")
	t.Cleanup(func() { must.OK(t, syscall.Unmount(h.namespace, syscall.MNT_DETACH)) })
	link := "to" + address
	run(t, "ip", "link", "add", link, "type", "veth", "peer", "name", "eth0", "netns", h.namespace)
	run(t, "ip", "link", "set", link, "master", "switch", "up")
	run(t, h.command("ip", "address", "add", address+"/8", "dev", "eth0")...)
	run(t, h.command("ip", "link", "set", "lo", "up")...)
	// Turn off segmentation offload. With it, dropLarge would see several small TCP segments as one large packet.
	run(t, h.command("ip", "link", "set", "eth0", "gso_max_segs", "1", "up")...)
	return h
}

// command returns a command line that runs args on the host.
func (h host) command(args ...string) []string {
	return append([]string{"nsenter", "--net=" + h.namespace}, args...)
}

// limitPaths silently drops all packets larger than the given MTU between a node and its peers, in both directions.
func limitPaths(n *node, peers []*node, mtu int) (end func()) {
	var ends []func()
	for _, peer := range peers {
		ends = append(ends, dropLarge(n.t, n.host, peer.host, mtu), dropLarge(n.t, peer.host, n.host, mtu))
	}
	return endAll(ends)
}

var tables atomic.Int32

// dropLarge drops all packets larger than the given MTU. It does so at the receiver, so that the sender gets no error.
func dropLarge(t *testing.T, from, to host, mtu int) (end func()) {
	number := tables.Add(1)
	table := fmt.Sprint("ip fault", number)
	// Each new nftables table gets a lower priority number, so it is evaluated before the older ones. It therefore counts
	// the test datagram that is sent below, even if an older table drops large packets on the same path.
	run(t, to.command("nft", fmt.Sprintf(`table %[1]s {
		counter merged {}
		counter dropped {}
		chain in {
			type filter hook input priority -%[2]d
			ip saddr %[3]s meta length > 1500 counter name merged
			ip saddr %[3]s meta length > %[4]d counter name dropped drop
		}
	}`, table, number, from.address, mtu))...)
	hasCounted := func(counter string) bool {
		return !strings.Contains(run(t, to.command("nft", "list counter", table, counter)...), "packets 0 ")
	}
	// The nodes might never send a large packet, so send one oversized UDP datagram to prove that the rule drops it.
	run(t, from.command("bash", "-c", fmt.Sprintf("head -c %d /dev/zero >/dev/udp/%s/9", mtu, to.address))...)
	must.OK(t, eventually(func() error {
		if !hasCounted("dropped") {
			return errors.New("the filter has dropped no packet")
		}
		return nil
	}))
	return func() {
		if hasCounted("merged") {
			t.Errorf("the kernel merged packets from %s to %s, so the filter dropped too many", from.address, to.address)
		}
		run(t, to.command("nft", "delete table", table)...)
	}
}
