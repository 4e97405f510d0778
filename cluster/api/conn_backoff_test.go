package api

import (
	"testing"
	"time"

	"meridian/cluster/protocol"
)

// During an outage, a node closes connections so that their clients try another node. Clients that reconnect to the
// same node must not cause a flood of TLS handshakes, so two rules keep connections open. First, a connection that was
// opened at time T of the outage is kept until time 3T, and for at least two seconds. Second, no connection is closed
// while handshakes have been queuing for a second or more. As an exception to both rules, the node may close up to
// reconnectBurst connections.
//
// Each case tries 1000 identical connections, and gives the number that must be closed. Times count from the outage's
// start.
func TestClientsThatComeBackDuringAnOutageBackOff(t *testing.T) {
	const s, all = time.Second, 1000
	began := time.Now()
	for _, tc := range []struct {
		opened, now, queueAge time.Duration
		want                  int
	}{
		{opened: 0, now: 0, want: all},
		{opened: 0, now: 0, queueAge: s, want: reconnectBurst},
		{opened: 1, now: 2 * s, want: reconnectBurst},
		{opened: 1, now: 2*s + 1, want: all},
		{opened: 5 * s, now: 15*s - 1, want: reconnectBurst},
		{opened: 5 * s, now: 15 * s, queueAge: s - 1, want: all},
		{opened: 5 * s, now: 15 * s, queueAge: s, want: reconnectBurst},
	} {
		o := newOutage(nil, began)
		origin := &connOrigin{opened: began.Add(tc.opened)}
		ended := 0
		for range all {
			if o.allowsReconnect(origin, began.Add(tc.now), protocol.HandshakeQueue{Age: tc.queueAge}) {
				ended++
			}
		}
		if ended != tc.want {
			t.Errorf("%+v: %d connections are closed, want %d", tc, ended, tc.want)
		}
	}
}
