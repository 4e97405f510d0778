package backup

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"meridian/crypto"
	"meridian/store"
	"meridian/store/storepb"
	"meridian/store/storetest/must"
)

func (r *region) setUser(c *storepb.SetUser) {
	r.apply(&storepb.Command{Body: &storepb.Command_SetUser{SetUser: c}})
}

func (r *region) user(name string, accessKeys ...string) {
	u := &storepb.User{Id: fmt.Sprintf("%x", random(8)), Name: name}
	for _, id := range accessKeys {
		wrapped := must.Get(r.ring.Wrap(crypto.AccessKeyBinding("r1", u.Id, id), random(40)))
		u.AccessKeys = append(u.AccessKeys, &storepb.AccessKey{Id: id, Wrapped: wrapped})
	}
	r.setUser(&storepb.SetUser{Name: name, User: u, Limit: 100})
}

// editUser applies edit to a user, or deletes the user if edit is nil.
func (r *region) editUser(name string, edit func(*storepb.User)) {
	u := must.Get(store.FromView(r.state, func(v *store.View) (*storepb.User, error) { return v.User(name) }))
	c := &storepb.SetUser{Name: name, Revision: u.Revision}
	if edit != nil {
		c.User = u
		edit(u)
	}
	r.setUser(c)
}

func disable(u *storepb.User) { u.Disabled = true }

// wantUserRevocations checks which users and access keys a restore would revoke. The expected text has the form "[{user
// status [{key status} ...]} ...]". A status is empty if the restore does not change it.
func (r *region) wantUserRevocations(backup, list []byte, want string) {
	r.Helper()
	got := fmt.Sprint(must.Get(r.check(backup, list)).Changes.Lockouts)
	// Drop the blanks that the empty fields for subjects and claims leave in the text.
	got = strings.ReplaceAll(got, "  }", "}")
	if got != want {
		r.Errorf("the restore revokes %s\nwant %s", got, want)
	}
}

// A restore must reapply the revocations made since the backup, which are listed in a separate file (the revocation
// list). Here access keys are disabled or deleted, and users are renamed, disabled, or deleted and created again.
// Access keys that were already inactive, or have expired, need no revocation. With an outdated list, or none, the
// restore revokes nothing.
func TestRestoreRevokesTheUsersAndAccessKeysThatTheListShowsAsRevoked(t *testing.T) {
	r := newRegion(t)
	// Each of ann's access keys is named for what happens to it. "ended" expires before the restore, and "ends" after.
	r.user("ann", "kept", "off", "gone", "was-off", "on-again", "ended", "ends")
	r.editUser("ann", func(u *storepb.User) {
		k := u.AccessKeys
		k[3].Inactive = true
		k[4].Inactive = true
		k[5].ExpiresMs = r.now.Add(time.Hour).UnixMilli()
		k[6].ExpiresMs = r.now.Add(2 * time.Hour).UnixMilli()
	})
	r.user("bob", "B1")
	r.user("eve", "E1")
	r.user("joe", "J1")
	r.editUser("joe", disable)
	older := r.listFile()
	r.user("kim", "K1")
	backup := r.backup()
	r.wantUserRevocations(backup, r.listFile(), "[]")

	// Make the changes that follow the backup. Among them, the user eve is deleted, and a new user gets her name.
	r.now = r.now.Add(time.Hour)
	r.editUser("ann", func(u *storepb.User) {
		k := u.AccessKeys
		k[1].Inactive, k[4].Inactive = true, false
		u.Name, u.AccessKeys = "anna", []*storepb.AccessKey{k[0], k[1], k[3], k[4]}
	})
	r.editUser("bob", disable)
	r.editUser("eve", nil)
	r.user("eve", "E2")
	r.wantUserRevocations(backup, r.listFile(),
		"[{ann  [{off disabled} {gone deleted} {ends deleted}]} {bob disabled [{B1 }]} {eve deleted [{E1 deleted}]}]")
	r.wantUserRevocations(backup, older, "[]")
	r.wantUserRevocations(backup, nil, "[]")
}

func TestListOfARegionWhoseLastUserIsDeleted(t *testing.T) {
	r := newRegion(t)
	if list := r.listFile(); bytes.Contains(list, []byte("users")) {
		t.Errorf("a region without users has the list %s; want no mention of users", list)
	}
	r.user("ann", "A1")
	backup := r.backup()
	r.editUser("ann", nil)
	r.wantUserRevocations(backup, r.listFile(), "[{ann deleted [{A1 deleted}]}]")
}

// A restore reapplies revocations from lists that are stored beside the backups. Each list covers one data epoch, which
// is the period between two restores, and names the users and access keys that still exist.
//
// Access key A1 is missing from the list of the backup's own epoch. It was therefore deleted, and the restore deletes
// it too. The other access keys, and finally the user, are missing only from a later epoch's list. They may never have
// existed in that epoch, so the restore only disables them.
func TestListOfALaterEpochOnlyDisables(t *testing.T) {
	r := newRegion(t)
	r.user("ann", "A1", "A2", "A3")
	backup := r.backup()
	r.editUser("ann", func(u *storepb.User) { u.AccessKeys = u.AccessKeys[1:] })
	own := must.Get(parseRevocationFile("list", r.listFile()))
	withLater := func() []byte {
		var file bytes.Buffer
		later := r.list()
		later.DataEpoch, later.Began = "later", r.now
		r.ok(own.write(&file, later, r.ring))
		return file.Bytes()
	}
	r.editUser("ann", func(u *storepb.User) { u.AccessKeys = u.AccessKeys[1:] })
	r.wantUserRevocations(backup, withLater(), "[{ann  [{A1 deleted} {A2 disabled}]}]")
	r.editUser("ann", nil)
	r.wantUserRevocations(backup, withLater(), "[{ann disabled [{A1 deleted} {A2 disabled} {A3 disabled}]}]")
}

// A revocation list is the file of disabled and deleted objects that a restore reapplies. Older builds expect it to
// have a header line, one line for each KMS key, and a fingerprint. To keep it readable for them, information about
// users must go into the header line.
func TestUsersAddNoLineToTheList(t *testing.T) {
	r := newRegion(t)
	r.disable(r.key(1, "r1"))
	r.user("ann", "A1")
	var head struct {
		Format string
		Keys   int
	}
	lines := slices.Collect(bytes.Lines(r.listFile()))
	r.ok(json.Unmarshal(lines[0], &head))
	if head.Format != "meridian-destroyed/1" || head.Keys != 1 || len(lines) != 3 {
		t.Errorf("the list is %s; want three lines in the format meridian-destroyed/1, with one key", lines)
	}
}

// The check of a backup includes unwrapping the secret of each access key. The test gives access key A2 the wrapped
// secret of access key A1. That secret does not unwrap under A2's id, so the error must name A2.
func TestCheckUnwrapsAccessKeys(t *testing.T) {
	r := newRegion(t)
	r.user("ann", "A1", "A2")
	r.user("bob", "B1")
	if c := must.Get(r.check(r.backup(), nil)); c.Users != 2 || c.AccessKeys != 3 || c.UnwrapError() != nil {
		t.Errorf("got %d users, %d access keys and the error %v; want 2, 3 and no error",
			c.Users, c.AccessKeys, c.UnwrapError())
	}
	r.editUser("ann", func(u *storepb.User) { u.AccessKeys[1].Wrapped = u.AccessKeys[0].Wrapped })
	wantInvalidFile(t, must.Get(r.check(r.backup(), nil)).UnwrapError(), ": access key A2 (1 in total)")
}

func TestDiffOfUsers(t *testing.T) {
	r := newRegion(t)
	r.user("ann", "A1", "A2")
	r.user("bob", "B1")
	before := r.backup()
	r.editUser("ann", func(u *storepb.User) { u.AccessKeys, u.Disabled = u.AccessKeys[1:], true })
	r.editUser("bob", func(u *storepb.User) { u.Comments = "no difference" })
	r.user("eve", "E1")
	r.apply(&storepb.Command{Body: &storepb.Command_SetNamedPolicy{SetNamedPolicy: &storepb.SetNamedPolicy{
		Name: "ann", Limit: 1,
		Policy: &storepb.NamedPolicy{Name: "ann", DefaultVersion: 2, Versions: []*storepb.PolicyVersion{{Number: 2}}},
	}}})
	read := func(file []byte) *Reader { return must.Get(NewReader(t.Context(), bytes.NewReader(file))) }
	want := []Difference{
		{"access key", "A1", "ann", ""},
		{"access key", "E1", "", "eve"},
		{"policy", "ann", "", "v2"},
		{"user", "ann", "Enabled", "Disabled"},
		{"user", "eve", "", "Enabled"},
	}
	if got := must.Get(Diff(read(before), read(r.backup()))); !slices.Equal(got, want) {
		t.Errorf("Diff returned %v; want %v", got, want)
	}
}
