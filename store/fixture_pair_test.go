package store

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"google.golang.org/protobuf/testing/protocmp"

	"meridian/store/internal/record"
	"meridian/store/pair"
	"meridian/store/storepb"
	"meridian/store/storetest/tier"
)

// The ids of the access keys in the tests of two regions.
var (
	firstAccessKey  = "MRDU" + strings.Repeat("B", 20)
	secondAccessKey = "MRDU" + strings.Repeat("C", 20)
)

// activePair returns two paired regions that have exchanged all their changes. The first is the home of key 1, of the
// policy "p", and of the user "ann", who has that policy and firstAccessKey.
func activePair(t *testing.T) (home, partner *testRegion) {
	tier.Slow(t)
	home, partner = twoRegions(t)
	home.pairWith(peerRegion)
	partner.pairWith(ownRegion)
	ann := newUser("ann", firstAccessKey)
	attach("p")(ann.User)
	home.mustApplyAll(createKey(1), sharedPolicy("p", "Allow"), ann)
	home.deliver(partner)
	partner.deliver(home)
	return home, partner
}

// sharedPolicy returns a command that creates a policy which a partner accepts. Its default version has one statement
// with the given effect.
func sharedPolicy(name, effect string) *storepb.SetNamedPolicy {
	c := newPolicy(name)
	c.Policy.LastVersion = 2
	c.Policy.Versions[0].Document = strings.Replace(c.Policy.Versions[0].Document, "Allow", effect, 1)
	return c
}

// from calls read with a view of the region's current state, and returns its result. An error fails the test.
func from[T any](r *testRegion, read func(*View) (T, error)) T {
	r.t.Helper()
	found, err := FromView(r.store, read)
	r.must(err)
	return found
}

func (r *testRegion) pair() *storepb.Pair { return from(r, (*View).Pair) }

func (r *testRegion) namedPolicy(name string) *storepb.NamedPolicy {
	return from(r, func(v *View) (*storepb.NamedPolicy, error) { return v.NamedPolicy(name) })
}

// enter changes the state of the region's pair a second later, and converts its objects.
func (r *testRegion) enter(state storepb.Pair_State, generation int64) {
	r.t.Helper()
	r.timestamp += 1000
	r.mustApply(&storepb.ChangePair{
		State: state, Partner: r.pair().Partner, PartnerAccount: initRegion().Account, Generation: generation,
	})
	r.mustApply(new(storepb.ConvertPair))
}

// requestFor returns a command with the changes that the partner lacks, in the mode that the states of the two regions
// call for. It also sets both clocks to a second after the later one.
func (r *testRegion) requestFor(partner *testRegion) *storepb.SyncPair {
	r.timestamp = max(r.timestamp, partner.timestamp) + 1000
	partner.timestamp = r.timestamp
	ours := r.pair()
	theirs := partner.pair()
	request := &storepb.PairRequest{State: ours.State, Generation: ours.Generation, From: theirs.Received}
	shares := from(r, func(v *View) ([]*storepb.KeyShare, error) {
		limits := PairLimits{Changes: 100, Keys: 100, Bytes: 1 << 20}
		return v.ReadOutbox(request, pair.ModeOf(ours.State, theirs.State), nil, limits)
	})
	for _, change := range request.Changes {
		if change.User == nil {
			continue
		}
		change.User.Id = string(change.Item.Name) // the secrets are wrapped for this id
		for _, k := range change.AccessKeys {
			k.Wrapped = []byte("secret")
		}
	}
	c := &storepb.SyncPair{Request: request, Replicas: syncOf(shares), UserLimit: highLimit, PolicyLimit: highLimit}
	c.Replicas.From = theirs.Partner
	return c
}

// deliver gives the partner the changes that it lacks, after edits have changed the command. It returns the names of
// the objects that the partner reports as revoked.
func (r *testRegion) deliver(partner *testRegion, edits ...func(*storepb.SyncPair)) (revoked []string) {
	r.t.Helper()
	c := r.requestFor(partner)
	for _, edit := range edits {
		edit(c)
	}
	synced := partner.mustApply(c).Synced
	wantEqual(r.t, "number of applied changes", len(synced), len(c.Request.Changes))
	for i, result := range synced {
		if result.Revoked {
			revoked = append(revoked, itemName(c.Request.Changes[i].Item))
		}
	}
	return revoked
}

// acknowledge records that the partner has received the region's changes up to a cursor.
func (r *testRegion) acknowledge(through *storepb.PairCursor) {
	r.t.Helper()
	r.mustApply(&storepb.RecordPairContact{Generation: 1, Acknowledged: through})
}

// incomplete marks a request as one that more changes will follow.
func incomplete(c *storepb.SyncPair) { c.Request.Complete = false }

// itemName returns a short name of an object, such as "key 1" or "user id-ann".
func itemName(item *storepb.PairItem) string {
	kind := strings.ReplaceAll(strings.ToLower(item.Kind.String()), "_", " ")
	switch item.Kind {
	case storepb.PairItem_KEY:
		return fmt.Sprint("key ", item.Name[record.IDBytes-1])
	case storepb.PairItem_USER, storepb.PairItem_POLICY:
		return kind + " " + string(item.Name)
	}
	return kind
}

// outboxSince describes the sorted entries that the commands from a log index on have put into the outbox. Each has
// the object's name, a user's name in parentheses, and the kinds of change that those commands have recorded.
func (r *testRegion) outboxSince(index uint64) (all []string) {
	entries := from(r, func(v *View) ([]*storepb.OutboxEntry, error) {
		keyOf := func(string) []byte { return record.OutboxItemKey(nil) }
		return listRegionRecords[storepb.OutboxEntry](v, keyOf, "", highLimit)
	})
	for _, entry := range entries {
		text := itemName(ItemAt(entry))
		if entry.UserName != "" {
			text += " (" + entry.UserName + ")"
		}
		if PositionIndex(entry.Permissions) >= index {
			text += ", permissions"
		}
		if PositionIndex(entry.Revocation) >= index {
			text += ", revocation"
		}
		if PositionIndex(entry.Position) >= index {
			all = append(all, text)
		}
	}
	slices.Sort(all)
	return all
}

// wantQueued checks the entries that the last command has put into the outbox. See outboxSince.
func (r *testRegion) wantQueued(want ...string) {
	r.t.Helper()
	wantNoDiff(r.t, "the last command's entries in the outbox", r.outboxSince(r.index), want)
}

// wantProblems checks all problems of a region, each given as "object: KIND detail".
func (r *testRegion) wantProblems(want ...string) {
	r.t.Helper()
	var got []string
	r.read(func(v *View) {
		problems, _, err := v.PairProblems(nil, highLimit)
		r.must(err)
		for _, p := range problems {
			got = append(got, strings.TrimSpace(fmt.Sprintf("%s: %s %s", itemName(p.Item), p.Kind, p.Detail)))
		}
	})
	slices.Sort(got)
	wantNoDiff(r.t, "problems", got, want)
}

// wantNoDiff is wantEqual for lists, and for values that contain messages. An empty list equals nil.
func wantNoDiff[T any](t testing.TB, subject string, got, want T) {
	t.Helper()
	if diff := cmp.Diff(want, got, protocmp.Transform(), cmpopts.EquateEmpty()); diff != "" {
		t.Errorf("%s (-want +got):\n%s", subject, diff)
	}
}

// The following functions are edits of a user.

func disable(u *storepb.User)          { u.Disabled = true }
func enable(u *storepb.User)           { u.Disabled = false }
func disableAccessKey(u *storepb.User) { u.AccessKeys[0].Inactive = true }
func deleteAccessKeys(u *storepb.User) { u.AccessKeys = nil }
func detachAll(u *storepb.User)        { u.Policies = nil }
func comment(u *storepb.User)          { u.Comments += "changed" }

func rename(name string) func(*storepb.User) { return func(u *storepb.User) { u.Name = name } }

func grant(grants ...storepb.Grant) func(*storepb.User) {
	return func(u *storepb.User) { u.Grants = grants }
}

// changeUser applies edits to a user, each in a command of its own. A nil edit deletes the user.
func (r *testRegion) changeUser(name string, edits ...func(*storepb.User)) {
	r.t.Helper()
	for _, edit := range edits {
		r.mustApply(r.editUser(name, edit))
	}
}
