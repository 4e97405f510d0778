package store

import (
	"fmt"
	"testing"

	"meridian/store/storepb"
	"meridian/store/workload"
)

// userWrite returns a command with a new nonce that sets the description of key 1. The argument gives the command's
// preconditions: the user, access key and keys whose state authorized it, and the Raft index at which they were read.
func (r *testRegion) userWrite(g *storepb.Grounds) *storepb.Command {
	c := r.withNonce(&storepb.UpdateKeyDescription{KeyId: idOf(1), Description: "written"}, fmt.Sprint(r.index), 15)
	c.Grounds = g
	return c
}

// A write is authorized first and applied later. It is rejected as a conflict only if a change in between could have
// affected the authorization. In each case, the user "ann" updates key 1. She has the access key "A1" and the policy
// "p". Her request was authorized for key 1, and also for key 3, which does not exist yet.
func TestWriteConflictsOnlyWithChangesThatAffectItsAuthorization(t *testing.T) {
	// These two helpers build the change of a case. The function user edits a user, or deletes the user if its parameter
	// edit is nil. The function body returns a fixed command.
	user := func(name string, edit func(*storepb.User)) func(*testRegion) any {
		return func(r *testRegion) any { return r.editUser(name, edit) }
	}
	body := func(b any) func(*testRegion) any { return func(*testRegion) any { return b } }
	tagged := createKey(3)
	tagged.Tags = []*storepb.Tag{{Key: "a"}}
	start := regionWithUsers(t)
	start.mustApply(tagCommand([]int{1}, "a=1"))
	file := compacted(t, start)
	for want, changes := range map[storepb.Code]map[string]func(*testRegion) any{
		codeConflict: {
			"access key disabled": user("ann", func(u *storepb.User) { u.AccessKeys[0].Inactive = true }),
			"access key deleted":  user("ann", func(u *storepb.User) { u.AccessKeys = u.AccessKeys[1:] }),
			"user disabled":       user("ann", func(u *storepb.User) { u.Disabled = true }),
			"user renamed":        user("ann", func(u *storepb.User) { u.Name = "anna" }),
			"user deleted":        user("ann", nil),
			"policy attached":     user("ann", attach("q")),
			"policy detached":     user("ann", func(u *storepb.User) { u.Policies = nil }),
			"policy changed":      func(r *testRegion) any { return r.setDefaultVersion("p", 2) },
			"key's policy":        body(&storepb.SetKeyPolicy{KeyId: idOf(1), Policy: "{}"}),
			"tag's value":         body(tagCommand([]int{1}, "a=2")),
			"tag removed":         body(untagCommand([]int{1}, "a")),
			"missing key created": body(tagged),
		},
		storepb.Code_OK: {
			"its comments":         user("ann", func(u *storepb.User) { u.Comments = "changed" }),
			"its other access key": user("ann", func(u *storepb.User) { u.AccessKeys[1].Inactive = true }),
			"a new access key":     user("ann", func(u *storepb.User) { u.AccessKeys[1] = &storepb.AccessKey{Id: "A3"} }),
			"another user":         user("bob", nil),
			"another policy":       func(r *testRegion) any { return r.setDefaultVersion("q", 2) },
			"another key":          body(tagCommand([]int{2}, "a=2")),
			"key's state":          body(&storepb.DisableKey{KeyId: idOf(1)}),
		},
	} {
		for name, change := range changes {
			t.Run(name, func(t *testing.T) {
				r := openedStore(t, file)
				r.index, r.ids = start.index, start.ids
				keyIDs := [][]byte{idOf(3), idOf(1)}
				write := r.userWrite(&storepb.Grounds{User: "ann", AccessKeyId: "A1", Index: r.index, KeyIds: keyIDs})

				// First apply a write, the change, and a second write of the same caller, all in one batch.
				batched := openedStore(t, file)
				batched.index, batched.ids = start.index, start.ids
				var entries []Entry
				entries = append(entries, batched.entry(batched.userWrite(write.Grounds)))
				entries = append(entries, batched.entry(batched.command(change(batched))))
				entries = append(entries, batched.entry(batched.userWrite(write.Grounds)))
				results, err := batched.store.Apply(entries)
				if err != nil || results[0].Code != storepb.Code_OK || results[2].Code != want {
					t.Errorf("in one batch: %v, %v; want OK before the change and %s after it", results, err, want)
				}

				// Then, on another copy of the store, apply the change and the write in separate batches.
				r.mustApply(change(r))
				r.applyExpecting(want, write)
				wantEqual(t, "the write took effect", r.key(id(1)).Description == "written", want != codeConflict)

				// A conflict does not consume the nonce, so the write can be authorized again and retried.
				retry := r.userWrite(&storepb.Grounds{User: "ann", AccessKeyId: "A1", Index: r.index, KeyIds: keyIDs})
				retry.Nonce = write.Nonce
				// If the change has removed the user or her access key, the retry cannot be authorized as hers. Send it without
				// an authorization to check.
				if r.owners("A1") != "ann" {
					retry.Grounds = nil
				}
				if want == codeConflict {
					r.applyExpecting(storepb.Code_OK, retry)
				} else {
					r.applyExpecting(storepb.Code_NONCE_USED, retry)
				}
			})
		}
	}
}

// The alias points to key 2, and the test tries three times to delete it. The first attempt was authorized for key 1,
// and conflicts. The second was authorized for key 2, and succeeds. The third finds no alias.
func TestAliasIsDeletedOnlyIfItPointsToTheAuthorizedKey(t *testing.T) {
	r := regionWithUsers(t)
	r.mustApply(&storepb.CreateAlias{Name: "alias/a", KeyId: idOf(2)})
	for key, want := range []storepb.Code{codeConflict, storepb.Code_OK, storepb.Code_ALIAS_NOT_FOUND} {
		c := r.command(&storepb.DeleteAlias{Name: "alias/a"})
		c.Grounds = &storepb.Grounds{User: "ann", AccessKeyId: "A1", Index: r.index, KeyIds: [][]byte{idOf(key + 1)}}
		r.applyExpecting(want, c)
	}
}

// SetKeyPolicy.SeenAt is the log index at which the caller read the key. The command conflicts if the key's tags have
// changed since then, but not if only the key's state has. The policy of a key that is pending deletion can be set only
// if SeenAt is given.
func TestSetKeyPolicyConflictsIfTheTagsChangedSinceTheyWereRead(t *testing.T) {
	r := regionWithUsers(t)
	setPolicy := &storepb.SetKeyPolicy{KeyId: idOf(1), Policy: "{}", SeenAt: r.index}
	r.mustApply(tagCommand([]int{1}, "a"))
	r.mustReject(codeConflict, setPolicy)
	setPolicy.SeenAt = r.index
	r.mustApply(scheduleDeletion(1, 7))
	r.mustReject(storepb.Code_KEY_STATE, &storepb.SetKeyPolicy{KeyId: idOf(1), Policy: "{}"})
	r.mustApply(setPolicy)
}

// The user "eve" signs in through an identity provider (an issuer). The issuer is removed after her write was
// authorized, so the write must be rejected as a conflict. This must hold even below the feature level SignInLevel,
// where other changes to an issuer cause no conflict.
func TestWriteConflictsWithTheRemovalOfItsIssuer(t *testing.T) {
	r := regionWithUsers(t)
	r.mustApply(&storepb.RaiseFeatureLevel{Level: PairLevel})
	issuer := newIssuer("A", "cluster")
	issuer.Issuer.Revision = r.mustApply(issuer).CommandIndex
	eve := newUser("eve")
	eve.User.AccessKeys = []*storepb.AccessKey{{Id: "T1", Trust: &storepb.Trust{IssuerId: issuer.Issuer.Id}}}
	r.mustApply(eve)
	authorization := &storepb.Grounds{User: "eve", AccessKeyId: "T1", Index: r.index}
	r.applyExpecting(storepb.Code_OK, r.userWrite(authorization))

	issuer.Issuer = workload.Removed(issuer.Issuer)
	r.mustApply(issuer)
	r.applyExpecting(codeConflict, r.userWrite(authorization))
}
