package store

import (
	"cmp"
	"math"
	"slices"

	"google.golang.org/protobuf/proto"

	"meridian/store/internal/record"
	"meridian/store/storepb"
	"meridian/store/workload"
)

// setIssuer creates, replaces or removes an issuer. It relies on hasConflict to have checked the revision and the name.
func (a *applier) setIssuer(c *storepb.SetIssuer) (*storepb.Result, error) {
	old := a.findIssuer(c.Issuer.GetId())
	claim := c.Issuer.GetNameClaim()
	addsNewerCharacter := claim != old.GetNameClaim() && workload.HasNewerCharacter(claim)
	switch {
	case workload.CheckIssuer(c.Issuer) != nil, addsNewerCharacter, old.GetRemoved():
		return nil, rejectInvalid("a malformed or removed issuer")
	case old == nil && uint64(len(a.liveIssuers())) >= c.Limit:
		return nil, rejectLimit("issuers", c.Limit)
	}
	a.putIssuer(old, c.Issuer)
	return okResult(), nil
}

// hasIssuerConflict reports whether the issuer has another revision, or is new and has the name of another.
func (a *applier) hasIssuerConflict(i *storepb.Issuer) bool {
	old := a.findIssuer(i.GetId())
	hasName := func(other *storepb.Issuer) bool { return other.Name == i.GetName() }
	return old.GetRevision() != i.GetRevision() || old == nil && slices.ContainsFunc(a.liveIssuers(), hasName)
}

// putIssuer replaces old, which may be nil, with i, unless they are equal.
func (a *applier) putIssuer(old, i *storepb.Issuer) {
	if proto.Equal(old, i) {
		return
	}
	a.storeIssuer(i)
	if !a.pairing.isQuiet {
		a.enqueue(issuerItem(i.Id), outboxChange{revocation: i.Removed || workload.LosesKeys(old, i)})
	}
}

// storeIssuer writes an issuer with a new revision.
func (a *applier) storeIssuer(i *storepb.Issuer) {
	a.state.AccessIndex = a.index
	a.caches.issuers.invalidate(i.Id, a.index)
	i.Revision = a.index
	a.put(record.Region, record.IssuerKey(i.Id), i)
}

// findIssuer returns the issuer with the given id, which may be removed, or nil.
func (a *applier) findIssuer(id string) *storepb.Issuer {
	if i := new(storepb.Issuer); a.load(record.Region, record.IssuerKey(id), i) {
		return i
	}
	return nil
}

func (a *applier) liveIssuers() (live []*storepb.Issuer) {
	prefix := record.IssuerKey("")
	for _, key := range a.recordKeysWithPrefix(record.Region, prefix) {
		if i := a.findIssuer(string(key[len(prefix):])); i != nil && !i.Removed {
			live = append(live, i)
		}
	}
	return live
}

// Issuer returns the issuer with the given id, which may be removed, or nil. The result is shared between readers and
// must not be modified.
func (v *View) Issuer(id string) (*storepb.Issuer, error) {
	return readCached(v, v.caches.issuers, id, func() (*storepb.Issuer, error) {
		return loadRegionRecord[storepb.Issuer](v, record.IssuerKey(id))
	})
}

// Issuers returns the issuers that are not removed, sorted by name. Two can have the same name if each region of a pair
// has created one. The caller may modify the result.
func (v *View) Issuers() ([]*storepb.Issuer, error) {
	all, err := v.allIssuers()
	slices.SortStableFunc(all, func(a, b *storepb.Issuer) int { return cmp.Compare(a.Name, b.Name) })
	return slices.DeleteFunc(all, (*storepb.Issuer).GetRemoved), err
}

func (v *View) allIssuers() ([]*storepb.Issuer, error) {
	return listRegionRecords[storepb.Issuer](v, record.IssuerKey, "", math.MaxInt)
}

// UnsafeTrust is a trust that admits strangers.
type UnsafeTrust struct {
	User string
	*storepb.Trust
}

// UnsafeTrusts returns the trusts in force that name no owner, although anybody can get a token from their issuer.
func (v *View) UnsafeTrusts() (unsafe []UnsafeTrust, _ error) {
	issuers, err := v.Issuers()
	shared := map[string]string{}
	for _, i := range issuers {
		if workload.IsShared(i.Url) {
			shared[i.Id] = i.Url
		}
	}
	if len(shared) == 0 {
		return nil, err
	}
	users, errUsers := v.Users("", math.MaxInt)
	for _, u := range users {
		for _, k := range u.Trusts() {
			if !k.Inactive && workload.IsUnsafe(shared[k.Trust.IssuerId], k.Trust) {
				unsafe = append(unsafe, UnsafeTrust{u.Name, k.Trust})
			}
		}
	}
	return unsafe, cmp.Or(err, errUsers)
}
