package pair

// These tests compare whole records. Each case lists what changes, and every other field must keep its value.

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/testing/protocmp"

	"meridian/store/replica"
	"meridian/store/storepb"
	"meridian/store/storetest/fields"
)

const (
	oneDay    = int64(24 * 60 * 60 * 1000)
	today     = 1000 * oneDay
	yesterday = today - oneDay

	here    = "b"
	partner = "a"
	third   = "c"

	enabled         = storepb.KeyState_ENABLED
	disabled        = storepb.KeyState_DISABLED
	pendingDeletion = storepb.KeyState_PENDING_DELETION
	pendingImport   = storepb.KeyState_PENDING_IMPORT
)

var hereToday = replica.Env{Region: here, Now: today, Principal: "operator"}

// edits describe a record, or what changes in it.
type edits[T any] []func(*T)

func (all edits[T]) applyTo(record *T) *T {
	for _, edit := range all {
		edit(record)
	}
	return record
}

func wantRecord(t *testing.T, subject string, want, got proto.Message) {
	t.Helper()
	if !proto.Equal(want, got) {
		t.Errorf("%s (-want +got):\n%s", subject, cmp.Diff(want, got, protocmp.Transform()))
	}
}

func pairIn(state storepb.Pair_State) *storepb.Pair {
	return &storepb.Pair{State: state, Partner: partner}
}

func revokedIn(region string, at int64) Revocations { return Revocations{{Region: region, MadeMs: at}} }

func liftedIn(region string) Revocations {
	return Revocations{{Region: region, MadeMs: 1, LiftedMs: 1}}
}

type (
	key     = storepb.KeyRecord
	keyEdit = func(*key)
)

// plainKey returns an enabled key that is neither paired nor replicated. All its other fields are set.
func plainKey() *key {
	k := fields.Filled[key]()
	k.State = enabled
	k.StateChangedMs = yesterday
	k.DeleteAtMs = 0
	k.Replication = nil
	k.Pairing = nil
	return k
}

// heldBy sets a key's primary region and its regions.
func heldBy(primary string, regions ...string) keyEdit {
	return func(k *key) {
		if k.Replication == nil {
			k.Replication = new(storepb.Replication)
		}
		k.Replication.PrimaryRegion = primary
		k.Replication.Regions = regions
	}
}

func inState(state storepb.KeyState) keyEdit { return func(k *key) { k.State = state } }
func deletedAt(at int64) keyEdit             { return func(k *key) { k.DeleteAtMs = at } }
func changedAt(at int64) keyEdit             { return func(k *key) { k.StateChangedMs = at } }
func revocations(all Revocations) keyEdit    { return func(k *key) { k.Pairing.Revocations = all } }
func delivered(is bool) keyEdit              { return func(k *key) { k.Replication.DeletionDelivered = is } }
func author(region string) keyEdit           { return func(k *key) { k.Replication.Author = region } }
func paired(k *key)                          { k.Pairing = &storepb.Pairing{Follows: true} }
func local(k *key)                           { k.Pairing = &storepb.Pairing{Local: true} }
func unpaired(k *key)                        { k.Pairing = nil }
func noNextVersion(k *key)                   { k.NextVersion = nil }
func noMaterial(k *key)                      { k.PrimaryVersion = nil }

func revision(n int64) keyEdit {
	return func(k *key) {
		k.Replication.Revision = n
		k.Replication.Author = here
	}
}

func order(kind storepb.Order_Kind, revision int64, days uint32) keyEdit {
	return func(k *key) { k.Replication.Order = &storepb.Order{Kind: kind, Revision: revision, Days: days} }
}

// deletedHere schedules the deletion of this region's copy for tomorrow.
func deletedHere(k *key) {
	k.State = pendingDeletion
	k.DeleteAtMs = today + oneDay
}

// everywhere makes a pending deletion count for all regions.
func everywhere(k *key) { k.Replication.StateBeforeOrder = enabled }

type keyCase struct {
	name            string
	before, changes edits[key]
}

func (c keyCase) run(t *testing.T, convert func(*key)) {
	t.Run(c.name, func(t *testing.T) {
		got := c.before.applyTo(plainKey())
		want := c.changes.applyTo(proto.CloneOf(got))
		convert(got)
		wantRecord(t, "the converted key", want, got)
		convert(got)
		wantRecord(t, "the key after a repeated conversion", want, got)
	})
}

func convertKeys(t *testing.T, state storepb.Pair_State, cases []keyCase) {
	for _, c := range cases {
		c.run(t, func(k *key) { ConvertKey(k, pairIn(state), hereToday) })
	}
}

var (
	homeHere      = heldBy(here, partner, here)
	homeInPartner = heldBy(partner, partner, here)
	onlyHere      = heldBy(here, here)
	inAllRegions  = heldBy(here, partner, here, third)
	postponed     = deletedAt(today + DeletionDelay.Milliseconds())
)

func TestPairingConvertsAKey(t *testing.T) {
	revokedYesterday := revocations(revokedIn(here, yesterday))
	convertKeys(t, storepb.Pair_ACTIVE, []keyCase{
		{"enabled", nil, edits[key]{paired, homeHere, revision(today)}},
		{"local", edits[key]{local}, nil},
		{"disabled",
			edits[key]{inState(disabled)},
			edits[key]{paired, homeHere, revision(today), inState(enabled), revokedYesterday}},
		{"pending deletion",
			edits[key]{deletedHere, deletedAt(today + 10*oneDay)},
			edits[key]{paired, homeHere, revision(today + 1), everywhere, revokedYesterday, order(storepb.Order_DELETE, today+1, 10)}},
		{"before its first import",
			edits[key]{inState(pendingImport), changedAt(0)},
			edits[key]{paired, homeHere, revision(today)}},
		{"material deleted",
			edits[key]{inState(pendingImport)},
			edits[key]{paired, homeHere, revision(today), revokedYesterday}},
		{"disabled only here, with a replica",
			edits[key]{heldBy(here, here, third), inState(disabled)},
			edits[key]{paired, inAllRegions, revision(today)}},
		{"disabled everywhere",
			edits[key]{heldBy(here, here, third), order(storepb.Order_DISABLE, 1, 0)},
			edits[key]{paired, inAllRegions, revision(today), revokedYesterday}},
		{"the partner must hear of a deletion",
			edits[key]{paired, onlyHere, deletedHere, everywhere, order(storepb.Order_DELETE, 1, 7), delivered(true)},
			edits[key]{homeHere, delivered(false)}},
		{"replica of a third region's key", edits[key]{heldBy(third, here, third)}, edits[key]{local}},
		{"no room for the partner", edits[key]{heldBy(here, here, "c", "d", "e", "f", "g", "h", "i")}, edits[key]{local}},
		{"copy whose deletion is due",
			edits[key]{paired, homeInPartner, deletedHere},
			edits[key]{homeHere, inState(disabled), deletedAt(0)}},
	})
}

// A takeover and an unpair can both leave a copy as the only one. It must not be destroyed on the former home's schedule.
func TestCopyThatBecomesTheOnlyOneIsNotDestroyedEarly(t *testing.T) {
	for _, state := range []storepb.Pair_State{storepb.Pair_SURVIVOR, storepb.Pair_MERGING, storepb.Pair_ENDED} {
		alone := func(k *key) {
			onlyHere(k)
			noNextVersion(k)
			if state == storepb.Pair_ENDED {
				unpaired(k)
			}
		}
		t.Run(state.String(), func(t *testing.T) {
			convertKeys(t, state, []keyCase{
				{"enabled", edits[key]{paired, homeInPartner}, edits[key]{alone}},
				{"deleted everywhere", edits[key]{paired, homeInPartner, deletedHere, everywhere}, edits[key]{alone, postponed}},
				{"deleted everywhere in a month",
					edits[key]{paired, homeInPartner, deletedHere, everywhere, deletedAt(today + 30*oneDay)},
					edits[key]{alone}},
				{"deleted only here",
					edits[key]{paired, homeInPartner, deletedHere},
					edits[key]{alone, inState(disabled), deletedAt(0)}},
				{"deleted only here, without material",
					edits[key]{paired, homeInPartner, deletedHere, noMaterial},
					edits[key]{alone, inState(pendingImport), deletedAt(0)}},
				{"deleted in its home", edits[key]{paired, homeHere, deletedHere, everywhere}, edits[key]{alone}},
				{"no home after a restore",
					edits[key]{paired, heldBy("", partner, here), deletedHere, everywhere},
					edits[key]{alone, postponed}},
				{"local", edits[key]{local, deletedHere}, nil},
			})
		})
	}
}

func TestTakeoverConvertsAKey(t *testing.T) {
	convertKeys(t, storepb.Pair_SURVIVOR, []keyCase{
		{"own key with a replica", edits[key]{paired, inAllRegions}, edits[key]{heldBy(here, here, third), noNextVersion}},
		{"partner's key with a replica, which needs a promotion",
			edits[key]{paired, heldBy(partner, partner, here, third), deletedHere, everywhere},
			edits[key]{postponed}},
		{"restored from before the pairing",
			edits[key]{heldBy("", partner, here), inState(disabled)},
			edits[key]{paired, onlyHere, noNextVersion, revision(today), inState(enabled), revocations(revokedIn(here, yesterday))}},
	})
}

func TestRejoinConvertsAKey(t *testing.T) {
	convertKeys(t, storepb.Pair_RETURNING, []keyCase{
		{"own key", edits[key]{paired, homeHere}, edits[key]{homeInPartner}},
		{"new key", nil, edits[key]{paired, homeInPartner, revision(today)}},
		{"revoked", edits[key]{paired, homeInPartner, revocations(revokedIn(here, 1))}, nil},
		{"revocation lifted", edits[key]{paired, homeInPartner, revocations(liftedIn(here))}, edits[key]{revocations(nil)}},
	})
}

func TestUnpairConvertsAKey(t *testing.T) {
	convertKeys(t, storepb.Pair_ENDED, []keyCase{
		{"never paired", nil, nil},
		{"revoked here",
			edits[key]{paired, onlyHere, revocations(revokedIn(here, today))},
			edits[key]{unpaired, inState(disabled), changedAt(today)}},
		{"revoked by the partner",
			edits[key]{paired, onlyHere, revocations(revokedIn(partner, today))},
			edits[key]{unpaired, inState(disabled)}},
		{"disabled by a global change", edits[key]{paired, onlyHere, order(storepb.Order_DISABLE, 1, 0)}, edits[key]{unpaired}},
		{"own key with a replica",
			edits[key]{paired, inAllRegions},
			edits[key]{unpaired, heldBy(here, here, third), noNextVersion}},
		{"partner's key with a replica",
			edits[key]{paired, heldBy(partner, partner, here, third)},
			edits[key]{unpaired, onlyHere, noNextVersion}},
		{"no home after a restore, with a replica",
			edits[key]{paired, heldBy("", partner, here, third)},
			edits[key]{unpaired, heldBy("", here, third)}},
	})
}

func TestHandoverMovesAKey(t *testing.T) {
	for _, c := range []keyCase{
		{"enabled", edits[key]{paired, homeInPartner}, edits[key]{homeHere, author(here)}},
		{"deleted everywhere",
			edits[key]{paired, homeInPartner, deletedHere, everywhere, order(storepb.Order_DELETE, 1, 30), delivered(true)},
			edits[key]{homeHere, author(here), delivered(false)}},
		{"deleted here first",
			edits[key]{paired, homeInPartner, deletedHere, order(storepb.Order_DELETE, 1, 30)},
			edits[key]{homeHere, author(here), everywhere, deletedAt(today + 30*oneDay)}},
	} {
		c.run(t, func(k *key) { MoveKey(k, here, today) })
	}
}

func TestChangeOfStateConvertsAUser(t *testing.T) {
	type user = storepb.User
	follows := func(home, origin string) func(*user) {
		return func(u *user) { u.Pairing = &storepb.Pairing{Follows: true, Home: home, Origin: origin} }
	}
	revoked := func(all Revocations) func(*user) { return func(u *user) { u.Pairing.Revocations = all } }
	keyRevoked := func(all Revocations) func(*user) { return func(u *user) { u.AccessKeys[0].Revocations = all } }
	disable := func(u *user) { u.Disabled = true }
	disableKey := func(u *user) { u.AccessKeys[0].Inactive = true }
	unusable := func(u *user) { u.Pairing.Unusable = true }
	stays := func(u *user) { u.Pairing = &storepb.Pairing{Local: true} }
	keepsOrigin := func(u *user) { u.Pairing = &storepb.Pairing{Origin: partner} }
	theirs := follows(partner, partner)
	taken := follows(here, partner)
	earlier := revokedIn(partner, yesterday)
	now := revokedIn(here, today)
	for _, tt := range []struct {
		name            string
		state           storepb.Pair_State
		isHeld          bool
		before, changes edits[user]
	}{
		{"pairing", storepb.Pair_ACTIVE, false, nil, edits[user]{follows(here, here)}},
		{"pairing, local", storepb.Pair_ACTIVE, false, edits[user]{stays}, nil},
		{"pairing, disabled", storepb.Pair_ACTIVE, false,
			edits[user]{disable, disableKey}, edits[user]{follows(here, here), revoked(now), keyRevoked(now)}},
		{"takeover", storepb.Pair_SURVIVOR, false, edits[user]{theirs}, edits[user]{taken}},
		{"takeover, disabled", storepb.Pair_SURVIVOR, false,
			edits[user]{theirs, disable, revoked(earlier), disableKey, keyRevoked(earlier)}, edits[user]{taken, revoked(earlier)}},
		{"takeover, incomplete", storepb.Pair_SURVIVOR, true, edits[user]{theirs}, edits[user]{taken, disable, revoked(now)}},
		{"takeover, unusable", storepb.Pair_SURVIVOR, false,
			edits[user]{theirs, unusable}, edits[user]{taken, disable, revoked(now)}},
		{"rejoin, incomplete", storepb.Pair_RETURNING, true, edits[user]{taken}, edits[user]{theirs}},
		{"rejoin, revocations lifted", storepb.Pair_RETURNING, false,
			edits[user]{taken, revoked(liftedIn(here)), keyRevoked(liftedIn(here))}, edits[user]{theirs, keyRevoked(nil)}},
		{"unpair, never paired", storepb.Pair_ENDED, false, nil, nil},
		{"unpair, disabled", storepb.Pair_ENDED, false,
			edits[user]{theirs, disable, revoked(earlier), disableKey, keyRevoked(earlier)}, edits[user]{keepsOrigin, keyRevoked(nil)}},
		{"unpair, incomplete", storepb.Pair_ENDED, true, edits[user]{theirs}, edits[user]{keepsOrigin, disable}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			got := fields.Filled[user]()
			got.Pairing = nil
			got.Disabled = false
			got.AccessKeys[0].Inactive = false
			got.AccessKeys[0].Revocations = nil
			want := tt.changes.applyTo(proto.CloneOf(tt.before.applyTo(got)))
			ConvertUser(got, tt.isHeld, pairIn(tt.state), hereToday)
			wantRecord(t, "the converted user", want, got)
		})
	}
}

func TestChangeOfStateConvertsAPolicy(t *testing.T) {
	type pairing = storepb.Pairing
	unusable := &pairing{Follows: true, Home: partner, Unusable: true, CatchUp: 3}
	for _, tt := range []struct {
		state         storepb.Pair_State
		before, after *pairing
	}{
		{storepb.Pair_ACTIVE, nil, &pairing{Follows: true, Home: here}},
		{storepb.Pair_ACTIVE, &pairing{Local: true}, &pairing{Local: true}},
		{storepb.Pair_SURVIVOR, unusable, &pairing{Follows: true, Home: here, Unusable: true, CatchUp: 3}},
		{storepb.Pair_RETURNING, nil, &pairing{Follows: true, Home: partner}},
		{storepb.Pair_ENDED, unusable, &pairing{Unusable: true, CatchUp: 3}},
		{storepb.Pair_ENDED, nil, nil},
	} {
		got := fields.Filled[storepb.NamedPolicy]()
		want := proto.CloneOf(got)
		got.Pairing = proto.CloneOf(tt.before)
		want.Pairing = tt.after
		ConvertPolicy(got, pairIn(tt.state), hereToday)
		wantRecord(t, "the policy in state "+tt.state.String(), want, got)
	}
}

func TestChangeOfStateRewritesThePair(t *testing.T) {
	type pair = storepb.Pair
	const generation = 5
	position := []byte("position")
	early := &storepb.PairCursor{Access: []byte{1}, Keys: []byte{1}}
	late := &storepb.PairCursor{Access: []byte{2}, Keys: []byte{2}}
	converts := func(p *pair) { p.ConvertFrom = new(storepb.PairItem) }
	splits := func(p *pair) { p.Split = p.Received }
	losesName := func(p *pair) { p.KeepsName = false }
	nextGeneration := func(p *pair) { p.Generation = generation + 1 }
	startsOver := func(p *pair) {
		nextGeneration(p)
		converts(p)
		p.PartnerAccount = "new account"
		p.Settled = late
		p.Acknowledged = nil
		p.Received = nil
		p.ReceivedAsOf = nil
		p.AwaySinceMs = 0
		p.KeepsKeys = true
	}
	forgets := func(p *pair) {
		*p = pair{State: p.State, SinceMs: today, Partner: partner, CatchUp: p.CatchUp, HeldUntilMs: p.HeldUntilMs}
		startsOver(p)
		p.Settled = new(storepb.PairCursor)
	}
	takesOver := func(p *pair) { p.TakeoverMs = today }
	ends := func(p *pair) {
		p.Split = nil
		p.Settled = &storepb.PairCursor{Access: position, Keys: position}
	}
	for _, tt := range []struct {
		from, to storepb.Pair_State
		changes  edits[pair]
	}{
		{storepb.Pair_ENDED, storepb.Pair_ACTIVE, edits[pair]{forgets}},
		{storepb.Pair_ACTIVE, storepb.Pair_SURVIVOR, edits[pair]{splits, converts, takesOver}},
		{storepb.Pair_RESTORED, storepb.Pair_SURVIVOR, edits[pair]{converts, takesOver}},
		{storepb.Pair_ACTIVE, storepb.Pair_LOST, edits[pair]{splits, losesName, nextGeneration}},
		{storepb.Pair_SURVIVOR, storepb.Pair_MERGING, edits[pair]{startsOver}},
		{storepb.Pair_LOST, storepb.Pair_RETURNING, edits[pair]{startsOver, losesName}},
		{storepb.Pair_ACTIVE, storepb.Pair_ENDED, edits[pair]{converts, ends}},
	} {
		t.Run(tt.from.String()+" to "+tt.to.String(), func(t *testing.T) {
			before := fields.Filled[pair]()
			before.State = tt.from
			before.Partner = partner
			before.Generation = generation
			before.Settled = early
			before.Acknowledged = late
			before.Handover.Phase = storepb.Handover_DONE
			if tt.from == storepb.Pair_ENDED {
				before.ConvertFrom = nil
			}
			want := proto.CloneOf(before)
			want.State = tt.to
			want.SinceMs = today
			want.Handover = nil
			want.ConvertFrom = nil
			want.KeepsKeys = false
			want.EndedAsSurvivor = false
			c := &storepb.ChangePair{State: tt.to, Partner: partner, PartnerAccount: "new account", KeepKeys: true}
			if tt.to != storepb.Pair_ENDED {
				c.Generation = generation + 1
			}
			got, _ := Change(before, c, today, position)
			wantRecord(t, "the pair", tt.changes.applyTo(want), got)
		})
	}
}

// Region b takes the homes from region a in a handover that began an hour ago.
func TestEachStepRewritesTheHandover(t *testing.T) {
	type pair = storepb.Pair
	const hour = oneDay / 24
	step := func(step storepb.ChangeHandover_Step, id int64, to string) func(*pair) {
		return func(p *pair) { ChangeHandover(p, &storepb.ChangeHandover{Step: step, Id: id, To: to}, today) }
	}
	begun := func(phase storepb.Handover_Phase, to string) func(*pair) {
		return func(p *pair) {
			p.Handover = &storepb.Handover{Id: 2, To: to, Phase: phase, StartedMs: today, AdvancedMs: today}
		}
	}
	advanced := func(phase storepb.Handover_Phase) func(*pair) {
		return func(p *pair) {
			p.Handover.Phase = phase
			p.Handover.AdvancedMs = today
		}
	}
	holdsDeletions := func(p *pair) { p.HeldUntilMs = today + hour }
	written := &storepb.PostdatedWrite{AccessKeyId: "key", DatedMs: today + 2}
	take := func(p *pair) {
		StartTaking(p, &storepb.PairRequest{Given: 1, Postdated: []*storepb.PostdatedWrite{written}}, today+1, today)
	}
	isHome := func(p *pair) {
		p.Handover.Next = new(storepb.PairItem)
		p.KeepsName = true
		p.TakenMs = today + 1
		p.PartnerPostdated = []*storepb.PostdatedWrite{written}
	}
	lose := func(p *pair) { Enter(p, storepb.Pair_LOST, today) }
	isLost := func(p *pair) {
		p.State = storepb.Pair_LOST
		p.SinceMs = today
		p.Handover = nil
	}
	for _, tt := range []struct {
		name    string
		phase   storepb.Handover_Phase
		do      func(*pair)
		changes edits[pair]
	}{
		{"give", storepb.Handover_DONE, step(storepb.ChangeHandover_START, 2, partner),
			edits[pair]{begun(storepb.Handover_GIVING, partner)}},
		{"expect", storepb.Handover_DONE, step(storepb.ChangeHandover_START, 2, here),
			edits[pair]{begun(storepb.Handover_EXPECTING, here)}},
		{"cancel before the start", storepb.Handover_DONE, step(storepb.ChangeHandover_CANCEL, 2, partner),
			edits[pair]{begun(storepb.Handover_CANCELLED, partner)}},
		{"cancel", storepb.Handover_EXPECTING, step(storepb.ChangeHandover_CANCEL, 1, here),
			edits[pair]{advanced(storepb.Handover_CANCELLED), holdsDeletions}},
		{"take", storepb.Handover_EXPECTING, take, edits[pair]{advanced(storepb.Handover_TAKING), isHome}},
		{"finish", storepb.Handover_TAKING, step(storepb.ChangeHandover_FINISH, 1, here),
			edits[pair]{advanced(storepb.Handover_DONE), holdsDeletions}},
		{"takeover by the partner", storepb.Handover_TAKING, lose, edits[pair]{isLost, holdsDeletions}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			got := pairIn(storepb.Pair_ACTIVE)
			got.Handover = &storepb.Handover{Id: 1, To: here, Phase: tt.phase, StartedMs: today - hour}
			want := tt.changes.applyTo(proto.CloneOf(got))
			tt.do(got)
			wantRecord(t, "the pair", want, got)
		})
	}
}
