package store

import (
	"errors"
	"reflect"
	"testing"
	"time"

	"meridian/crypto"
	"meridian/store/storepb"
)

func schedule(n int, days uint32) any {
	return &storepb.ScheduleKeyDeletion{KeyId: idOf(n), Days: days}
}
func destroy(n int) any { return &storepb.DestroyKeys{KeyIds: [][]byte{idOf(n)}} }
func purge(n int) any   { return &storepb.PurgeKeys{KeyIds: [][]byte{idOf(n)}} }

func guardedRegion(t *testing.T) *testRegion {
	r := newRegion(t)
	r.mustApply(&storepb.RaiseFeatureLevel{Level: GuardLevel})
	return r
}

func (r *testRegion) delete(n int) {
	r.t.Helper()
	r.mustApply(schedule(n, 7))
	r.timestamp += 7*dayMs - 1
	r.mustReject(storepb.Code_NOT_DUE, destroy(n))
	r.timestamp++
	r.mustApply(destroy(n))
	r.check()
}

func TestLeastWaitAndGraceComeWithTheirLevel(t *testing.T) {
	r := newRegion(t)
	r.mustApply(&storepb.RaiseFeatureLevel{Level: GuardLevel - 1})
	r.mustApply(createKey(1))
	r.mustApply(schedule(1, 1))
	r.timestamp += dayMs
	r.mustApply(destroy(1))
	r.mustApply(&storepb.RaiseFeatureLevel{Level: GuardLevel})
	r.mustReject(storepb.Code_KEY_NOT_FOUND, &storepb.UndeleteKey{KeyId: idOf(1)})
	r.mustApply(createKey(2))
	r.mustReject(storepb.Code_INVALID, schedule(2, 6))
	r.mustApply(schedule(2, 7))
	r.timestamp += 100 * dayMs
	r.mustApply(purge(2)) // no way around the first command
	r.mustApply(destroy(2))
	r.mustReject(storepb.Code_NOT_DUE, purge(2)) // the grace counts from it, not from the due date
}

func TestDeletedKeyIsGoneAndComesBackWhole(t *testing.T) {
	r, c := guardedRegion(t), createKey(1)
	c.Tags, c.Policy = []*storepb.Tag{{Key: "team", Value: "blue"}}, "{}"
	r.mustApply(c)
	r.mustApply(rotateKey(1, 1, 100))
	r.mustApply(&storepb.CreateAlias{Name: "alias/a", KeyId: idOf(1)})
	whole := func() (all []any) {
		r.read(func(v *View) {
			versions, errVersions := v.Versions(id(1))
			first, errFirst := v.Version(id(1), version(1))
			tags, errTags := v.Tags(id(1))
			policy, errPolicy := v.Policy(id(1))
			r.must(errors.Join(errVersions, errFirst, errTags, errPolicy))
			all = []any{versions, first, tags, policy.GetPolicy()}
		})
		return all
	}
	before := whole()
	r.delete(1)
	r.read(func(v *View) {
		_, errKey := v.Key(id(1))
		_, errVersion := v.Version(id(1), version(1))
		if !errors.Is(errKey, ErrKeyNotFound) || !errors.Is(errVersion, ErrVersionNotFound) || v.Totals() != (Totals{}) {
			t.Errorf("Key returned %v, %v, %+v; want ErrKeyNotFound, ErrVersionNotFound and v.Totals() = Totals{}",
				errKey, errVersion, v.Totals())
		}
		if keys, err := v.DeletedKeys(crypto.KeyID{}, 9); err != nil || len(keys) != 1 || !keys[0].DeleteAt.Equal(time.UnixMilli(r.timestamp+3*dayMs)) {
			t.Errorf("deleted: %v, %v; want len(keys) = 1, keys[0].DeleteAt = time.UnixMilli(r.timestamp+3*dayMs) "+
				"and no error", keys, err)
		}
	})
	r.mustReject(storepb.Code_KEY_EXISTS, c)
	r.mustReject(storepb.Code_KEY_NOT_FOUND, &storepb.CancelKeyDeletion{KeyId: idOf(1)})
	r.reopen()
	r.mustApply(&storepb.UndeleteKey{KeyId: idOf(1)})
	r.mustReject(storepb.Code_ALIAS_NOT_FOUND, &storepb.DeleteAlias{Name: "alias/a"})
	r.timestamp += 3 * dayMs
	r.mustApply(purge(1))
	if k := r.key(id(1)); k.State != Disabled || !k.DeleteAt.IsZero() || !reflect.DeepEqual(whole(), before) {
		t.Errorf("%+v with %v; before %v; want State = Disabled, a zero DeleteAt and whole() = %v",
			k, whole(), before, before)
	}
	r.check()
}

func TestPurgeAfterThreeDays(t *testing.T) {
	r := guardedRegion(t)
	r.mustApply(importKey(1))
	r.mustApply(createToken(1, 1))
	r.delete(1)
	if k := r.mustApply(&storepb.UndeleteKey{KeyId: idOf(1)}).Key; k.State != storepb.KeyState_PENDING_IMPORT {
		t.Errorf("a key without material came back as %s; want KeyState_PENDING_IMPORT", k.State)
	}
	r.mustApply(createKey(2))
	r.delete(2)
	r.timestamp += 3*dayMs - 1
	r.mustReject(storepb.Code_NOT_DUE, purge(2))
	r.timestamp++
	r.mustApply(purge(2))
	r.mustReject(storepb.Code_KEY_NOT_FOUND, &storepb.UndeleteKey{KeyId: idOf(2)})
	r.read(func(v *View) {
		r.must(v.forEachRecord(func(record Record) error {
			it, err := record.Decode()
			if _, left := it.(*Version); left {
				t.Error("material is left")
			}
			return err
		}))
	})
	r.mustReject(storepb.Code_KEY_EXISTS, createKey(2))
}

func TestRevocationIsNotTakenBack(t *testing.T) {
	r := guardedRegion(t)
	twice := []*storepb.Seat{{Id: "a"}, {Id: "a", Role: storepb.Seat_REMOVED}, {Id: "b"}, {Id: "b"}}
	r.mustApply(&storepb.SetRoster{Roster: &storepb.Roster{Revision: 1, Seats: twice, Tokens: []*storepb.JoinToken{{Uses: 1}}}})
	r.mustApply(&storepb.RevokeNode{Id: "b"})
	r.mustReject(storepb.Code_INVALID, seating(3, "b"))
	r.mustReject(storepb.Code_INVALID, seating(3, "a"))
	if now, err := FromView(r.store, (*View).DesiredMembership); err != nil || !isMemberRemoved(now, "b") || len(now.Tokens) > 0 {
		t.Errorf("DesiredMembership returned %v, %v; "+
			`want isMemberRemoved(now, "b") = true, Tokens to be empty and no error`, now, err)
	}
}
