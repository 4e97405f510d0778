package backup

import (
	"cmp"
	"math"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"meridian/crypto"
	"meridian/store"
	"meridian/store/replica"
	"meridian/store/storepb"
)

// Changes lists the keys, users and issuers that a restore does not bring back unchanged, and the keys that are about
// to be destroyed.
type Changes struct {
	Destroyed       []crypto.KeyID `json:"destroyed,omitempty"`
	Disabled        []crypto.KeyID `json:"disabled,omitempty"`
	WithoutMaterial []crypto.KeyID `json:"without_material,omitempty"`
	// Cancelled lists the keys whose deletion was cancelled. They are disabled instead.
	Cancelled []crypto.KeyID `json:"cancelled,omitempty"`
	// Deletions lists all pending deletions, because any of them may have been cancelled since.
	Deletions []Deletion             `json:"deletions,omitempty"`
	Lockouts  []store.UserRevocation `json:"lockouts,omitempty"` // users and access keys that are revoked again
	// WithoutPrimary lists the replicated keys that have no primary region until a region is promoted. It omits paired
	// keys, which get one from a rejoin or a takeover.
	WithoutPrimary []crypto.KeyID `json:"without_primary,omitempty"`
	// HeldElsewhere lists the keys that the restored state lacks, but that other regions hold. From
	// store.CompactListLevel on, it omits the paired keys in use, which return with the rejoin.
	HeldElsewhere []crypto.KeyID `json:"held_elsewhere,omitempty"`

	RemovedIssuers  []string    `json:"removed_issuers,omitempty"` // by name
	WithdrawnGrants []UserGrant `json:"withdrawn_grants,omitempty"`
	// PeopleLockedOut lists the people who were locked out later, and stay locked out.
	PeopleLockedOut []Person `json:"people_locked_out,omitempty"`
	// PeopleLockedOutAgain lists the people who were unlocked later. A restore lifts no lock-out.
	PeopleLockedOutAgain []Person `json:"people_locked_out_again,omitempty"`
	// PeopleOfLostIssuers lists the people who were locked out of an issuer that the restored state lacks. An issuer
	// that is added in its place has a new id, and would admit them.
	PeopleOfLostIssuers []Person `json:"people_of_lost_issuers,omitempty"`

	keyCountDelta int                   // change in the number of keys that the API shows
	replicated    map[crypto.KeyID]bool // the state's keys that a list has as replicated; nil after addAbsentKeys
}

// KeyCountAfter returns the number of keys after the restore, given the number in the restored state.
func (c Changes) KeyCountAfter(before uint64) uint64 { return uint64(int(before) + c.keyCountDelta) }

// Deletion is a key that is waiting to be destroyed.
type Deletion struct {
	Key     crypto.KeyID `json:"key"`
	Due     time.Time    `json:"due"`               // the date after the restore; set by Changes.At
	WasDue  time.Time    `json:"was_due"`           // the original date
	Deleted bool         `json:"deleted,omitempty"` // soft-deleted: the API no longer shows the key
}

// addKey adds the changes that a restore of the region makes to k, given the later revocations.
func (c *Changes) addKey(k *store.Key, region string, later *Revocations) {
	w := later.resolve(k)
	if w.Regions != "" {
		if c.replicated == nil {
			c.replicated = map[crypto.KeyID]bool{}
		}
		c.replicated[k.ID] = true
	}
	if k.State == store.Deleted {
		c.keyCountDelta++ // the cases below subtract it again if the key stays deleted
	}
	switch {
	case w.Deletes():
		c.addSoftDeleted(k.ID, w.Since.Add(store.UndeleteWindow))
	case k.State == store.Deleted && later.listCount == 0:
		c.addSoftDeleted(k.ID, k.DeleteAt)
	default:
		c.addRevocationEffect(k, later)
		if w.State != store.Destroyed && !k.Pairing.IsPaired() && lacksPrimaryAfterRestore(k, w, region) {
			c.WithoutPrimary = append(c.WithoutPrimary, k.ID)
		}
	}
}

// lacksPrimaryAfterRestore reports whether a restore of the region leaves k without a primary region.
func lacksPrimaryAfterRestore(k *store.Key, later store.KeyRevocation, region string) bool {
	if k.Replication == nil && later.Regions == "" {
		return false
	}
	restored := &storepb.KeyRecord{Replication: proto.CloneOf(k.Replication)}
	replica.Orphan(restored, later.RegionIDs(), region)
	return replica.CheckPrimary(restored.Replication, region) == storepb.Rejection_NO_PRIMARY
}

// addAbsentKeys adds the keys that the state lacks and other regions hold. It must follow the last call of addKey.
func (c *Changes) addAbsentKeys(region string, later *Revocations) {
	for _, w := range later.Keys() {
		if w.Regions != "" && w.Regions != region && !w.Deletes() && !c.replicated[w.Key] {
			c.HeldElsewhere = append(c.HeldElsewhere, w.Key)
		}
	}
	c.replicated = nil
}

// addSoftDeleted adds a key that is soft-deleted after the restore.
func (c *Changes) addSoftDeleted(id crypto.KeyID, due time.Time) {
	c.keyCountDelta--
	c.Deletions = append(c.Deletions, Deletion{Key: id, WasDue: due, Deleted: true})
}

// addRevocationEffect adds the changes to a key that is not soft-deleted after the restore: the effect of its
// revocation, if any, and whether its deletion is still pending or was cancelled.
func (c *Changes) addRevocationEffect(k *store.Key, later *Revocations) {
	w := later.keys[k.ID]
	state := k.State
	// If the state of a key has changed since a global change disabled it, the restore also disables it in this region.
	if state == store.Disabled && replica.IsBlocked(k.Replication) && !w.Since.Equal(k.StateChanged) {
		state = store.Enabled
	}
	switch w.EffectOn(state, k.Versions) {
	case store.EffectDestroy:
		c.keyCountDelta--
		c.Destroyed = append(c.Destroyed, k.ID)
		return
	case store.EffectDisable:
		c.Disabled = append(c.Disabled, k.ID)
	case store.EffectDeleteMaterial:
		c.WithoutMaterial = append(c.WithoutMaterial, k.ID)
	}
	switch {
	case k.State == store.Deleted, k.State == store.PendingDeletion && later.wasDeletionCancelled(k):
		c.Cancelled = append(c.Cancelled, k.ID)
	case k.State == store.PendingDeletion:
		c.Deletions = append(c.Deletions, Deletion{Key: k.ID, WasDue: k.DeleteAt})
	}
}

// ChangesOf returns the changes that the revocations make to a node's state. For a backup, [Check] computes them. later
// must not be nil. The Due dates stay zero until [Changes.At] sets them.
func ChangesOf(v *store.View, later *Revocations) (c Changes, err error) {
	deleted, err := v.DeletedKeys(crypto.KeyID{}, math.MaxInt)
	users, errUsers := v.Users("", math.MaxInt)
	issuers, errIssuers := v.TrustNote()
	if err := cmp.Or(err, errUsers, errIssuers); err != nil {
		return c, err
	}
	c.addIssuers(issuers, later)
	region, _ := v.Region()
	for _, u := range users {
		c.addUser(u, later)
	}
	for _, k := range deleted {
		c.addKey(k, region.Region, later)
	}
	const pageSize = 1000
	for offset := 0; ; offset += pageSize {
		keys, _, err := v.Keys(offset, pageSize, nil)
		if len(keys) == 0 {
			c.addAbsentKeys(region.Region, later)
			return c, err
		}
		for _, k := range keys {
			c.addKey(k, region.Region, later)
		}
	}
}

// At returns a copy with the due dates for a restore at now. No key is destroyed during a grace period after a restore,
// because the cancellation of its deletion may have been lost.
func (c Changes) At(now time.Time) Changes {
	earliest := now.Add(store.RestoreDeletionDelay).UTC().Truncate(time.Millisecond)
	c.Deletions = slices.Clone(c.Deletions)
	for i, d := range c.Deletions {
		c.Deletions[i].Due = slices.MaxFunc([]time.Time{d.WasDue, earliest}, time.Time.Compare)
	}
	return c
}
