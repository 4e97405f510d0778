//go:build faults

package faults

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/Shopify/toxiproxy/v2"
	"github.com/rs/zerolog"

	"meridian/cmd/meridian/tests/link"
	"meridian/store/storetest/must"
)

// links holds the proxies between nodes, one for each ordered pair of nodes.
//
// A connection carries messages both ways. A one-way fault from A to B therefore needs two toxics: upstream on the
// connections that A dials, and downstream on those that B dials. A cut drops data silently, as a network does.
// Open connections break when the cut heals, as they would after long packet loss.
type links struct {
	nodes   []*host
	proxies map[[2]string]*toxiproxy.Proxy
}

func newLinks(nodes []*host) (*links, error) {
	server := toxiproxy.NewServer(toxiproxy.NewMetricsContainer(nil), zerolog.Nop())
	l := &links{nodes: nodes, proxies: map[[2]string]*toxiproxy.Proxy{}}
	for _, from := range nodes {
		for _, to := range nodes {
			if from == to {
				continue
			}
			p := toxiproxy.NewProxy(server, from.ID+"-"+to.ID, "127.0.0.1:0", to.Cluster)
			if err := p.Start(); err != nil {
				l.close()
				return nil, err
			}
			l.proxies[[2]string{from.ID, to.ID}] = p
		}
	}
	return l, nil
}

func (l *links) close() {
	for _, p := range l.proxies {
		p.Stop()
	}
}

// spread puts the hosts at a distance from each other, which heal keeps. Host i is the one with the id "n<i+1>". Call it
// before the servers start.
func (l *links) spread(t testing.TB, distances link.Distances) {
	t.Helper()
	network := link.NewNetwork(t, distances)
	for i, from := range l.nodes {
		for j, to := range l.nodes {
			if from != to {
				p := l.proxies[[2]string{from.ID, to.ID}]
				upstream := network.Proxy(i, j, to.Cluster)
				must.OK(t, p.Update(&toxiproxy.Proxy{Listen: p.Listen, Upstream: upstream, Enabled: true}))
			}
		}
	}
}

// address returns the address of the proxy through which one node reaches another.
func (l *links) address(from, to *host) string { return l.proxies[[2]string{from.ID, to.ID}].Listen }

// toxic adds a Toxiproxy fault (a "toxic") of the given type to the traffic from one node to another.
func (l *links) toxic(from, to *host, name, attributes string) error {
	for _, half := range []struct {
		key    [2]string
		stream string
	}{{[2]string{from.ID, to.ID}, "upstream"}, {[2]string{to.ID, from.ID}, "downstream"}} {
		text := fmt.Sprintf(`{"type": %q, "stream": %q, "attributes": {%s}}`, name, half.stream, attributes)
		if _, err := l.proxies[half.key].Toxics.AddToxicJson(strings.NewReader(text)); err != nil {
			return fmt.Errorf("%s to %s: %w", from.ID, to.ID, err)
		}
	}
	return nil
}

// cut drops everything that goes from one node to another.
func (l *links) cut(from, to *host) error { return l.toxic(from, to, "timeout", `"timeout": 0`) }

// isolate cuts a node off from all others, both ways.
func (l *links) isolate(n *host) error {
	for _, other := range l.nodes {
		if other == n {
			continue
		}
		if err := l.cut(n, other); err != nil {
			return err
		}
		if err := l.cut(other, n); err != nil {
			return err
		}
	}
	return nil
}

// redirect redirects the proxies in front of a node to another address, and breaks their open connections.
func (l *links) redirect(to *host, address string) error {
	for key, p := range l.proxies {
		if key[1] == to.ID {
			if err := p.Update(&toxiproxy.Proxy{Listen: p.Listen, Upstream: address, Enabled: true}); err != nil {
				return err
			}
		}
	}
	return nil
}

// slow delays everything on every link, each way.
func (l *links) slow(delay, jitter time.Duration) error {
	attributes := fmt.Sprintf(`"latency": %d, "jitter": %d`, delay.Milliseconds(), jitter.Milliseconds())
	for _, from := range l.nodes {
		for _, to := range l.nodes {
			if from == to {
				continue
			}
			if err := l.toxic(from, to, "latency", attributes); err != nil {
				return err
			}
		}
	}
	return nil
}

// heal takes every fault off every link.
func (l *links) heal() {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	for _, p := range l.proxies {
		p.Toxics.ResetToxics(ctx)
	}
}
