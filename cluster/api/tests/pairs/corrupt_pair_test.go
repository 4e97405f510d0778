package pairs_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"meridian/cluster/api"
	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/node"
	"meridian/cluster/node/nodeerr"
	"meridian/cluster/protocol"
	"meridian/cluster/replicate"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/policy"
	"meridian/store/storepb"
	"meridian/store/storetest/tier"
)

// damagedRegion behaves like a node that cannot repair its corrupt state. It reports the corruption in its status. It
// makes a dry run of each write, and rejects the write if that needs a corrupt record.
type damagedRegion struct{ *apitest.Region }

func (damagedRegion) Status() protocol.NodeStatus { return apitest.CorruptStatus }

func (damagedRegion) Members(context.Context) ([]protocol.MemberStatus, error) {
	return []protocol.MemberStatus{{Status: &apitest.CorruptStatus}}, nil
}

func (r damagedRegion) Read(ctx context.Context, f func(*store.View) error) error {
	return r.ReadWith(ctx, node.ReadOptions{}, f)
}

func (r damagedRegion) ReadWith(ctx context.Context, o node.ReadOptions, f func(*store.View) error) error {
	return corruptAsUnavailable(r.Region.ReadWith(ctx, o, f))
}

func (r damagedRegion) Propose(ctx context.Context, c *storepb.Command) (*storepb.Result, error) {
	if len(c.Id) == 0 {
		c.Id = apitest.RandomID()
	}
	trial := proto.CloneOf(c)
	trial.Version = store.CommandVersion
	trial.StampUnixMs = r.Now().UnixMilli()
	data, err := proto.Marshal(trial)
	if err != nil {
		return nil, err
	}
	applied, _ := r.Store.Applied()
	if err := r.Store.Try(store.Entry{Index: applied + 1, Term: 1, Data: data}); err != nil {
		return nil, corruptAsUnavailable(err)
	}
	return r.Region.Propose(ctx, c)
}

func corruptAsUnavailable(err error) error {
	if errors.Is(err, store.ErrCorrupt) {
		return &nodeerr.UnavailableError{Reason: "its copy is corrupt", Corrupt: true}
	}
	return err
}

// damagedPair is a pair in which one region's state can be corrupted. Each region has created a key that stays intact.
type damagedPair struct {
	t                *testing.T
	healthy, damaged *apitest.Peer
	ofHealthy        string
	ofDamaged        string
}

func newDamagedPair(t *testing.T) *damagedPair {
	healthy, damaged := apitest.PairedPeers(t)
	f := &damagedPair{t: t, healthy: healthy, damaged: damaged, ofHealthy: healthy.NewKey(t), ofDamaged: damaged.NewKey(t)}
	f.settle()
	return f
}

// settle runs the background work of both regions' leaders: replication, and the comparison of the two regions'
// contents. The comparison may fail on the corrupt records.
func (f *damagedPair) settle() {
	for range 3 {
		for _, p := range []*apitest.Peer{f.healthy, f.damaged} {
			p.Clock.Advance(replicate.CheckInterval)
		}
		(&apitest.FailoverFixture{Lost: f.damaged, Partner: f.healthy}).Settle(f.t)
		for _, p := range []*apitest.Peer{f.healthy, f.damaged} {
			_, err := p.Server.Parts().Replication.NewPairInspector().Step(f.t.Context())
			if err != nil && !nodeerr.IsCorrupt(err) {
				f.t.Fatal(err)
			}
		}
	}
}

// restart stops the damaged region, edits its state file with the given function, and starts the region again.
func (f *damagedPair) restart(change func(content []byte)) {
	t, p := f.t, f.damaged
	if err := p.Store.Close(); err != nil {
		t.Fatal(err)
	}
	content, err := os.ReadFile(p.Path)
	if err != nil {
		t.Fatal(err)
	}
	change(content)
	if err := os.WriteFile(p.Path, content, 0o600); err != nil {
		t.Fatal(err)
	}
	reopened, err := store.Open(store.Config{Path: p.Path, AllowDamage: true})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { reopened.Close() })
	reopened.SetLastCopyCheck(func() bool { return true })
	p.Store = reopened
	clear(p.Memories)
	p.Server, p.Identity = p.NewServer(t, api.Limits{}, func(c *api.Config) { c.Backend = damagedRegion{p.Region} })
}

// flip returns an edit that corrupts the records containing text, by changing the text to upper case.
func flip(text string) func([]byte) {
	return func(content []byte) {
		copy(content, bytes.ReplaceAll(content, []byte(text), []byte(strings.ToUpper(text))))
	}
}

// zeroLeaf returns an edit that zeroes the bbolt leaf pages containing text.
func zeroLeaf(text string) func([]byte) {
	const leafType = 2
	return func(content []byte) {
		for page := range slices.Chunk(content, os.Getpagesize()) {
			if binary.LittleEndian.Uint16(page[8:]) == leafType && bytes.Contains(page, []byte(text)) {
				clear(page)
			}
		}
	}
}

const damageMark = "damage-this-record"

// newMarkedKey creates a key whose description is damageMark, so that flip(damageMark) corrupts its record. The key is
// created in the healthy region and replicated. If the damaged region created it, that region would also store the text
// in the result of CreateKey, and two records would be corrupted.
func (f *damagedPair) newMarkedKey() string {
	id := f.healthy.OK(f.t, "CreateKey", params{"Description": damageMark}).Text("KeyMetadata.KeyId")
	f.settle()
	return id
}

func (f *damagedPair) wantKeyState(p *apitest.Peer, key, want string) {
	f.t.Helper()
	if got := p.OK(f.t, "DescribeKey", params{"KeyId": key}).Text("KeyMetadata.KeyState"); got != want {
		f.t.Errorf("the key is %s in %s, want %s", got, p.ID, want)
	}
}

func (f *damagedPair) wantOnlyProblem(missing protocol.PairBacklog, name string) {
	f.t.Helper()
	if missing.Problems != 1 || missing.Examples[0].Name != name {
		f.t.Errorf("status reports %+v, want only a problem of %s", missing, name)
	}
}

// reviewRejoin returns the report that an operator reads before the damaged region is reunited with its partner.
func (f *damagedPair) reviewRejoin() (contents replicate.Contents, err error) {
	request := replicate.ContentsRequest{Partner: policy.Naming{Region: f.healthy.ID, Account: f.healthy.Account},
		Rejoin: true}
	err = f.damaged.View(func(v *store.View) error {
		contents, err = f.damaged.Server.Parts().Replication.ListContents(v, request)
		return err
	})
	return contents, err
}

// One key's record is corrupt in one region of a pair, so that region cannot apply its partner's update of that key.
// Even after a restart, the region must still apply the partner's later DisableKey of another key. The partner's status
// must report only the corrupt key as a problem.
func TestDamagedRegionRejectsOnlyTheAffectedChange(t *testing.T) {
	f := newDamagedPair(t)
	corrupt := f.newMarkedKey()
	f.restart(flip(damageMark))
	f.healthy.OK(t, "UpdateKeyDescription", params{"KeyId": corrupt, "Description": "new"})
	f.restart(func([]byte) {})
	f.healthy.OK(t, "DisableKey", params{"KeyId": f.ofHealthy})
	f.wantKeyState(f.damaged, f.ofHealthy, "Disabled")
	f.settle()
	f.wantOnlyProblem(f.healthy.PairStatus(t).MissingThere, corrupt)
}

// A region with a corrupt state rejects some of the changes that its partner replicates to it. The partner skips up to
// 256 rejected changes, but the next one blocks its replication queue. Even then, a DisableKey must reach the corrupt
// region.
func TestDisableReachesACorruptPartnerPastStuckChanges(t *testing.T) {
	tier.Slow(t)
	f := newDamagedPair(t)
	descriptions := map[string]string{} // by key id
	// Forty keys with long descriptions fill several pages of the bbolt file.
	for i := range 40 {
		description := fmt.Sprintf("key %d %s", i, strings.Repeat("x", 300))
		id := f.healthy.OK(t, "CreateKey", params{"Description": description}).Text("KeyMetadata.KeyId")
		descriptions[id] = description
	}
	f.settle()
	// Zero the pages that hold the keys with the higher half of the ids. Records are sorted by id and new ids are
	// random, so about half of all new keys belong on those pages, and the damaged region rejects them.
	keys := slices.Sorted(maps.Keys(descriptions))
	intact := keys[0]
	f.restart(func(content []byte) {
		for _, id := range keys[len(keys)/2:] {
			zeroLeaf(descriptions[id])(content)
		}
	})
	// Create keys until the damaged region has rejected 256 of them, and further ones are waiting to be replicated.
	for backlog := (protocol.PairBacklog{}); backlog.Problems < 256 || backlog.Pending.Keys == 0; {
		for range 50 {
			f.healthy.NewKey(t)
		}
		backlog = f.healthy.Server.PairStatus().MissingThere
	}
	f.healthy.OK(t, "DisableKey", params{"KeyId": intact})
	f.wantKeyState(f.damaged, intact, "Disabled")
}

// A key's alias is corrupt in the region that owns the key, so that region cannot send the key's full metadata to its
// partner. Disabling that key, or another, must still take effect in the partner, and the partner must keep the alias.
// The pair's status must report the key as a problem.
func TestUnreadableChangeStaysPendingAndDoesNotBlockADisable(t *testing.T) {
	f := newDamagedPair(t)
	key := f.damaged.NewKeyWithAlias(t, "alias/"+damageMark, nil)
	f.settle()
	f.restart(flip(damageMark))
	f.settle()
	for _, id := range []string{key, f.ofDamaged} {
		f.damaged.OK(t, "DisableKey", params{"KeyId": id})
		f.wantKeyState(f.healthy, id, "Disabled")
	}
	f.healthy.OK(t, "DescribeKey", params{"KeyId": "alias/" + damageMark})
	f.wantOnlyProblem(f.damaged.PairStatus(t).MissingThere, key)
	if _, err := f.reviewRejoin(); err == nil || !strings.Contains(err.Error(), key) {
		t.Errorf("the review of a rejoin returned %v, want an error that names key %s", err, key)
	}
}

// A region with a corrupt record must not become the owner (home region) of its partner's keys. So it must reject the
// three operations that would make it the owner: declaring its partner lost (a takeover), ending the pairing, and a
// planned transfer of ownership (a handover). It can still hand its own keys over to the healthy partner.
func TestDamagedRegionCanHandOverButNotTakeOver(t *testing.T) {
	f := newDamagedPair(t)
	f.newMarkedKey()
	f.restart(flip(damageMark))
	f.settle()
	const text = "cannot change their homes"
	partner := params{"Region": f.healthy.ID}
	f.damaged.FailsSaying(t, protocol.CodeRejectedReplication, text, protocol.ActionTakeOverRegion, partner)
	f.damaged.FailsSaying(t, protocol.CodeRejectedReplication, text, protocol.ActionUnpairRegion, partner)
	start := func(p *apitest.Peer, to string) error {
		return p.Server.Parts().Replication.StartHandover(t.Context(), 1, to, p.Server.Parts().Config.Backend.Propose)
	}
	if err := start(f.damaged, f.damaged.ID); err == nil || !strings.Contains(err.Error(), text) {
		t.Errorf("a handover to the damaged region returned %v, want a rejection", err)
	}
	if err := errors.Join(start(f.healthy, f.healthy.ID), start(f.damaged, f.healthy.ID)); err != nil {
		t.Fatal(err)
	}
	f.settle()
	if got := f.damaged.PairStatus(t).Handover.Phase; got != protocol.HandoverDone {
		t.Fatalf("the handover is %s, want done", got)
	}
	f.healthy.OK(t, "UpdateKeyDescription", params{"KeyId": f.ofDamaged, "Description": "new"})
}

// A region has one corrupt key, and its healthy partner declares it lost. Each region then disables a different intact
// key. When the regions are paired again (a rejoin), each disable must reach the other region, and the corrupt key must
// stay enabled in the healthy region. Only that key may be reported as a problem, both in the report that the operator
// reviews before the rejoin, and in the pair's status afterwards.
func TestDamagedRegionRejoins(t *testing.T) {
	f := newDamagedPair(t)
	corrupt := f.newMarkedKey()
	f.restart(flip(damageMark))
	f.healthy.OK(t, protocol.ActionTakeOverRegion, params{"Region": f.damaged.ID})
	f.settle()
	f.damaged.OK(t, "DisableKey", params{"KeyId": f.ofDamaged})
	f.healthy.OK(t, "DisableKey", params{"KeyId": f.ofHealthy})
	contents, err := f.reviewRejoin()
	if findings := contents.Review.Findings; err != nil || len(findings) != 1 || findings[0].Name != corrupt {
		t.Fatalf("the review has the findings %+v and the error %v, want only key %s", findings, err, corrupt)
	}
	rejoin := func(p, other *apitest.Peer, role string) {
		p.OK(t, protocol.ActionRejoinRegion, params{"Region": other.ID, "Account": other.Account, "Generation": "2",
			"Role": role})
	}
	rejoin(f.healthy, f.damaged, protocol.RoleSurvivor)
	rejoin(f.damaged, f.healthy, protocol.RoleReturning)
	f.settle()
	status := f.healthy.PairStatus(t)
	if !status.IsConnected() {
		t.Fatalf("got %+v, want an active pair", status)
	}
	f.wantOnlyProblem(status.MissingThere, corrupt)
	f.wantKeyState(f.healthy, corrupt, "Enabled")
	f.wantKeyState(f.healthy, f.ofDamaged, "Disabled")
	f.wantKeyState(f.damaged, f.ofHealthy, "Disabled")
}

// Before two regions are paired again (a rejoin), the operator reviews a report on their contents. Here one region has
// a corrupt user record. If that region has no intact copy of its state, the report must list the user. If it could
// repair the record from an intact copy, the request for the report must fail with ErrCorrupt instead.
func TestReviewOfARejoinNamesACorruptUser(t *testing.T) {
	f := newDamagedPair(t)
	f.damaged.OK(t, "CreateUser", params{"UserName": "app", "Comments": damageMark})
	f.settle()
	f.restart(flip(damageMark))
	contents, err := f.reviewRejoin()
	if findings := contents.Review.Findings; err != nil || len(findings) != 1 || findings[0].Name != "app" {
		t.Errorf("the review has the findings %+v and the error %v, want only user app", findings, err)
	}
	f.damaged.Store.SetLastCopyCheck(func() bool { return false })
	if _, err := f.reviewRejoin(); !errors.Is(err, store.ErrCorrupt) {
		t.Errorf("in a state that can be repaired, the review returned %v, want ErrCorrupt", err)
	}
}

// One item of a batch needs a key whose record is corrupt. While the region has an active partner, the whole request
// must fail, so that the client retries there. Once the partner has declared this region lost, the pairing is no longer
// active, and only that item must fail.
func TestCorruptRecordFailsTheWholeBatchBesideAnIntactPartner(t *testing.T) {
	f := newDamagedPair(t)
	corrupt := f.newMarkedKey()
	f.restart(flip(damageMark))
	batch := params{"Items": apitest.JSONArray(t, params{"KeyId": corrupt}, params{"KeyId": f.ofDamaged})}
	f.damaged.Fails(t, protocol.CodeServiceUnavailableTemporary, "BatchGenerateDataKey", batch)
	f.healthy.OK(t, protocol.ActionTakeOverRegion, params{"Region": f.damaged.ID})
	f.settle()
	want := protocol.CodeServiceUnavailableTemporary + " OK"
	if got := f.damaged.OK(t, "BatchGenerateDataKey", batch).Codes(); got != want {
		t.Errorf("without an active pair, the items have the codes %q, want %q", got, want)
	}
}

// A key's record becomes corrupt while the key is cached. Only a revocation of that key may remove it from the cache.
func TestCorruptPartnerEvictsOnlyARevokedKey(t *testing.T) {
	tier.Slow(t)
	const unavailable = protocol.CodeServiceUnavailableTemporary
	for _, test := range []struct {
		action string
		params params
		want   string
	}{
		{"DisableKey", params{}, unavailable},
		{"ScheduleKeyDeletion", params{"PendingWindowInDays": "7"}, unavailable},
		{"DeleteKeyMaterial", params{}, unavailable},
		{"UpdateKeyDescription", params{"Description": "new"}, ""},
	} {
		t.Run(test.action, func(t *testing.T) {
			f := newDamagedPair(t)
			p := f.damaged
			key := f.healthy.ImportedKey(t)
			f.healthy.OK(t, "UpdateKeyDescription", params{"KeyId": key, "Description": damageMark})
			other := f.newMarkedKey()
			f.restart(func([]byte) {})
			p.HandlePeerQuery(node.EvictKeyTopic, func(_ context.Context, query []byte) ([]byte, error) {
				id, _ := crypto.ParseKeyID(string(query))
				p.Store.EvictCachedKey(id)
				return nil, nil
			})
			use := func(key string) string { return p.Call(t, "GenerateDataKey", params{"KeyId": key}).Code }
			use(key)
			p.Store.PinCachedKeys()
			f.editInPlace(flip(damageMark))

			f.healthy.OK(t, "DisableKey", params{"KeyId": other})
			if got := use(key); got != "" {
				t.Fatalf("after the disable of another corrupt key, the key gets %q, want success", got)
			}
			f.healthy.OK(t, test.action, apitest.With(test.params, "KeyId", key))
			p.Store.PinCachedKeys()
			if got := use(key); got != test.want {
				t.Errorf("the key gets %q, want %q", got, test.want)
			}
		})
	}
}

// editInPlace edits the state file of the damaged region while that is running, so that its caches stay.
func (f *damagedPair) editInPlace(change func(content []byte)) {
	content, errRead := os.ReadFile(f.damaged.Path)
	change(content)
	file, err := os.OpenFile(f.damaged.Path, os.O_WRONLY, 0)
	if err != nil {
		f.t.Fatal(err)
	}
	_, errWrite := file.Write(content)
	if err := errors.Join(errRead, errWrite, file.Close()); err != nil {
		f.t.Fatal(err)
	}
}
