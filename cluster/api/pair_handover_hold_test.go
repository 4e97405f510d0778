package api

import (
	"fmt"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"meridian/store/storepb"
)

// pausedTaker starts a handover, which moves the ownership of keys from region a to region b, and pauses changes to
// those keys meanwhile. It returns an HTTP/2 connection to region b, and a function that tries to change a key through
// that connection.
func (s *pairScene) pausedTaker() (c *keptConn, change func() reply) {
	c = s.b.serveTLS(s.t, 2)(s.newAdministrator())
	s.a.startHandover()
	body := fmt.Sprintf(`{"KeyId":%q,"Description":"text"}`, s.key.id)
	return c, func() reply { return c.send(c.signer.signedAWSRequest("UpdateKeyDescription", body)) }
}

// While one region of a pair hands the management of its keys over to the other, changes to those keys fail with a 503.
// A node delays that response, which keeps an HTTP/2 stream busy. Here a client sends as many changes as its connection
// has streams. The node must delay only some of them, so that a DisableKey still gets through on the same connection.
func TestHeldChangesLeaveAStreamForADisable(t *testing.T) {
	s := newPairScene(t, 0)
	spare := s.a.newKey(t)
	c, change := s.pausedTaker()
	held := s.b.server.held
	replies := make(chan reply, maxStreams)
	for range maxStreams {
		go func() { replies <- change() }()
	}
	receive := func(count int) {
		for range count {
			if got := <-replies; got.status != 503 {
				t.Errorf("a paused change gets %s, want status 503", got.raw)
			}
		}
	}
	// The node delays at most MaxPerOwner responses on one connection. The other changes get their 503 immediately.
	receive(maxStreams - held.MaxPerOwner)
	c.wantEnd(false, 200, "DisableKey", params{"KeyId": spare}) // succeeds, and the connection stays open
	if held.Used() != held.MaxPerOwner || c.handshakes.Load() != 1 {
		t.Errorf("after the disable, %d changes are held on %d connections; want %d on one",
			held.Used(), c.handshakes.Load(), held.MaxPerOwner)
	}

	// Draining the node releases the delayed responses.
	s.b.server.Drain()
	receive(held.MaxPerOwner)
	if got := held.Used(); got != 0 {
		t.Errorf("after all responses, %d changes count as held, want none", got)
	}
}

// While one region of a pair hands the management of its keys over to the other, changes to those keys fail. A node
// delays that error response, so that the client does not use up its retries. A retry succeeds only if it is signed
// after the handover has ended. So the node responds one second after that end, and later still if the client's clock
// is behind. It waits at most 7 s in the AWS API, and 2.5 s in Alibaba Cloud's.
func TestPausedChangeIsHeldUntilARetryCanSucceed(t *testing.T) {
	const forever = time.Hour
	for name, tc := range map[string]struct {
		isAWS                  bool
		pause, clientLag, want time.Duration
	}{
		"short pause":         {isAWS: true, pause: 3 * time.Second, want: 4 * time.Second},
		"slow clock":          {isAWS: true, pause: 3 * time.Second, clientLag: 2 * time.Second, want: 6 * time.Second},
		"long pause":          {isAWS: true, pause: forever, want: 7 * time.Second},
		"Alibaba Cloud's API": {pause: forever, want: 2500 * time.Millisecond},
	} {
		s := newHarness(t, Limits{}).server
		setPair := func(p *storepb.Pair) { s.pair.last.Store(&cachedPair{s.cfg.Backend.Applied(), p}) }
		synctest.Test(t, func(t *testing.T) {
			setPair(&storepb.Pair{Handover: &storepb.Handover{Phase: storepb.Handover_TAKING}})
			finish := func() { setPair(&storepb.Pair{TakenMs: time.Now().Add(-time.Second).UnixMilli()}) }
			defer time.AfterFunc(tc.pause, finish).Stop()
			x := &exchange{server: s, origin: new(connOrigin), isAWS: tc.isAWS}
			start := time.Now()
			x.holdPaused(new(http.Request), start, start.Add(-tc.clientLag))
			if got := time.Since(start); got < tc.want || got > tc.want+holdPollInterval {
				t.Errorf("%s: held for %v, want %v", name, got, tc.want)
			}
		})
	}
}
