package pairs_test

import (
	"fmt"
	"strings"
	"testing"

	"meridian/cluster/api/tests/apitest"
)

// newAdministrator creates a user who exists in both regions of the pair, and may use and change all keys.
func (s *pairScene) newAdministrator() *apitest.Harness {
	user := s.a.NewUser(s.t, apitest.Allow("kms:*", "*"))
	s.requireReady()
	return user
}

// A handover is a planned switch of the region that accepts a pair's changes, here from region a to region b. Region a
// then closes the connections of users who exist in both regions, so that they reconnect to region b. It keeps the
// connections of its own root user. The first argument of WantEnd says whether the connection must be closed after the
// call.
func TestConnectionsFollowAHandover(t *testing.T) {
	apitest.ForHTTPVersions(t, func(t *testing.T, version int) {
		s := newPairScene(t, 0)
		spare := params{"KeyId": s.a.NewKey(t)}
		user := s.newAdministrator()
		connect := s.a.ServeTLS(t, version)
		encrypt := params{"KeyId": s.key.id, "Plaintext": apitest.B64("text")}
		var old [6]*apitest.KeptConn
		for i := range old {
			old[i] = connect(user)
		}
		root := connect(s.a.Harness)
		atTaker := s.b.ServeTLS(t, version)(user)

		// A handover (a planned switch to the partner region) closes no connection if it is canceled.
		s.a.startHandover()
		s.succeeds(s.a.cancelHandover())
		s.requireHandoverEnds()
		old[0].WantEnd(false, 200, "CreateKey", nil)

		// Once the handover to region b has started, region a closes each connection that the user opened earlier, after
		// the next call on that connection.
		s.a.startHandover()
		old[0].WantEnd(true, 200, "Encrypt", encrypt)
		old[0].WantEnd(false, 200, "Encrypt", encrypt)
		old[1].WantEnd(true, 200, "DisableKey", spare)
		old[2].WantEnd(true, 503, "CreateKey", nil)
		s.b.requireHomeOfAll()
		old[0].WantEnd(true, 503, "CreateKey", nil) // This client reconnected during the handover, and is disconnected again.
		old[3].WantEnd(true, 503, "CreateKey", nil)
		old[4].WantEnd(true, 503, "UpdateKeyDescription", params{"KeyId": s.key.id, "Description": "text"})
		root.WantEnd(false, 200, "CreateKey", nil)
		atTaker.WantEnd(false, 200, "CreateKey", nil)
		if got := old[3].Call("CreateKey", nil); !strings.Contains(got.Raw, `"HandedOverTo":"`+s.b.ID) {
			t.Errorf("a new connection to the former home gets %s, want a key and the new home", got.Raw)
		}

		// After a handover back to region a, the roles are reversed. The user's connection to region b is closed, and an
		// old connection to region a stays open.
		s.b.startHandover()
		s.a.requireHomeOfAll()
		old[5].WantEnd(false, 200, "CreateKey", nil)
		atTaker.WantEnd(true, 503, "CreateKey", nil)
	})
}

// While two paired regions cannot reach each other, region b declares region a lost (a takeover). Once region a has
// learned that, it must reject a user who exists in both regions. It must also close the connection, so that the client
// can reconnect to region b.
func TestLostRegionEndsTheConnectionsOfPairedUsers(t *testing.T) {
	s := newPairScene(t, 0)
	c := s.a.ServeTLS(t, 1)(s.newAdministrator())
	s.setCut(true)
	s.b.takeOver()
	s.setCut(false)
	s.a.status()
	c.WantEnd(true, 503, "ListKeys", nil)
}

// pausedTaker starts a handover, which moves the ownership of keys from region a to region b, and pauses changes to
// those keys meanwhile. It returns an HTTP/2 connection to region b, and a function that tries to change a key through
// that connection.
func (s *pairScene) pausedTaker() (c *apitest.KeptConn, change func() apitest.Reply) {
	c = s.b.ServeTLS(s.t, 2)(s.newAdministrator())
	s.a.startHandover()
	body := fmt.Sprintf(`{"KeyId":%q,"Description":"text"}`, s.key.id)
	return c, func() apitest.Reply { return c.Send(c.Signer.SignedAWSRequest("UpdateKeyDescription", body)) }
}

// While one region of a pair hands the management of its keys over to the other, changes to those keys fail with a 503.
// A node delays that response, which keeps an HTTP/2 stream busy. Here a client sends as many changes as its connection
// has streams. The node must delay only some of them, so that a DisableKey still gets through on the same connection.
func TestHeldChangesLeaveAStreamForADisable(t *testing.T) {
	const maxStreams = 100 // of an HTTP/2 connection
	s := newPairScene(t, 0)
	spare := s.a.NewKey(t)
	c, change := s.pausedTaker()
	held := s.b.Server.Parts().HeldResponses
	replies := make(chan apitest.Reply, maxStreams)
	for range maxStreams {
		go func() { replies <- change() }()
	}
	receive := func(count int) {
		for range count {
			if got := <-replies; got.Status != 503 {
				t.Errorf("a paused change gets %s, want status 503", got.Raw)
			}
		}
	}
	// The node delays at most MaxPerOwner responses on one connection. The other changes get their 503 immediately.
	receive(maxStreams - held.MaxPerOwner)
	c.WantEnd(false, 200, "DisableKey", params{"KeyId": spare}) // succeeds, and the connection stays open
	if held.Used() != held.MaxPerOwner || c.Handshakes.Load() != 1 {
		t.Errorf("after the disable, %d changes are held on %d connections; want %d on one",
			held.Used(), c.Handshakes.Load(), held.MaxPerOwner)
	}

	// Draining the node releases the delayed responses.
	s.b.Server.Drain()
	receive(held.MaxPerOwner)
	if got := held.Used(); got != 0 {
		t.Errorf("after all responses, %d changes count as held, want none", got)
	}
}
