package store

import (
	"cmp"
	"crypto/sha256"
	"math"
	"slices"

	"google.golang.org/protobuf/proto"

	"meridian/crypto"
	"meridian/store/internal/record"
	"meridian/store/replica"
	"meridian/store/storepb"
)

// This file has the commands with which a region manages its multi-region keys. Package replica has their rules.

// rejectByRule rejects a command for a reason that package replica gave. It returns nil for NOT_REJECTED.
func rejectByRule(rejection storepb.Rejection) error {
	if rejection == storepb.Rejection_NOT_REJECTED {
		return nil
	}
	return rejectedCommandError{&storepb.Result{Code: storepb.Code_REJECTED, Rejection: rejection}}
}

// regionID returns the name of this region.
func (a *applier) regionID() string {
	if a.region == "" {
		r := new(storepb.RegionRecord)
		a.load(record.Region, record.RegionKey, r)
		a.region = r.Region
	}
	return a.region
}

func (a *applier) replicaEnv() replica.Env {
	return replica.Env{Region: a.regionID(), Now: a.timestamp, Principal: a.principal}
}

// isShared reports whether another region has a say in a key or holds a replica of it. k may be nil.
func (a *applier) isShared(k *storepb.KeyRecord) bool {
	return k.GetReplication() != nil && replica.IsShared(k.Replication, a.regionID())
}

// requirePrimary rejects a change to a key's shared properties outside its primary region.
func (a *applier) requirePrimary(k *storepb.KeyRecord) error {
	if k.Replication == nil {
		return nil
	}
	return rejectByRule(replica.CheckPrimary(k.Replication, a.regionID()))
}

// findTrustedRegion returns the entry of a trusted region, or nil.
func (a *applier) findTrustedRegion(id string) *storepb.TrustedRegion {
	r := new(storepb.TrustRecord)
	a.load(record.Region, record.Trust, r)
	return FindTrustedRegion(r.Regions, id)
}

// FindTrustedRegion returns the entry with the given id, or nil.
func FindTrustedRegion(regions []*storepb.TrustedRegion, id string) *storepb.TrustedRegion {
	if i := slices.IndexFunc(regions, func(r *storepb.TrustedRegion) bool { return r.Id == id }); i >= 0 {
		return regions[i]
	}
	return nil
}

func (a *applier) requireLink(region string) error {
	if a.findTrustedRegion(region).GetLink() == nil {
		return rejectByRule(storepb.Rejection_NOT_LINKED)
	}
	return nil
}

// linkRegion stores the link to a trusted region, and pins the link's transport key.
func (a *applier) linkRegion(c *storepb.LinkRegion) (*storepb.Result, error) {
	link := c.Link
	if len(link.GetTransportKey()) != crypto.TransportPublicBytes || len(link.Wrapped) == 0 {
		return nil, rejectInvalid("a link without transport key or secret")
	}
	trust := new(storepb.TrustRecord)
	a.load(record.Region, record.Trust, trust)
	region := FindTrustedRegion(trust.Regions, c.Id)
	if region == nil {
		return nil, rejectByRule(storepb.Rejection_NOT_LINKED)
	}
	pin := sha256.Sum256(link.TransportKey)
	region.TransportKey = pin[:]
	region.Link = link
	return a.putTrustedRegions(trust.Regions), nil
}

// addReplica adds a linked region to a key. A key that lacks material or is pending deletion gets no new copy, so the
// region must have one already.
func (a *applier) addReplica(c *storepb.AddReplica) (*storepb.Result, error) {
	if err := a.requireLink(c.Region); err != nil {
		return nil, err
	}
	return a.updateKey(c.KeyId, func(k *storepb.KeyRecord) error {
		state := a.effectiveState(k)
		switch {
		case c.RevokeCopy && k.Replication != nil:
			replica.RevokeCopy(k, a.replicaEnv())
		case state != storepb.KeyState_ENABLED && state != storepb.KeyState_DISABLED:
			return rejectState(state)
		}
		return rejectByRule(replica.Add(k, c.Region, a.replicaEnv()))
	})
}

func (a *applier) removeReplica(c *storepb.RemoveReplica) (*storepb.Result, error) {
	return a.updateKey(c.KeyId, func(k *storepb.KeyRecord) error {
		if err := rejectByRule(replica.Remove(k, c.Region, a.replicaEnv())); err != nil {
			return err
		}
		a.discountAbandonedVersion(crypto.KeyID(c.KeyId), k)
		return nil
	})
}

// setPrimaryRegion makes a key follow a linked region, or promotes this region. A key that is being deleted in this
// region alone cannot be promoted, because its replicas would lose their primary.
func (a *applier) setPrimaryRegion(c *storepb.SetPrimaryRegion) (*storepb.Result, error) {
	return a.updateKey(c.KeyId, func(k *storepb.KeyRecord) error {
		if c.Region != a.regionID() {
			replica.Follow(k, c.Region)
			return a.requireLink(c.Region)
		}
		replica.Promote(k, c.Lost, a.replicaEnv())
		isOrdered := k.Replication.GetOrder().GetKind() == storepb.Order_DELETE
		if k.State == storepb.KeyState_PENDING_DELETION && a.isShared(k) && !isOrdered {
			return rejectState(k.State)
		}
		a.discountAbandonedVersion(crypto.KeyID(c.KeyId), k)
		return nil
	})
}

// giveOrder changes the state of a key in all its regions. A global enable also lifts this region's own disable.
func (a *applier) giveOrder(c *storepb.GiveOrder) (*storepb.Result, error) {
	isDeletion := c.Kind == storepb.Order_DELETE
	if c.Kind < storepb.Order_ENABLE || c.Kind > storepb.Order_DELETE || isDeletion != (c.Days != 0) ||
		isDeletion && (c.Days < MinDeletionDays || c.Days > replica.MaxDeletionDays) {
		return nil, rejectInvalid("order %d with a window of %d days", c.Kind, c.Days)
	}
	if a.findKeyRecord(record.Keys, c.KeyId).GetReplication() == nil {
		return a.applyOrderRegionally(c)
	}
	return a.updateKey(c.KeyId, func(k *storepb.KeyRecord) error {
		if err := cmp.Or(a.requirePrimary(k), checkOrderAllowed(c, k)); err != nil {
			return err
		}
		if c.CancelDeletion && k.State == storepb.KeyState_PENDING_DELETION && k.Replication.StateBeforeOrder == 0 {
			k.Replication.StateBeforeOrder = storepb.KeyState_ENABLED // a regional deletion is cancelled too
		}
		replica.Give(k, c.Kind, c.Days, a.replicaEnv())
		a.trackRevocation(k, c.Kind != storepb.Order_ENABLE)
		if c.Kind == storepb.Order_ENABLE && k.State == storepb.KeyState_DISABLED {
			a.setState(k, storepb.KeyState_ENABLED)
		}
		return nil
	})
}

// checkOrderAllowed applies the state rules of the regional commands to a global change, except that a global change
// may be repeated. The caller may not know whether the first one has reached every region.
func checkOrderAllowed(c *storepb.GiveOrder, k *storepb.KeyRecord) error {
	isPending := k.State == storepb.KeyState_PENDING_DELETION
	switch last := k.Replication.Order.GetKind(); {
	case c.Kind == storepb.Order_DELETE && k.DeletionProtection:
		return reject(storepb.Code_DELETION_PROTECTION)
	case c.Kind == storepb.Order_DELETE:
	case c.CancelDeletion && !isPending && last != storepb.Order_DELETE && last != c.Kind:
		return rejectState(replica.State(k))
	case !c.CancelDeletion && isPending:
		return rejectState(k.State)
	}
	return nil
}

// applyOrderRegionally applies a global change to a key that has never been replicated.
func (a *applier) applyOrderRegionally(c *storepb.GiveOrder) (*storepb.Result, error) {
	switch {
	case c.Kind == storepb.Order_DELETE:
		return a.scheduleKeyDeletion(&storepb.ScheduleKeyDeletion{KeyId: c.KeyId, Days: c.Days})
	case c.CancelDeletion:
		return a.cancelKeyDeletion(&storepb.CancelKeyDeletion{KeyId: c.KeyId, Disabled: c.Kind == storepb.Order_DISABLE})
	case c.Kind == storepb.Order_DISABLE:
		return a.enableOrDisableKey(c.KeyId, storepb.KeyState_DISABLED)
	}
	return a.enableOrDisableKey(c.KeyId, storepb.KeyState_ENABLED)
}

// confirmDeletion lets the primary region delete a key, unless the key has changed since its replicas were asked.
func (a *applier) confirmDeletion(c *storepb.ConfirmDeletion) (*storepb.Result, error) {
	return a.updateKey(c.KeyId, func(k *storepb.KeyRecord) error {
		if r := k.Replication; r.GetOrder().GetKind() == storepb.Order_DELETE && r.Revision == c.Revision {
			r.DeletionDelivered = true
		}
		return nil
	})
}

// touchKey marks a replicated key as changed after its aliases have, so that the change is sent to its replicas.
func (a *applier) touchKey(id crypto.KeyID) {
	if old := a.findLiveKey(id); old.GetReplication() != nil {
		a.putKey(id, old, proto.CloneOf(old))
	}
}

// removeLinks deletes the links to all regions. After a restore, the former nodes may still have their secrets.
func (a *applier) removeLinks() {
	trust := new(storepb.TrustRecord)
	if !a.load(record.Region, record.Trust, trust) {
		return
	}
	for _, region := range trust.Regions {
		region.Link = nil
	}
	a.putTrustedRegions(trust.Regions)
}

// ChangeCursor is a position in the list of multi-region keys, which is sorted by the time of their last change. The
// zero value is the start.
type ChangeCursor struct {
	Index uint64 // log index of the change
	Key   crypto.KeyID
}

// ReplicatedKeys returns up to limit keys that have ever been replicated, in the order of their last change and starting
// after the cursor. A key that changes moves to the end of that list.
func (v *View) ReplicatedKeys(after ChangeCursor, limit int) ([]ChangeCursor, error) {
	return readGuarded(func() (keys []ChangeCursor, err error) {
		t, err := v.table(record.Due)
		if err != nil || limit <= 0 {
			return nil, err
		}
		from := append(record.TimedKey(record.DueSync, int64(min(after.Index, math.MaxInt64)), after.Key), 0)
		err = t.scanFrom(from, []byte{record.DueSync}, func(key, _ []byte) (bool, error) {
			_, index, id, ok := record.ParseTimedKey(key)
			if !ok {
				return false, corruptf("due record %x", key)
			}
			keys = append(keys, ChangeCursor{uint64(index), id})
			return len(keys) < limit, nil
		})
		return keys, err
	})
}
