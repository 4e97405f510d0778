package simulation

import (
	"reflect"
	"testing"
	"time"

	"meridian/cluster/backup"
	"meridian/cluster/node"
	"meridian/cluster/node/clustertest"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/storepb"
)

// setUser creates or replaces the user ann, with access keys whose secrets are their ids.
func (r *region) setUser(n *simNode, accessKeys ...string) {
	r.Helper()
	c := &storepb.SetUser{Name: "ann", User: &storepb.User{Id: "1", Name: "ann"}, Limit: 1}
	for _, id := range accessKeys {
		wrapped, err := n.open.Load().Wrap(crypto.AccessKeyBinding(regionName, "1", id), []byte(id))
		r.must(err)
		c.User.AccessKeys = append(c.User.AccessKeys, &storepb.AccessKey{Id: id, Wrapped: wrapped})
	}
	r.must(n.open.Load().Read(r.Context(), func(v *store.View) error {
		old, err := v.User("ann")
		c.Revision = old.GetRevision()
		return err
	}))
	r.propose(n, &storepb.Command{Body: &storepb.Command_SetUser{SetUser: c}})
}

// accessKeyWorks reports whether an access key exists and its secret unwraps correctly. If the key exists, it also
// proposes a write that is authorized by that key, which must succeed.
func (r *region) accessKeyWorks(n *simNode, accessKey string) bool {
	r.Helper()
	var u *storepb.User
	write := clustertest.Describe(r.keys[0], accessKey)
	r.must(n.open.Load().Read(r.Context(), func(v *store.View) (err error) {
		write.Grounds = &storepb.Grounds{AccessKeyId: accessKey, User: "ann", Index: v.Index()}
		u, _, err = v.Owner(accessKey)
		return err
	}))
	if u == nil {
		return false
	}
	r.propose(n, write)
	secret, err := n.open.Load().Unwrap(crypto.AccessKeyBinding(regionName, u.Id, accessKey), u.AccessKey(accessKey).Wrapped)
	r.must(err)
	return string(secret) == accessKey
}

// The access key "leaked" is deleted after a backup, and while one node is down. So the backup and that node both still
// contain the access key. The region is then restored from the backup, or recovered from the node. The access key must
// stay deleted, because the revocation list, a file in the backup directory, records the deletion.
func TestAccessKeyStaysDeletedAfterRestoreAndRecover(t *testing.T) {
	for _, method := range []string{"restore", "recover"} {
		t.Run(method, func(t *testing.T) {
			simulate(t, 3, func(r *region) {
				leader, second, n := r.leaderAndFollowers()
				leader.backups().Schedule(backup.Schedule{To: r.file("backups")})
				r.write(n)
				r.setUser(n, "kept", "leaked")
				b := r.backUp(n, false)
				r.kill(n)
				r.advance(time.Second)
				r.setUser(leader, "kept")
				r.advance(time.Second)
				r.kill(leader, second)
				var report *node.RecoveryReport
				if method == "restore" {
					n, report = r.restoreOn("new", r.check(b.file, r.lists()))
				} else {
					r.must(r.tryRecover(n, leader, second))
					report = r.continueWith(n)
				}
				want := []store.UserRevocation{
					{User: "ann", AccessKeys: []store.AccessKeyRevocation{{ID: "leaked", Fate: store.StatusDeleted}}},
				}
				if !r.accessKeyWorks(n, "kept") {
					r.Error("the access key that was kept no longer works")
				}
				if r.accessKeyWorks(n, "leaked") {
					r.Error("the deleted access key works again")
				}
				if !reflect.DeepEqual(report.Lockouts, want) {
					r.Errorf("the report lists the revocations %+v; want %+v", report.Lockouts, want)
				}
				r.setUser(n, "new")
				if r.accessKeyWorks(n, "kept") || !r.accessKeyWorks(n, "new") {
					r.Error("replacing the access key afterwards has no effect")
				}
			})
		})
	}
}

// A key is soft-deleted when the region is restored or recovered. The key must stay deleted, and appear in the
// recovery's report. The region must not purge it on the usual schedule: the operator must still be able to undelete it
// a day after store.UndeleteWindow has passed.
func TestDeletedKeyIsUndeletedAfterRestoreAndRecover(t *testing.T) {
	for _, method := range []string{"restore", "recover"} {
		t.Run(method, func(t *testing.T) {
			simulate(t, 3, func(r *region) {
				n, lost := r.leader(r.nodes...)
				r.write(n)
				key := r.keys[0]
				r.propose(n, deletion(key, 7))
				r.keys = nil
				r.stopAllFor(7 * day)
				r.await("it is deleted", func() bool { return r.key(n, key) == nil })
				b := r.backUp(n, false)
				r.kill(r.nodes...)
				var report *node.RecoveryReport
				if method == "restore" {
					n, report = r.restoreOn("new", b)
				} else {
					r.must(r.tryRecover(n, lost...))
					report = r.continueWith(n)
				}
				if len(report.Deletions) != 1 || !report.Deletions[0].Deleted {
					r.Errorf("the report is %+v; want it to list one deleted key", report)
				}
				if k := r.key(n, key); k != nil {
					r.Errorf("the key is %+v; want it still deleted", k)
				}
				r.stopAllFor(store.UndeleteWindow + day)
				r.advance(2 * severalElections)
				r.propose(n, &storepb.Command{Body: &storepb.Command_UndeleteKey{UndeleteKey: &storepb.UndeleteKey{KeyId: key[:]}}})
				r.propose(n, clustertest.Enable(key))
				r.keys = []crypto.KeyID{key}
				r.checkNoLostWrites(n)
			})
		})
	}
}
