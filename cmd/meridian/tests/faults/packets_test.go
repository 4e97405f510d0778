//go:build faults

package faults

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	"meridian/cmd/meridian/tests/harness"
	"meridian/store/storetest/must"
)

// dropPackets makes the kernel drop a node's packets for a while. Unlike a partition made with the test's proxies, this
// closes no connection, so data sent before or during the fault is delivered afterwards.
func dropPackets(r *run) {
	for i := range rounds(2, 30) {
		victim := r.region.leader()
		if i%2 == 1 {
			victim = r.region.without(victim)[r.rand.IntN(2)]
		}
		r.withFault("drop packets", []*host{victim}, func() {
			r.must(r.region.dropPackets(victim, ""))
			began := time.Now()
			r.probeWrites(r.region.without(victim))
			time.Sleep(time.Until(began.Add(r.between(0, 3*leaseLength))))
			if time.Since(began) > leaseLength+leaseMargin {
				r.mustRefuse(victim)
			}
			r.must(nft("delete table inet " + packetTable))
			// TCP backs off exponentially, so the connections recover at different times. The node may get a lease
			// through one connection, and lose it again before the next recovers.
			r.region.waitReady(victim)
			r.runLoadFor(leaseLength)
			r.region.waitReady(victim)
		})
		r.runLoadFor(r.between(200*time.Millisecond, 2*time.Second))
	}
}

// dropLargePackets silently drops packets above 1,280 bytes on the leader's links, as a path with too small an MTU
// does. Every node must still accept a large write.
func dropLargePackets(r *run) {
	// Turn off segmentation offload on loopback, so that the packet filter sees single TCP segments, as on a wire.
	r.must(exec.Command("ip", "link", "set", "lo", "gso_max_segs", "1").Run())
	for _, n := range r.region.nodes { // Restart each node, because the setting affects only new connections.
		r.withFault("restart", []*host{n}, func() {
			r.region.kill(n)
			r.region.start(n)
			r.region.waitReady(r.region.nodes...)
		})
	}
	for range rounds(1, 5) {
		leader := r.region.leader()
		r.withFault("large packets lost", nil, func() {
			r.must(r.region.dropPackets(leader, "meta length > 1280"))
			r.runLoadFor(2 * leaseLength)
			r.atMost("a large write", r.awaitService(r.region.nodes, largeText), leaseLength)
			r.must(nft("delete table inet " + packetTable))
		})
	}
}

// dropConnections drops the packets of all open connections between the nodes, as a firewall does that has lost its
// state. New connections work.
func dropConnections(r *run) {
	for range rounds(1, 10) {
		r.withFault("dead connections", nil, func() {
			r.must(drop("tcp sport . tcp dport " + nftSet(r.openConnections()) + " counter"))
			r.runLoadFor(leaseLength + leaseMargin) // Let every read lease from before the fault expire.
			took := leaseLength + leaseMargin + r.awaitService(r.region.nodes, "")
			r.atMost("replacing the connections", took, 3*leaseLength)
			r.addResult("all nodes served again", "%v", took.Round(time.Millisecond))
			r.requireDroppedPackets()
			r.must(nft("delete table inet " + packetTable))
		})
		r.runLoadFor(leaseLength)
	}
}

// requireDroppedPackets fails the run unless the counter of the nft drop rule shows that it has dropped a packet.
func (r *run) requireDroppedPackets() {
	rules, err := exec.Command("nft", "list", "table", "inet", packetTable).Output()
	r.must(err)
	if !regexp.MustCompile(`counter packets [1-9]`).Match(rules) {
		r.Errorf("no packet was dropped:\n%s", rules)
	}
}

// openConnections returns the port pairs of the nodes' open connections to the proxies, in both directions.
//
// A rule that drops these connections has to match both ports. A proxy may later dial a node from the same local port
// that a node uses now. A rule on that port alone would make the dial hang, and the proxy would accept no new
// connections meanwhile.
func (r *run) openConnections() (pairs []string) {
	for _, proxy := range r.region.links.proxies {
		remote := portOf(proxy.Listen)
		out, err := exec.Command("ss", "-Htn", "state", "established", "dport = :"+remote).Output()
		r.must(err)
		for line := range strings.Lines(string(out)) {
			local := portOf(strings.Fields(line)[2])
			pairs = append(pairs, local+" . "+remote, remote+" . "+local)
		}
	}
	return pairs
}

const packetTable = "meridian_faults"

// dropPackets drops the traffic of a node's cluster port, and of the proxies through which the node reaches its peers.
// condition is an optional nft expression that narrows the selection.
func (g *region) dropPackets(n *host, condition string) error {
	ports := []string{portOf(n.Cluster)}
	for _, other := range g.without(n) {
		ports = append(ports, portOf(g.links.address(n, other)))
	}
	selected := nftSet(ports) + " " + condition
	return drop("tcp dport "+selected, "tcp sport "+selected)
}

// drop drops the packets that match any of these nft expressions.
func drop(matches ...string) error {
	return nft(fmt.Sprintf(`table inet %s {
	chain lost {
		type filter hook input priority 0; policy accept;
		%s drop
	}
}`, packetTable, strings.Join(matches, " drop\n")))
}

func nftSet(elements []string) string { return "{ " + strings.Join(elements, ", ") + " }" }

func portOf(address string) string { return address[strings.LastIndex(address, ":")+1:] }

// nft loads packet filter rules into this process's network namespace.
func nft(rules string) error {
	c := exec.Command("nft", "-f", "-")
	c.Stdin = strings.NewReader(rules)
	if out, err := c.CombinedOutput(); err != nil {
		return fmt.Errorf("nft: %w: %s", err, out)
	}
	return nil
}

// namespaced names the environment variable that is set in a process with its own network namespace.
const namespaced = "FAULTS_NAMESPACED"

// startApart runs the scenario in a process with network and mount namespaces of its own,
// where its packet filter and its name server affect no other process.
func (s scenario) startApart(t *testing.T) {
	self, err := os.Executable()
	must.OK(t, err)
	args := []string{"--net", "--mount", "sh", "-c", `ip link set lo up && exec "$0" "$@"`, self,
		"-test.run", "^" + t.Name() + "$", "-test.v"}
	flag.Visit(func(f *flag.Flag) {
		if strings.HasPrefix(f.Name, "faults.") {
			args = append(args, "-"+f.Name+"="+f.Value.String())
		}
	})
	args = append(args, fmt.Sprintf("-faults.seed=%d", *seed), "-faults.binary="+harness.Binary)
	c := exec.Command("unshare", args...)
	c.Env = append(os.Environ(), namespaced+"=1")
	out, err := c.CombinedOutput()
	t.Logf("%s", out)
	if err != nil {
		t.Error(err)
	}
}
