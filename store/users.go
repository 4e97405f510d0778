package store

import (
	"bytes"
	"slices"

	"google.golang.org/protobuf/proto"

	"meridian/store/internal/record"
	"meridian/store/storepb"
)

// A user, with its access keys and the names of its policies, is one record, and so is a policy with its versions. Commands replace
// them whole, and name the revision that they were made from: see overtaken.

// setUser makes, replaces, renames or deletes a user.
func (a *applier) setUser(c *storepb.SetUser) (*storepb.Result, error) {
	old := a.user(c.Name)
	switch {
	case c.User == nil && old == nil:
		return nil, invalid("no user to delete")
	case c.User != nil && (!isName(c.User.Name) || c.User.Id == "" || old != nil && old.Id != c.User.Id):
		return nil, invalid("a user without a name, or without its id")
	case !distinctAccessKeys(c.User):
		return nil, invalid("an access key without an id of its own")
	case old == nil && a.countWith(record.UserKey("")) >= c.Limit:
		return nil, refuseLimit("users", c.Limit)
	}
	a.putUser(old, c.User)
	return &storepb.Result{Code: storepb.Code_OK}, nil
}

func isName(name string) bool { return name != "" && len(name) <= maxNameBytes }

func distinctAccessKeys(u *storepb.User) bool {
	return !slices.ContainsFunc(u.GetAccessKeys(), func(k *storepb.AccessKey) bool { return !isName(k.Id) || u.AccessKey(k.Id) != k })
}

// userOvertaken also looks at what the user's record refers to.
func (a *applier) userOvertaken(c *storepb.SetUser) bool {
	old := a.user(c.Name)
	return old.GetRevision() != c.Revision ||
		c.User != nil && c.User.Name != c.Name && a.user(c.User.Name) != nil ||
		slices.ContainsFunc(c.User.GetPolicies(), func(p *storepb.Attachment) bool {
			return !p.System && !a.has(record.Region, record.NamedPolicyKey(p.Name))
		}) ||
		slices.ContainsFunc(c.User.GetAccessKeys(), func(k *storepb.AccessKey) bool {
			return old.AccessKey(k.Id) == nil && a.has(record.Region, record.OwnerKey(k.Id))
		})
}

// putUser writes u in place of old, and notes in it what has changed. Either may be nil.
func (a *applier) putUser(old, u *storepb.User) {
	a.state.AccessIndex = a.index
	if old != nil {
		a.remove(record.Region, record.UserKey(old.Name))
	}
	for _, k := range old.GetAccessKeys() {
		switch {
		case u.AccessKey(k.Id) != nil:
		case (k.ImportedFrom != "" || len(k.ExportedTo) > 0) && !k.Ended(timeOf(a.stamp)): // no import may bring it back
			a.put(record.Region, record.OwnerKey(k.Id), new(storepb.AccessKeyOwner))
		default:
			a.remove(record.Region, record.OwnerKey(k.Id))
		}
	}
	if u == nil {
		if old.Transferred() && a.level() >= PolicyLevel {
			a.put(record.Region, record.DeletedUserKey(old.OriginalID()), &storepb.DeletedUser{Transfers: old.Transfers})
		}
		return
	}
	if tombstone := record.DeletedUserKey(u.OriginalID()); old == nil && a.has(record.Region, tombstone) {
		a.remove(record.Region, tombstone)
	}
	for _, k := range u.AccessKeys {
		if !proto.Equal(k, old.AccessKey(k.Id)) || old.Name != u.Name {
			k.Changed = a.index
			a.put(record.Region, record.OwnerKey(k.Id), &storepb.AccessKeyOwner{User: u.Name})
		}
	}
	u.Revision, u.RightsChanged = a.index, a.index
	if old != nil && proto.Equal(rightsOf(old), rightsOf(u)) {
		u.RightsChanged = old.RightsChanged
	}
	a.put(record.Region, record.UserKey(u.Name), u)
}

func rightsOf(u *storepb.User) *storepb.User {
	return &storepb.User{Disabled: u.Disabled, Policies: u.Policies}
}

func (a *applier) user(name string) *storepb.User {
	if u := new(storepb.User); a.load(record.Region, record.UserKey(name), u) {
		return u
	}
	return nil
}

// countWith counts records of Region without reading them.
func (a *applier) countWith(prefix []byte) (n uint64) {
	c := a.tables[record.Region].b.Cursor()
	for key, _ := c.Seek(prefix); bytes.HasPrefix(key, prefix); key, _ = c.Next() {
		n++
	}
	return n
}

// AccessIndex returns the index of the last change to any user, access key or policy of users.
func (v *View) AccessIndex() uint64 { return v.state.AccessIndex }

// User returns a record that is the caller's own, or nil.
func (v *View) User(name string) (*storepb.User, error) {
	return loadNamed[storepb.User](v, record.UserKey(name))
}

// DeletedUser returns the tombstone of a transferred user that was deleted in this region, or nil.
func (v *View) DeletedUser(originalID string) (*storepb.DeletedUser, error) {
	return loadNamed[storepb.DeletedUser](v, record.DeletedUserKey(originalID))
}

// Users returns up to limit of them by name, from one on.
func (v *View) Users(from string, limit int) ([]*storepb.User, error) {
	return listNamed[storepb.User](v, record.UserKey, from, limit)
}

// Owner returns the user who has an access key, or nil. Spent says that it was deleted here and is known to another region.
func (v *View) Owner(accessKeyID string) (u *storepb.User, spent bool, err error) {
	owner, err := loadNamed[storepb.AccessKeyOwner](v, record.OwnerKey(accessKeyID))
	if owner.GetUser() == "" {
		return nil, owner != nil, err
	}
	u, err = v.User(owner.User)
	if err == nil && u.AccessKey(accessKeyID) == nil {
		return nil, false, damaged("access key %s is missing from user %s", accessKeyID, owner.User)
	}
	return u, false, err
}

type messageOf[T any] interface {
	*T
	proto.Message
}

func loadNamed[T any, M messageOf[T]](v *View, key []byte) (M, error) {
	m := M(new(T))
	if found, err := v.loadGuarded(record.Region, key, m); err != nil || !found {
		return nil, err
	}
	return m, nil
}

func listNamed[T any, M messageOf[T]](v *View, keyOf func(string) []byte, from string, limit int) ([]M, error) {
	return read(func() (all []M, err error) {
		t, err := v.table(record.Region)
		if err != nil || limit <= 0 {
			return nil, err
		}
		err = t.scanFrom(keyOf(from), keyOf(""), func(key, message []byte) (bool, error) {
			all = append(all, new(T))
			return len(all) < limit, t.decode(key, message, all[len(all)-1])
		})
		return all, err
	})
}
