package custody

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"meridian/cluster/keys"
	"meridian/cluster/protocol"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/seal"
	"meridian/store/storepb"
	"meridian/store/storetest/must"
	"meridian/store/storetest/tier"
)

// newRegionWithNodeKey returns a region whose node has its own key, and responds to probes and requests for its status.
func newRegionWithNodeKey(t *testing.T) (*testRegion, *nodeKeyKeeper) {
	r := newRegion(t)
	r.cfg.Probe = func(ctx context.Context, _ string) ([]byte, error) { return r.ServeProbe(ctx, nil) }
	r.cfg.Statuses = func(context.Context) ([]protocol.MemberStatus, error) {
		return []protocol.MemberStatus{{ID: "n1", Status: &protocol.NodeStatus{Keyring: r.Status()}}}, nil
	}
	keeper := &nodeKeyKeeper{Custody: r.Custody, key: r.nodeKey}
	keeper.runOnce(t.Context()) // proposes the key
	keeper.runOnce(t.Context()) // adopts it
	if r.Status().NodeKeyID == "" {
		t.Fatalf("the node has no key of its own: %s", r.Status().NodeKeyError)
	}
	return r, keeper
}

// addKey creates a key. Its material unwraps only if wrappedFor is the region's name, r1.
func (r *testRegion) addKey(t *testing.T, wrappedFor string) {
	r.addKeyWithMaterial(t, wrappedFor, crypto.NewMaterial(crypto.AlgorithmXAES256GCM))
}

func (r *testRegion) addKeyWithMaterial(t *testing.T, wrappedFor string, material []byte) {
	const algorithm = crypto.AlgorithmXAES256GCM
	id := crypto.NewKeyID()
	version := crypto.NewVersionID()
	binding := crypto.MaterialBinding(wrappedFor, id, version, algorithm)
	r.mustApply(t, &storepb.Command{Body: &storepb.Command_CreateKey{CreateKey: &storepb.CreateKey{
		KeyId:     id[:],
		VersionId: version[:],
		Algorithm: uint32(algorithm),
		Wrapped:   must.Get(r.cfg.Keys.Wrap(binding, material)),
	}}})
}

// skipToRewrap starts a rotation, and ends its first step.
func (r *testRegion) skipToRewrap(t *testing.T) {
	r.mustEdit(t, func(d *draft) error {
		d.startRotation()
		return d.beginRewrap()
	})
}

// wantRestartable checks that a new process could unwrap every secret with the node's key files alone.
func (r *testRegion) wantRestartable(t *testing.T) {
	t.Helper()
	v := must.Get(r.state.View())
	defer v.Close()
	region, _ := v.Region()
	key := seal.NewNodeKey(r.nodeKey.Path(), nil)
	defer key.Close()
	ring, err := keys.HostKeys{NodeKey: key}.Open(t.Context(), region)
	if err != nil {
		t.Fatalf("after a restart, the node would be sealed: %v", err)
	}
	defer ring.Close()
	must.Get(v.Secrets(store.SecretCursor{}, func(s store.StoredSecret) bool {
		if _, err := ring.Unwrap(s.Binding, *s.Wrapped); err != nil {
			t.Errorf("after a restart, %s would be lost: %v", s, err)
		}
		return true
	}))
}

// The leader and the node take turns in a rotation. Each step must propose exactly the listed change, which is the
// text for the audit log. The leader must wait until the node has replaced its key, and has deleted the old one.
func TestEachStepOfARotation(t *testing.T) {
	tier.Slow(t)
	r, keeper := newRegionWithNodeKey(t)
	r.addKey(t, "r1")
	var proposed string
	keyID := regexp.MustCompile(` \(\w+\)`)
	propose := r.cfg.Propose
	r.cfg.Propose = func(ctx context.Context, c *storepb.Command) (*storepb.Result, error) {
		if body := c.GetSetKeyring(); body != nil {
			proposed += keyID.ReplaceAllString(body.Change, "")
		}
		if c.GetSetKeyring().GetNeedsBackup() {
			proposed += ", and back up"
		}
		return propose(ctx, c)
	}
	operator := func() { must.Get(r.Rotate(t.Context(), false, false)) }
	leader := func() { must.Get(r.advance(t.Context())) }
	node := func() { keeper.runOnce(t.Context()) }
	for i, step := range []struct {
		act  func()
		want string
	}{
		{operator, "start a rotation"},
		{leader, ""},
		{node, "add holder node/n1"},
		{node, ""},
		{leader, "add KEK 2"},
		{leader, "retire the KEKs before 2"},
		{leader, ""},
		{node, "add holder node/n1"},
		{leader, ""},
		{node, ""},
		{leader, "finish the rotation, and back up"},
		{leader, ""},
	} {
		proposed = ""
		step.act()
		if proposed != step.want {
			t.Fatalf("step %d has proposed %q, want %q", i, proposed, step.want)
		}
		r.wantRestartable(t)
	}
	described := must.Get(r.Describe(t.Context()))
	if described.OldestKEK != 2 || described.CurrentKEK != 2 {
		t.Errorf("the keyring has the KEKs %d to %d, want only 2", described.OldestKEK, described.CurrentKEK)
	}
	if described.Rotated.IsZero() {
		t.Error("the keyring has no time of its last rotation")
	}
	if progress := r.progress.Load(); progress != nil {
		t.Errorf("the leader still has the progress %+v, which the next rotation would show", progress)
	}
}

// Each proposal of a rotation times out in turn, and has either been applied or not. The node must be able to restart
// at any time, and the rotation must end without counting a node key as lost.
func TestRotationSurvivesATimeoutOfEachProposal(t *testing.T) {
	tier.Slow(t)
	const proposals = 6
	for failing := 1; failing <= proposals; failing++ {
		for _, isApplied := range []bool{false, true} {
			t.Run(fmt.Sprintf("proposal %d, applied %t", failing, isApplied), func(t *testing.T) {
				r, keeper := newRegionWithNodeKey(t)
				r.addKey(t, "r1")
				must.Get(r.Rotate(t.Context(), false, false))
				count := 0
				propose := r.cfg.Propose
				r.cfg.Propose = func(ctx context.Context, c *storepb.Command) (*storepb.Result, error) {
					defer r.wantRestartable(t)
					count++
					if count != failing {
						return propose(ctx, c)
					}
					if isApplied {
						must.Get(propose(ctx, c))
					}
					return nil, context.DeadlineExceeded
				}
				for range proposals + 1 {
					keeper.runOnce(t.Context())
					if _, err := r.advance(t.Context()); err != nil && !errors.Is(err, context.DeadlineExceeded) {
						t.Fatal(err)
					}
				}
				described := must.Get(r.Describe(t.Context()))
				if described.Rotation != nil || count < proposals {
					t.Errorf("after %d proposals, the rotation is %+v; want it finished", count, described.Rotation)
				}
				if len(described.FormerHolders) > 0 {
					t.Errorf("the keyring has the former holders %v, want none", described.FormerHolders)
				}
			})
		}
	}
}

// The leader and the node are both idle when a rotation starts. Each change of the keyring must wake them, including
// their own, so that the node has its last key before any timer has expired.
func TestEachChangeOfTheKeyringWakesTheLeaderAndTheNode(t *testing.T) {
	tier.Slow(t)
	synctest.Test(t, func(t *testing.T) {
		r, _ := newRegionWithNodeKey(t)
		var applying sync.Mutex
		propose := r.cfg.Propose
		r.cfg.Propose = func(ctx context.Context, c *storepb.Command) (*storepb.Result, error) {
			applying.Lock()
			defer applying.Unlock()
			return propose(ctx, c)
		}
		defer runInBackground(t, r.Lead)()
		defer runInBackground(t, r.KeepNodeKey)()
		must.Get(r.Rotate(t.Context(), false, false))
		time.Sleep(time.Millisecond)
		synctest.Wait()
		d := r.currentDraft(t)
		if oldest, _ := d.Epochs(); oldest != 2 {
			t.Errorf("the oldest KEK is %d, want 2", oldest)
		}
		if got, want := r.Status().NodeKeyID, d.nodeKey("n1"); got != want.KeyId || want.Stale {
			t.Errorf("the node uses the key %s; the keyring lists %s, stale: %t", got, want.KeyId, want.Stale)
		}
	})
}

// runInBackground starts a loop within a synctest bubble, and returns once the loop is idle.
func runInBackground(t *testing.T, loop func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { loop(ctx) })
	synctest.Wait()
	return func() {
		cancel()
		running.Wait()
	}
}

// The leader has rewrapped a secret, but fails to retire the old KEK. Its status must show the error and the
// progress, until its term ends.
func TestLeaderShowsItsFailureUntilItsTermEnds(t *testing.T) {
	tier.Slow(t)
	synctest.Test(t, func(t *testing.T) {
		r := newRegion(t)
		r.addKey(t, "r1")
		r.skipToRewrap(t)
		attempts := 0
		propose := r.cfg.Propose
		r.cfg.Propose = func(ctx context.Context, c *storepb.Command) (*storepb.Result, error) {
			if c.GetSetKeyring() == nil {
				return propose(ctx, c)
			}
			attempts++
			if attempts > 2 {
				<-ctx.Done() // keeps a leader that retries without a pause from stopping the simulated clock
			}
			return nil, errors.New("no quorum")
		}
		stop := runInBackground(t, r.Lead)
		time.Sleep(retryInterval * 3 / 2)
		synctest.Wait()
		if attempts != 2 {
			t.Errorf("the leader has made %d attempts, want 2", attempts)
		}
		want := protocol.RewrapProgress{Done: 1, Total: 1, Error: "no quorum"}
		if diff := cmp.Diff(want, r.Status().Rotation.RewrapProgress); diff != "" {
			t.Errorf("the progress differs (-want +got):\n%s", diff)
		}
		stop()
		if diff := cmp.Diff(protocol.RewrapProgress{}, r.Status().Rotation.RewrapProgress); diff != "" {
			t.Errorf("after the term, the progress differs (-want +got):\n%s", diff)
		}
	})
}

// A holder is removed just before the leader proposes to retire the old KEKs. The removal adds a KEK under which no
// secret is wrapped yet, so the leader must retire nothing.
func TestRemovalJustBeforeTheRetirementKeepsTheKEKs(t *testing.T) {
	tier.Slow(t)
	r, _ := newRegionWithNodeKey(t)
	r.addKey(t, "r1")
	r.skipToRewrap(t)
	propose := r.cfg.Propose
	r.cfg.Propose = func(ctx context.Context, c *storepb.Command) (*storepb.Result, error) {
		if c.GetSetKeyring() != nil {
			r.cfg.Propose = propose
			r.skipToRewrap(t)
		}
		return propose(ctx, c)
	}
	must.Get(r.advance(t.Context()))
	if oldest, current := r.currentDraft(t).Epochs(); oldest != 1 || current != 3 {
		t.Errorf("the keyring has the KEKs %d to %d, want 1 to 3", oldest, current)
	}
	r.wantRestartable(t)
}

// A secret does not unwrap, and the operator has told the rotation to give it up. The audit log must record that.
func TestSecretsThatARotationGivesUpAreAudited(t *testing.T) {
	tier.Slow(t)
	r, _ := newRegionWithNodeKey(t)
	r.addKey(t, "another-region")
	var changes []string
	propose := r.cfg.Propose
	r.cfg.Propose = func(ctx context.Context, c *storepb.Command) (*storepb.Result, error) {
		changes = append(changes, c.GetSetKeyring().GetChange())
		return propose(ctx, c)
	}
	must.Get(r.Rotate(t.Context(), true, false))
	r.mustEdit(t, (*draft).beginRewrap)
	if !r.Status().Rotation.GiveUpDamaged {
		t.Error("the status does not show that the rotation gives up damaged secrets")
	}
	must.Get(r.advance(t.Context()))
	want := []string{
		"start a rotation; give up damaged secrets",
		"add KEK 2",
		"give up 1 damaged secrets; retire the KEKs before 2",
	}
	if diff := cmp.Diff(want, changes); diff != "" {
		t.Errorf("the changes differ (-want +got):\n%s", diff)
	}
}
