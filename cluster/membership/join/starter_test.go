package join

import (
	"crypto/tls"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"meridian/cluster/membership/joinsecret"
	"meridian/store/storetest/must"
)

var (
	regionSecret = must.Get(joinsecret.New([]byte("the join secret of the region under test")))
	otherSecret  = must.Get(joinsecret.New([]byte("the join secret of some other region")))
)

// proofCase is a proof that one side of a connection knows the region's join secret. The proof may be valid or invalid.
type proofCase struct {
	name    string
	prove   func(*tls.Conn) []byte
	isValid bool
}

// proofCases returns the valid proof by which one side of a connection shows that it knows the join secret, and several
// invalid proofs.
func proofCases(side, opposite joinsecret.Side) []proofCase {
	valid := func(conn *tls.Conn) []byte { return must.Get(regionSecret.Proof(conn, side)) }
	return []proofCase{
		{"the valid proof", valid, true},
		{"no proof", func(*tls.Conn) []byte { return nil }, false},
		{"a truncated proof", func(conn *tls.Conn) []byte { return valid(conn)[:16] }, false},
		{"another secret", func(conn *tls.Conn) []byte { return must.Get(otherSecret.Proof(conn, side)) }, false},
		{"the other side's proof", func(conn *tls.Conn) []byte { return must.Get(regionSecret.Proof(conn, opposite)) }, false},
		{"the stored verifier", func(*tls.Conn) []byte { return regionSecret.Verifier() }, false},
	}
}

// newCallerOfStarter returns a host whose connections all lead to a Starter, the service of a host that has not joined
// a region yet. The Starter's join secret is regionSecret.
func newCallerOfStarter(t *testing.T) Host {
	config, _ := newMember()
	starter := &Starter{Secret: regionSecret, Status: PeerStatus{Region: "cn-1"}}
	return newHost(t, func(raw net.Conn) { starter.serveQuery(tls.Server(raw, config)) })
}

// unauthenticatedResponse is what a host that has not joined yet sends to a caller without the join secret. It omits
// the host's status. It also omits the host's proof that it knows the secret, because an attacker could test guesses
// against that proof.
var unauthenticatedResponse = &Response{
	Passing: true,
	Refusal: "the host at this address has not joined a region yet",
}

func TestStarterReportsItsStatusOnlyToACallerWithTheJoinSecret(t *testing.T) {
	for _, tc := range proofCases(joinsecret.Client, joinsecret.Server) {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				conn := must.Get(newCallerOfStarter(t).connect(t.Context(), "peer:9411", nil))
				want := unauthenticatedResponse
				if tc.isValid {
					want = &Response{
						Proof:  must.Get(regionSecret.Proof(conn, joinsecret.Server)),
						Status: &PeerStatus{State: Empty, Region: "cn-1"},
					}
				}
				got := must.Get(exchange(t.Context(), conn, Request{Query: true, Proof: tc.prove(conn)}))
				if diff := cmp.Diff(want, got); diff != "" {
					t.Errorf("the response differs (-want +got):\n%s", diff)
				}
			})
		})
	}
}

func TestProofOfTheJoinSecretIsUselessOnAnotherConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		caller := newCallerOfStarter(t)
		first := must.Get(caller.connect(t.Context(), "peer:9411", nil))
		second := must.Get(caller.connect(t.Context(), "peer:9411", nil))
		query := Request{Query: true, Proof: must.Get(regionSecret.Proof(first, joinsecret.Client))}
		if diff := cmp.Diff(unauthenticatedResponse, must.Get(exchange(t.Context(), second, query))); diff != "" {
			t.Errorf("on another connection, the response differs (-want +got):\n%s", diff)
		}
		if got := must.Get(exchange(t.Context(), first, query)); got.Status == nil {
			t.Errorf("on the proof's own connection, the response is %+v, want a status", got)
		}
	})
}

// callPeer makes a Starter call a fake peer, which sends the given response. The given function supplies the peer's
// proof that it knows the join secret.
func callPeer(t *testing.T, response Response, prove func(*tls.Conn) []byte) (*Response, error) {
	config, _ := newMember()
	peer := serveTLS(config, func(conn *tls.Conn, _ Request) Response {
		response.Proof = prove(conn)
		return response
	})
	starter := &Starter{Host: newHost(t, peer), Secret: regionSecret}
	return starter.call(t.Context(), "peer:9411", Request{}, connectTimeout)
}

// A host that is starting asks a peer to admit it. The peer agrees or refuses, but does not prove that it has the join
// secret. The host must ignore either response, and return a temporary error so that it keeps trying.
func TestStarterIgnoresAResponseWithoutTheJoinSecret(t *testing.T) {
	for _, tc := range proofCases(joinsecret.Server, joinsecret.Client) {
		if tc.isValid {
			continue
		}
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				for _, sent := range []Response{{Node: "n2"}, {Refusal: "the region is full"}} {
					got, err := callPeer(t, sent, tc.prove)
					if got != nil {
						t.Errorf("got the response %+v, want none", got)
					}
					if want := "peer:9411 does not have this join secret"; !strings.HasPrefix(fmt.Sprint(err), want) {
						t.Errorf("got the error %v, want %q", err, want)
					}
					if !isTemporary(err) {
						t.Errorf("the error %v is final, want a temporary one", err)
					}
				}
			})
		})
	}
}

func TestStarterAcceptsAResponseWithTheJoinSecret(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		prove := func(conn *tls.Conn) []byte { return must.Get(regionSecret.Proof(conn, joinsecret.Server)) }
		if got := must.Get(callPeer(t, Response{Node: "n2"}, prove)); got.Node != "n2" {
			t.Errorf("admitted as %q, want n2", got.Node)
		}
		const rejection = "the region is full"
		_, err := callPeer(t, Response{Refusal: rejection}, prove)
		if fmt.Sprint(err) != rejection {
			t.Errorf("got the error %v, want %q", err, rejection)
		}
		if isTemporary(err) {
			t.Errorf("the error %v is temporary, want a final one", err)
		}
	})
}

// A member rejects a host twice for the same temporary reason, and then admits it. While a request is open, the host
// must count as joining, so that no peer founds a second region. In between it must not, because a region that has
// vanished could then never be founded again.
func TestStarterCountsAsJoiningOnlyDuringItsRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const reason = "there is no leader"
		peers := []string{"host:9411", "peer:9411"}
		starter := &Starter{Secret: regionSecret, Status: PeerStatus{Address: peers[0], Peers: peers}}
		var reasons []string
		starter.OnWait = func(reason string) { reasons = append(reasons, reason) }
		var requests atomic.Int32
		config, _ := newMember()
		starter.Host = newHost(t, serveTLS(config, func(conn *tls.Conn, r Request) Response {
			proof := must.Get(regionSecret.Proof(conn, joinsecret.Server))
			if got := starter.joining.Load(); got == r.Query {
				t.Errorf("the request is a query: %t, and the host counts as joining: %t", r.Query, got)
			}
			if r.Query {
				return Response{Proof: proof, Status: &PeerStatus{State: Member}}
			}
			if !r.Time.Equal(time.Now()) || !slices.Equal(r.Peers, peers) {
				t.Errorf("the request has the time %v and the peers %v, want %v and %v", r.Time, r.Peers, time.Now(), peers)
			}
			if requests.Add(1) <= 2 {
				return Response{Proof: proof, Passing: true, Refusal: reason}
			}
			return Response{Proof: proof, Node: "n2"}
		}))
		if got := must.Get(starter.Run(t.Context())); got.Node != "n2" {
			t.Errorf("admitted as %q, want n2", got.Node)
		}
		if !starter.joining.Load() {
			t.Error("the admitted host counts as having no region")
		}
		if want := []string{reason}; !slices.Equal(reasons, want) {
			t.Errorf("the host has reported %q, want %q", reasons, want)
		}
	})
}

func TestJoiningStarterReportsItsStateToPeers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		config, _ := newMember()
		joining := &Starter{Secret: regionSecret}
		joining.joining.Store(true)
		peer := &Starter{Secret: regionSecret}
		peer.Host = newHost(t, func(raw net.Conn) { joining.serveQuery(tls.Server(raw, config)) })
		got := must.Get(peer.call(t.Context(), "host:9411", Request{Query: true}, connectTimeout))
		if got.Status.State != Joining {
			t.Errorf("the host reports the state %q, want %q", got.Status.State, Joining)
		}
	})
}
