package store

import (
	"cmp"
	"slices"

	"google.golang.org/protobuf/proto"

	"meridian/store/internal/record"
	"meridian/store/storepb"
)

// A user is stored as one record, including its access keys and the names of its policies. A named policy with its
// versions is one record too. A command replaces the whole record and names the revision that it was derived from; see
// hasConflict.

// setUser creates, replaces, renames or deletes a user. It relies on hasConflict to have checked the revision and that
// the name is free. A limit of 0 allows no new user.
func (a *applier) setUser(c *storepb.SetUser) (*storepb.Result, error) {
	old := a.findUser(c.Name)
	switch {
	case c.User == nil && old == nil:
		return nil, rejectInvalid("no user to delete")
	case c.User != nil && (!isValidName(c.User.Name) || c.User.Id == "" || old != nil && old.Id != c.User.Id):
		return nil, rejectInvalid("a user without a name, or without its id")
	case !hasDistinctAccessKeys(c.User):
		return nil, rejectInvalid("an access key without an id of its own")
	case old == nil && a.countRegionRecords(record.UserKey("")) >= c.Limit:
		return nil, rejectLimit("users", c.Limit)
	}
	if err := a.prepareUser(c, old); err != nil {
		return nil, err
	}
	a.putUser(old, c.User)
	return &storepb.Result{Code: storepb.Code_OK}, nil
}

func isValidName(name string) bool { return name != "" && len(name) <= maxNameBytes }

// hasDistinctAccessKeys reports whether each of the user's access keys has a valid, unique id.
func hasDistinctAccessKeys(u *storepb.User) bool {
	return !slices.ContainsFunc(u.GetAccessKeys(), func(k *storepb.AccessKey) bool {
		return !isValidName(k.Id) || u.AccessKey(k.Id) != k
	})
}

// hasUserConflict reports whether a SetUser command is outdated: the user has another revision, the new name is taken,
// an attached custom policy does not exist, or the id of a new access key is taken.
func (a *applier) hasUserConflict(c *storepb.SetUser) bool {
	old := a.findUser(c.Name)
	if old.GetRevision() != c.Revision {
		return true
	}

	renamed := c.User != nil && c.User.Name != c.Name
	if renamed && a.findUser(c.User.Name) != nil {
		return true
	}

	isMissing := func(p *storepb.Attachment) bool {
		return !p.System && !a.has(record.Region, record.NamedPolicyKey(p.Name))
	}
	isTaken := func(k *storepb.AccessKey) bool {
		return old.AccessKey(k.Id) == nil && a.has(record.Region, record.OwnerKey(k.Id))
	}
	return slices.ContainsFunc(c.User.GetPolicies(), isMissing) || slices.ContainsFunc(c.User.GetAccessKeys(), isTaken)
}

// putUser replaces the user old with u. old is nil for a new user, and u is nil for a deletion. putUser maintains the
// index from access keys to users and the tombstones of transferred users and access keys. It also sets the revisions
// in u that conflict detection uses.
func (a *applier) putUser(old, u *storepb.User) {
	a.state.AccessIndex = a.index
	a.trackUser(old, u)
	if old != nil {
		a.remove(record.Region, record.UserKey(old.Name))
	}
	for _, k := range old.GetAccessKeys() {
		transferred := k.ImportedFrom != "" || len(k.ExportedTo) > 0
		switch {
		case u.AccessKey(k.Id) != nil: // the access key is kept
		case transferred && !k.Expired(timeFromMs(a.timestamp)):
			// Leave a tombstone, so that no import can bring the access key back.
			a.put(record.Region, record.OwnerKey(k.Id), new(storepb.AccessKeyOwner))
		default:
			a.remove(record.Region, record.OwnerKey(k.Id))
		}
	}
	if u == nil {
		if old.Transferred() && a.featureLevel() >= policyLevel {
			tombstone := &storepb.DeletedUser{Transfers: old.Transfers}
			a.put(record.Region, record.DeletedUserKey(old.OriginalID()), tombstone)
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
	u.Revision = a.index
	u.RightsChanged = a.index
	if old != nil && proto.Equal(permissionFields(old), permissionFields(u)) && !a.pairing.isTakeover {
		u.RightsChanged = old.RightsChanged
	}
	a.put(record.Region, record.UserKey(u.Name), u)
}

// permissionFields returns a User with only the fields of u that determine its permissions, for comparison.
func permissionFields(u *storepb.User) *storepb.User {
	return &storepb.User{Disabled: u.Disabled, Policies: u.Policies, Grants: u.Grants}
}

// findUser returns the user with the given name, or nil.
func (a *applier) findUser(name string) *storepb.User {
	if u := new(storepb.User); a.load(record.Region, record.UserKey(name), u) {
		return u
	}
	return nil
}

// countRegionRecords counts the records in the Region bucket whose key starts with prefix.
func (a *applier) countRegionRecords(prefix []byte) uint64 {
	n, err := a.tables[record.Region].count(prefix)
	a.fail(err)
	return n
}

// AccessTotals holds the numbers of a region's users, named policies and issuers.
type AccessTotals struct {
	Users, Policies, Issuers uint64
	UnsafeTrusts             uint64 // as [View.UnsafeTrusts] finds them
}

// AccessTotals counts the users, named policies and issuers. The result is cached until one of them changes.
func (v *View) AccessTotals() (AccessTotals, error) {
	return readCached(v, v.caches.accessTotals, v.AccessIndex(), func() (AccessTotals, error) {
		t, err := v.table(record.Region)
		if err != nil {
			return AccessTotals{}, err
		}
		users, errUsers := t.count(record.UserKey(""))
		policies, errPolicies := t.count(record.NamedPolicyKey(""))
		issuers, errIssuers := v.Issuers()
		unsafe, errUnsafe := v.UnsafeTrusts()
		totals := AccessTotals{users, policies, uint64(len(issuers)), uint64(len(unsafe))}
		return totals, cmp.Or(errUsers, errPolicies, errIssuers, errUnsafe)
	})
}

// AccessIndex returns the log index of the last change to any user, named policy or issuer, or 0 if there was none.
func (v *View) AccessIndex() uint64 { return v.state.AccessIndex }

// User returns the user with the given name, or nil if there is none. The caller may modify the result.
func (v *View) User(name string) (*storepb.User, error) {
	return loadRegionRecord[storepb.User](v, record.UserKey(name))
}

// DeletedUser returns the tombstone of a transferred user that was deleted in this region, or nil.
func (v *View) DeletedUser(originalID string) (*storepb.DeletedUser, error) {
	return loadRegionRecord[storepb.DeletedUser](v, record.DeletedUserKey(originalID))
}

// Users returns up to limit users in name order, starting at the name from, inclusive.
func (v *View) Users(from string, limit int) ([]*storepb.User, error) {
	return listRegionRecords[storepb.User](v, record.UserKey, from, limit)
}

// Owner returns the user that owns an access key, or nil. deleted reports that the access key has a tombstone: it was
// deleted in this region, and another region may still have a copy.
func (v *View) Owner(accessKeyID string) (u *storepb.User, deleted bool, err error) {
	owner, err := loadRegionRecord[storepb.AccessKeyOwner](v, record.OwnerKey(accessKeyID))
	if owner.GetUser() == "" {
		return nil, owner != nil, err
	}
	u, err = v.User(owner.User)
	if err == nil && u.AccessKey(accessKeyID) == nil {
		return nil, false, corruptf("access key %s is missing from user %s", accessKeyID, owner.User)
	}
	return u, false, err
}

// messagePointer constrains a type parameter to a pointer to the protobuf message T.
type messagePointer[T any] interface {
	*T
	proto.Message
}

// loadRegionRecord decodes one record of the Region bucket. It returns nil if the record does not exist.
func loadRegionRecord[T any, M messagePointer[T]](v *View, key []byte) (M, error) {
	m := M(new(T))
	if found, err := v.loadRecord(record.Region, key, m); err != nil || !found {
		return nil, err
	}
	return m, nil
}

// listRegionRecords decodes up to limit records of one kind from the Region bucket, starting at the name from. keyOf
// maps a name to its record key, and keyOf("") is the prefix of all such records.
func listRegionRecords[T any, M messagePointer[T]](
	v *View, keyOf func(string) []byte, from string, limit int,
) ([]M, error) {
	return readGuarded(func() (all []M, err error) {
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

// DeletedTransfers returns the sorted ids of what was deleted in this region although another region may have a copy:
// the original ids of the users that were transferred from or to that region, and the ids of transferred access keys.
func (v *View) DeletedTransfers(region string) ([]string, error) {
	return readGuarded(func() (ids []string, err error) {
		t, err := v.table(record.Region)
		if err != nil {
			return nil, err
		}
		collect := func(prefix []byte, m proto.Message, isDeleted func() bool) error {
			return t.scan(prefix, func(key, message []byte) (bool, error) {
				err := t.decode(key, message, m)
				if err == nil && isDeleted() {
					ids = append(ids, string(key[len(prefix):]))
				}
				return err == nil, err
			})
		}
		user := new(storepb.DeletedUser)
		isWithRegion := func(t *storepb.Transfer) bool { return t.Region == region }
		errUsers := collect(record.DeletedUserKey(""), user, func() bool {
			return slices.ContainsFunc(user.Transfers, isWithRegion)
		})
		owner := new(storepb.AccessKeyOwner)
		errKeys := collect(record.OwnerKey(""), owner, func() bool { return owner.User == "" })
		slices.Sort(ids)
		return ids, cmp.Or(errUsers, errKeys)
	})
}
