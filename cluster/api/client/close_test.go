package client

import (
	"net/http"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"meridian/cluster/protocol"
)

// A client has connections to both regions, and a probe of its own region that hangs. Close must end the probe at once,
// and leave no connection open.
func TestCloseEndsTheProbeAndAllConnections(t *testing.T) {
	simulate(t, "during an outage", func(p *simPair) {
		c := p.pairClient()
		setHandlers(respondWith(http.StatusServiceUnavailable, unavailableBody), p.own...)
		decrypt := func() {
			if _, err := c.Call(p.Context(), protocol.ActionDecrypt, nil, nil); err != nil {
				p.Fatal(err)
			}
		}
		decrypt()
		setHandlers(hang, p.own...)
		time.Sleep(probeInterval)
		decrypt()
		synctest.Wait()

		start := time.Now()
		c.Close()
		if took := time.Since(start); took != 0 {
			p.Errorf("Close has taken %v, want no time", took)
		}
		synctest.Wait()
		for _, node := range slices.Concat(p.own, p.partner) {
			if got := node.open.Load(); got != 0 {
				p.Errorf("%d connections to %s are open, want none", got, node.url)
			}
		}
	})
}
