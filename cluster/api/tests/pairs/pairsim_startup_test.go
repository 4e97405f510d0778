package pairs_test

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	"meridian/cluster/api"
	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/node"
	"meridian/cluster/protocol"
	"meridian/cluster/replicate"
	"meridian/store/storepb"
)

// boot restarts all nodes of the region, which then wait for the partner's changes. They contact the partner only when
// the test calls askPartner. It returns the log of their waits.
func (r *simRegion) boot() *strings.Builder {
	r.restart(api.Limits{})
	log := new(strings.Builder)
	logger := slog.New(slog.NewTextHandler(log, nil))
	for _, node := range []*apitest.Harness{r.Harness, r.follower, r.spare} {
		*node.Server.Parts().StartupWait = node.Server.Parts().Replication.NewStartupWait(logger)
	}
	return log
}

func (r *simRegion) startup() *replicate.StartupWait { return *r.Server.Parts().StartupWait }

// askPartner makes the leader poll the partner once, and checks whether the region is still waiting afterwards.
func (r *simRegion) askPartner(wantWaiting bool) {
	r.w.t.Helper()
	r.w.must(r.startup().AskPartner(r.w.t.Context(), r.Server.Parts().HasSpaceForKeys()))
	r.wantWaiting(wantWaiting)
}

func (r *simRegion) wantWaiting(want bool) {
	t := r.w.t
	t.Helper()
	err := r.Server.CheckServesPair(t.Context())
	if got := err != nil && strings.Contains(err.Error(), "is waiting for the changes of its partner"); got != want {
		t.Fatalf("%s waits for its partner: %t, want %t", r.ID, got, want)
	}
}

// newBootedScene returns two paired regions. Region a has just started, and has not yet received four changes from
// region b: three new keys, and the disabling of s.key.
func newBootedScene(t *testing.T) *pairScene {
	s := newPairScene(t, 1)
	s.setCut(true)
	for range 3 {
		s.b.createUntrackedKey(nil)
	}
	s.b.disableKey(s.key)
	s.setCut(false)
	s.a.boot()
	return s
}

// Region a starts while its partner, region b, has four unsent changes: it has created three keys and disabled one.
// Region a must wait for those changes before it serves, but not for a key that region b creates later. Its first
// response must then show the key as disabled.
func TestStartedRegionWaitsForThePartnersChanges(t *testing.T) {
	s := newBootedScene(t)
	// The invariant checks call Encrypt with every key in s.keys. Empty that list, because each such call would block for
	// 1 s while region a waits for its partner.
	s.keys = nil
	// askPartner(true) polls the partner, and asserts that the region is still waiting afterwards.
	s.a.askPartner(true)
	s.a.wantFailback("has just started")
	if got := s.a.Server.PairStatus().Waiting; got == nil || got.Pending.Keys != 4 {
		t.Errorf("status says that the region waits for %+v, want four keys", got)
	}
	for s.b.stepPair() && s.a.pairRecord().CatchingUp {
		s.a.askPartner(true)
	}
	s.setCut(true)
	s.b.createUntrackedKey(nil) // The region waits only for the changes that were pending when it first asked.
	s.setCut(false)
	s.a.askPartner(false)
	s.wantCode(protocol.CodeRejectedDisabled, s.a)
}

// A region has just started, and waits for its partner's changes. Meanwhile it serves root, and users that exist only
// in this region, as usual. Users shared with the partner, and unknown access keys, get a temporary error.
func TestWaitingRegionServesOnlyRegionalCallers(t *testing.T) {
	s := newPairScene(t, 0)
	s.a.OK(t, "CreateUser", params{"UserName": "local", "Local": "true"})
	created := s.a.OK(t, "CreateAccessKey", params{"UserName": "local"})
	s.a.boot()
	signedBy := func(accessKey, secret string) func(*testing.T) apitest.Reply {
		return func(t *testing.T) apitest.Reply {
			h := s.a.Root()
			h.AccessKey = accessKey
			h.Secret = secret
			return h.Call(t, "Encrypt", params{"KeyId": s.key.id, "Plaintext": apitest.B64("text")})
		}
	}
	for _, c := range []struct {
		name string
		call func(*testing.T) apitest.Reply
		want string
	}{
		{"root", signedBy(apitest.AccessKey, apitest.Secret), ""},
		{
			// This user has no policy, so the usual result is a denial. It must get that, and not a temporary error.
			"local user",
			signedBy(created.Text("AccessKey.AccessKeyId"), created.Text("AccessKey.AccessKeySecret")),
			apitest.Forbidden,
		},
		{"paired user", signedBy(s.accessKey.id, s.accessKey.secret), protocol.CodeServiceUnavailableTemporary},
		{"unknown access key", signedBy("MRDUAAAAAAAAAAAAAAAAAAAA", "secret"), protocol.CodeServiceUnavailableTemporary},
	} {
		t.Run(c.name, func(t *testing.T) {
			if got := c.call(t); got.Code != c.want {
				t.Errorf("got %s, want the code %q", got.Raw, c.want)
			}
		})
	}
}

// Region a has just started, and waits for its partner's changes. Meanwhile it exchanges an OIDC token for a session
// only if the user exists in this region alone. For a user shared with the partner, it returns a temporary error.
func TestWaitingRegionExchangesTokensOnlyForLocalUsers(t *testing.T) {
	s := newPairScene(t, 0)
	paired := s.a.NewWorkload(t, apitest.PodSubject)
	local := paired.As(apitest.PodSubject)
	local.User = "local"
	s.a.OK(t, "CreateUser", params{"UserName": local.User, "Local": "true"})
	s.a.OK(t, "AddUserTrust", local.Named())
	s.a.boot()
	paired.In(s.a.Harness).Exchange(t, protocol.CodeServiceUnavailableTemporary, paired.Token(t))
	local.In(s.a.Harness).Exchange(t, "", local.Token(t))
}

// Region a has just started, and waits for its partner's changes before it serves replicated users. Each case is an
// event that ends this wait, except for the last two, which must not end it. Passing true to askPartner or wantWaiting
// asserts that region a is still waiting, and false that it is not.
func TestConditionsThatEndTheWaitForThePartner(t *testing.T) {
	scenarios := map[string]func(*testing.T, *pairScene){
		"the partner has taken over": func(t *testing.T, s *pairScene) {
			s.b.takeOver()
			s.a.askPartner(false)
			s.wantCode(protocol.CodeServiceUnavailableTemporary, s.a)
		},
		"the partner was restored": func(_ *testing.T, s *pairScene) {
			s.b.restore(s.b.backUp(), true)
			s.a.askPartner(true) // a restored region rejects the link
			s.advance(replicate.ReplyTimeout)
			s.a.askPartner(false)
		},
		"a minute has passed with a quorum": func(_ *testing.T, s *pairScene) {
			// Once a node has a quorum, it calls the method Limit repeatedly. That method ends the wait for the partner a
			// minute after its first call, so the hour that passes before that call must not count.
			s.advance(time.Hour)
			s.a.startup().Limit(replicate.MaxStartupWait)
			s.advance(replicate.MaxStartupWait - time.Millisecond)
			s.a.startup().Limit(replicate.MaxStartupWait)
			s.a.wantWaiting(true)
			s.advance(time.Millisecond)
			s.a.startup().Limit(replicate.MaxStartupWait)
			s.a.wantWaiting(false)
		},
		"the wait of a node that started earlier has run out": func(_ *testing.T, s *pairScene) {
			earlier := replicate.NodeProfile{Waiting: &protocol.PairWait{Remaining: time.Second}}
			s.a.startup().FollowNodes([]replicate.NodeProfile{earlier}, s.a.Index)
			s.a.wantWaiting(true)
			s.advance(time.Second)
			s.a.startup().Limit(replicate.MaxStartupWait)
			s.a.wantWaiting(false)
		},
		"this node has caught up with a node that serves": func(_ *testing.T, s *pairScene) {
			serving := []replicate.NodeProfile{{ServesFrom: s.a.Index}}
			s.a.startup().FollowNodes(serving, s.a.Index-1)
			s.a.wantWaiting(true)
			s.a.startup().FollowNodes(serving, s.a.Index)
			s.a.wantWaiting(false)
		},
		"an error in this region does not end it": func(t *testing.T, s *pairScene) {
			s.a.NoLease = true
			if err := s.a.startup().AskPartner(t.Context(), true); !errors.Is(err, node.ErrUnavailable) {
				t.Errorf("got the error %v, want ErrUnavailable", err)
			}
			s.a.NoLease = false
			s.a.wantWaiting(true)
		},
		"a failure to record the partner's takeover does not end it": func(t *testing.T, s *pairScene) {
			s.b.takeOver()
			s.a.ProposeErr = context.DeadlineExceeded
			if err := s.a.startup().AskPartner(t.Context(), true); err == nil {
				t.Error("got no error, want that of the write")
			}
			s.a.wantWaiting(true)
		},
	}
	for name, run := range scenarios {
		t.Run(name, func(t *testing.T) {
			s := newBootedScene(t)
			s.keys = nil
			run(t, s)
		})
	}
}

// A region that has just started normally waits for its partner's pending changes before it serves. Here region b
// starts, and the only pending change is one that it keeps rejecting. Region b must not wait for that change: it must
// serve after it has polled its partner once.
func TestStartedRegionDoesNotWaitForARejectedChange(t *testing.T) {
	s := newPairScene(t, 0)
	s.b.rejectKey(s.key)
	s.a.setDescription(s.key, "new")
	s.settle()
	s.b.boot()
	s.b.askPartner(false)
}

// Region b has just started, and waits for a new key from region a before it serves. Region a is not allowed to export
// key material, so it sends only the key's metadata, and region b keeps waiting. The wait ends if the material arrives,
// if ten seconds pass, or if region b's disk is too full to store the material.
func TestStartedRegionWaitsForSecretsOnlyWhileItCanStoreThem(t *testing.T) {
	for name, end := range map[string]func(*pairScene){
		"they arrive": func(s *pairScene) {
			s.a.Server.SetPeers(s.a.Peers)
			s.advance(replicate.CheckInterval)
			s.a.stepPair()
			s.a.stepPair()
		},
		"they never come": func(s *pairScene) { s.advance(10 * time.Second) },
		"the disk is low": func(s *pairScene) {
			s.b.SpaceCheck = func(*storepb.Command) (bool, error) { return true, nil }
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newPairScene(t, 0)
			s.keys = nil
			s.setCut(true)
			s.a.createUntrackedKey(nil)
			s.setCut(false)
			s.b.boot()
			s.b.askPartner(true)
			peers := s.a.Peers
			peers.ExportOff = true
			s.a.Server.SetPeers(peers)
			s.a.stepPair()
			s.b.askPartner(true)
			end(s)
			s.b.askPartner(false)
		})
	}
}
