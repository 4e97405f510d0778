package node_test

import (
	"context"
	"fmt"
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	"meridian/cluster/base/wait"
	"meridian/cluster/node"
	"meridian/cluster/node/settings"
	"meridian/store/storetest/must"
)

// Round trips between the sites A, B and C. Those within a site are not delayed.
var (
	nearSites  = map[string]time.Duration{}
	worldSites = map[string]time.Duration{
		"AB": 80 * time.Millisecond, "AC": 170 * time.Millisecond, "BC": 230 * time.Millisecond,
	}
	farthestSites = map[string]time.Duration{
		"AB": 250 * time.Millisecond, "AC": 250 * time.Millisecond, "BC": 250 * time.Millisecond,
	}
)

// sitesRegion is a simulated region whose nodes are in sites, with links that can be cut. Node 0 leads at first.
type sitesRegion struct {
	*liveRegion
	firstTerm uint64

	mu     sync.Mutex
	routes map[[2]int]*siteRoute
}

// siteRoute carries the connections that one node opens to another.
type siteRoute struct {
	mu        sync.Mutex
	roundTrip time.Duration
	isCut     bool
	conns     []net.Conn
}

// newSitesRegion starts a region with one node for each letter of sites.
func newSitesRegion(
	t *testing.T, sites string, roundTrips map[string]time.Duration, changes ...func(int, *node.Config),
) *sitesRegion {
	t.Helper()
	r := &sitesRegion{routes: map[[2]int]*siteRoute{}}
	r.liveRegion = newLiveRegion(t, len(sites), append(changes, r.addRoutes)...)
	r.lead(0)
	for from := range sites {
		for to := range sites {
			route := r.route(from, to)
			route.mu.Lock()
			route.roundTrip = roundTrips[string([]byte{min(sites[from], sites[to]), max(sites[from], sites[to])})]
			route.mu.Unlock()
		}
	}
	time.Sleep(10 * time.Second) // The nodes measure their distances.
	r.firstTerm = r.term(0)
	r.wantLeader(0, 0)
	return r
}

// addRoutes makes a node dial through its routes.
func (r *sitesRegion) addRoutes(i int, c *node.Config) {
	dial := c.Transport.Dial
	voters := c.Voters
	c.Transport.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
		route := r.route(i, slices.IndexFunc(voters, func(v settings.Voter) bool { return v.Address == address }))
		roundTrip, isCut := route.state()
		if isCut {
			roundTrip = time.Hour
		}
		if err := wait.Sleep(ctx, roundTrip, nil); err != nil {
			return nil, err
		}
		remote, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return route.carry(remote), nil
	}
}

func (r *sitesRegion) route(from, to int) *siteRoute {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.routes[[2]int{from, to}] == nil {
		r.routes[[2]int{from, to}] = new(siteRoute)
	}
	return r.routes[[2]int{from, to}]
}

// setCut cuts or repairs the link between two nodes in both directions.
func (r *sitesRegion) setCut(a, b int, isCut bool) {
	r.route(a, b).setCut(isCut)
	r.route(b, a).setCut(isCut)
}

// lead transfers leadership to a node.
func (r *sitesRegion) lead(i int) {
	r.t.Helper()
	_, err := r.Node(i).Membership().TransferLeader(r.t.Context(), nodeName(i), false)
	must.OK(r.t, err)
}

// wantLeader checks which node leads, and how many elections there have been.
func (r *sitesRegion) wantLeader(i int, elections uint64) {
	r.t.Helper()
	s := r.Node(i).Status()
	if s.Role != "leader" || s.Term-r.firstTerm != elections {
		r.t.Fatalf("%q leads after %d elections, want %s after %d", s.LeaderID, s.Term-r.firstTerm, s.NodeID, elections)
	}
}

func nodeName(i int) string { return fmt.Sprintf("n%d", i+1) }

func (r *siteRoute) state() (roundTrip time.Duration, isCut bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.roundTrip, r.isCut
}

// setCut makes the route drop everything silently, or repairs it. A repair breaks the connections that have lost data.
func (r *siteRoute) setCut(isCut bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.isCut && !isCut {
		for _, conn := range r.conns {
			_ = conn.Close() // never fails
		}
		r.conns = nil
	}
	r.isCut = isCut
}

// carry returns a connection that leads to remote through the route.
func (r *siteRoute) carry(remote net.Conn) net.Conn {
	local, inner := net.Pipe()
	r.mu.Lock()
	defer r.mu.Unlock()
	r.conns = append(r.conns, inner, remote)
	go r.forward(inner, remote)
	go r.forward(remote, inner)
	return local
}

// forward copies data with a delay of half a round trip, until either connection is closed.
func (r *siteRoute) forward(from, to net.Conn) {
	type packet struct {
		data []byte
		due  time.Time
	}
	packets := make(chan packet, 1024)
	defer close(packets)
	go func() {
		for p := range packets {
			time.Sleep(time.Until(p.due))
			if _, err := to.Write(p.data); err != nil {
				_ = from.Close() // never fails
			}
		}
		_ = to.Close() // never fails
	}()
	buffer := make([]byte, 32<<10)
	for {
		n, err := from.Read(buffer)
		if err != nil {
			return
		}
		if roundTrip, isCut := r.state(); !isCut {
			packets <- packet{slices.Clone(buffer[:n]), time.Now().Add(roundTrip / 2)}
		}
	}
}
