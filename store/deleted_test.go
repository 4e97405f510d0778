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

func guardedRegion(t *testing.T) *region {
	r := newRegion(t)
	r.ok(&storepb.RaiseFeatureLevel{Level: GuardLevel})
	return r
}

func (r *region) delete(n int) {
	r.t.Helper()
	r.ok(schedule(n, 7))
	r.stamp += 7*dayMs - 1
	r.refused(storepb.Code_NOT_DUE, destroy(n))
	r.stamp++
	r.ok(destroy(n))
	r.check()
}

func TestLeastWaitAndGraceComeWithTheirLevel(t *testing.T) {
	r := newRegion(t)
	r.ok(&storepb.RaiseFeatureLevel{Level: GuardLevel - 1})
	r.ok(createKey(1))
	r.ok(schedule(1, 1))
	r.stamp += dayMs
	r.ok(destroy(1))
	r.ok(&storepb.RaiseFeatureLevel{Level: GuardLevel})
	r.refused(storepb.Code_KEY_NOT_FOUND, &storepb.UndeleteKey{KeyId: idOf(1)})
	r.ok(createKey(2))
	r.refused(storepb.Code_INVALID, schedule(2, 6))
	r.ok(schedule(2, 7))
	r.stamp += 100 * dayMs
	r.ok(purge(2)) // no way around the first command
	r.ok(destroy(2))
	r.refused(storepb.Code_NOT_DUE, purge(2)) // the grace counts from it, not from the due date
}

func TestDeletedKeyIsGoneAndComesBackWhole(t *testing.T) {
	r, c := guardedRegion(t), createKey(1)
	c.Tags, c.Policy = []*storepb.Tag{{Key: "team", Value: "blue"}}, "{}"
	r.ok(c)
	r.ok(rotateKey(1, 1, 100))
	r.ok(&storepb.CreateAlias{Name: "alias/a", KeyId: idOf(1)})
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
			t.Errorf("%v, %v, %+v", errKey, errVersion, v.Totals())
		}
		if keys, err := v.DeletedKeys(crypto.KeyID{}, 9); err != nil || len(keys) != 1 || !keys[0].DeleteAt.Equal(time.UnixMilli(r.stamp+3*dayMs)) {
			t.Errorf("deleted: %v, %v", keys, err)
		}
	})
	r.refused(storepb.Code_KEY_EXISTS, c)
	r.refused(storepb.Code_KEY_NOT_FOUND, &storepb.CancelKeyDeletion{KeyId: idOf(1)})
	r.reopen()
	r.ok(&storepb.UndeleteKey{KeyId: idOf(1)})
	r.refused(storepb.Code_ALIAS_NOT_FOUND, &storepb.DeleteAlias{Name: "alias/a"})
	r.stamp += 3 * dayMs
	r.ok(purge(1))
	if k := r.key(id(1)); k.State != Disabled || !k.DeleteAt.IsZero() || !reflect.DeepEqual(whole(), before) {
		t.Errorf("%+v with %v; before %v", k, whole(), before)
	}
	r.check()
}

func TestPurgeAfterThreeDays(t *testing.T) {
	r := guardedRegion(t)
	r.ok(importKey(1))
	r.ok(createToken(1, 1))
	r.delete(1)
	if k := r.ok(&storepb.UndeleteKey{KeyId: idOf(1)}).Key; k.State != storepb.KeyState_PENDING_IMPORT {
		t.Errorf("a key without material came back as %s", k.State)
	}
	r.ok(createKey(2))
	r.delete(2)
	r.stamp += 3*dayMs - 1
	r.refused(storepb.Code_NOT_DUE, purge(2))
	r.stamp++
	r.ok(purge(2))
	r.refused(storepb.Code_KEY_NOT_FOUND, &storepb.UndeleteKey{KeyId: idOf(2)})
	r.read(func(v *View) {
		r.must(v.walk(func(record Record) error {
			it, err := record.Decode()
			if _, left := it.(*Version); left {
				t.Error("material is left")
			}
			return err
		}))
	})
	r.refused(storepb.Code_KEY_EXISTS, createKey(2))
}

func TestRevocationIsNotTakenBack(t *testing.T) {
	r := guardedRegion(t)
	twice := []*storepb.Seat{{Id: "a"}, {Id: "a", Role: storepb.Seat_REMOVED}, {Id: "b"}, {Id: "b"}}
	r.ok(&storepb.SetRoster{Roster: &storepb.Roster{Revision: 1, Seats: twice, Tokens: []*storepb.JoinToken{{Uses: 1}}}})
	r.ok(&storepb.RevokeNode{Id: "b"})
	r.refused(storepb.Code_INVALID, seating(3, "b"))
	r.refused(storepb.Code_INVALID, seating(3, "a"))
	if now, err := FromView(r.store, (*View).Roster); err != nil || !removed(now, "b") || len(now.Tokens) > 0 {
		t.Errorf("%v, %v", now, err)
	}
}
