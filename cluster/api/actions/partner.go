package actions

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"meridian/cluster/api/internal/wire"
	"meridian/cluster/node"
	"meridian/cluster/protocol"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/storepb"
)

// This file lets a paired region serve requests that are meant for its partner. A request is meant for the partner if
// it is signed for that region, or names a key by an ARN of that region. Other requests never read the pair's record.

// ReadPair returns the record of the region's pair, even if that has ended, or nil if there has been none.
func (c *Call) ReadPair(ctx context.Context) (pair *storepb.Pair, err error) {
	err = c.Config().Backend.ReadWith(ctx, node.ReadOptions{}, func(v *store.View) (err error) {
		pair, err = v.Pair()
		return err
	})
	return pair, err
}

// pairWithName returns the record of the region's pair if the region serves requests that name the partner, or else
// nil.
func pairWithName(v *store.View) (*storepb.Pair, error) {
	pair, err := v.Pair()
	if err != nil || !pair.ServesPartnerName() {
		return nil, err
	}
	return pair, nil
}

// checkSignedRegion sets c.signedFor and c.namedPartner. It rejects a failover from another region than the partner,
// and a write for the partner that this region must not apply.
func (c *Call) checkSignedRegion(ctx context.Context) error {
	failoverFrom := c.Params.Value(protocol.ParamFailoverFrom)
	region := cmp.Or(failoverFrom, c.Conventions.SignedFor, c.Params.Value(protocol.ParamRegionID))
	if region == "" || region == c.Config().RegionID {
		return nil
	}
	c.signedFor = region
	isWrite := c.Action.Kind == protocol.KindWrite
	options := c.ReadOptions
	switch {
	case failoverFrom != "" || isWrite:
	case c.Action.Kind == protocol.KindCrypto: // it reads the pair's record together with its key
		return nil
	default: // the record only decides how the response writes ARNs, and some reads work without a leader
		options = node.ReadOptions{Stale: true}
	}
	return c.Config().Backend.ReadWith(ctx, options, func(v *store.View) error {
		c.Denial = nil
		pair, err := pairWithName(v)
		isPartner := pair.GetPartner() == region
		switch {
		case err != nil:
			return err
		case !isPartner && failoverFrom != "":
			return wire.InvalidQuoting(protocol.ParamFailoverFrom,
				"this region, "+c.Config().RegionID+", is not paired with "+Quoted(wire.Truncate(region)),
				"it does not name this region's partner")
		case !isPartner:
			return nil
		}
		c.namedPartner = pair
		if !isWrite {
			return nil
		}
		if err := c.checkWriteForPartner(v, pair); err != nil {
			return err
		}
		return c.checkAliasWriteForPartner(v, pair)
	})
}

// mayMeanPartner reports whether the pair's record is needed to resolve a reference.
func (c *Call) mayMeanPartner(name KeyRef) bool {
	if name.isARN() {
		return name.Kind == RefOtherRegion || name.Kind == refOtherAccount
	}
	return c.signedFor != "" && name.Kind != refInvalid
}

// IsARNOfPartner reports whether a reference is an ARN with the partner's region and account. pair may be nil.
func (r KeyRef) IsARNOfPartner(pair *storepb.Pair) bool {
	return pair.ServesPartnerName() && r.Kind == RefOtherRegion && r.Region == pair.Partner &&
		r.hasAccount(pair.PartnerAccount)
}

// hasAccount reports whether an ARN has the account, in full or as the AWS API writes it.
func (r KeyRef) hasAccount(account string) bool {
	return r.account == account || r.account == protocol.AWSAccount(account)
}

// resolveInPair converts a reference for which mayMeanPartner holds. If the reference means the partner, the result is
// an id or an alias, and partner is the pair's record. Otherwise partner is nil.
func (c *Call) resolveInPair(v *store.View, name KeyRef) (_ KeyRef, partner *storepb.Pair, _ error) {
	pair, err := pairWithName(v)
	if pair == nil {
		return name, nil, err
	}
	takesAnyAccount := c.Conventions.ReplicaARNs && c.Action.Kind != protocol.KindWrite
	switch {
	case !name.isARN() && c.signedFor == pair.Partner:
		return name, pair, nil
	case name.IsARNOfPartner(pair), name.Region == pair.Partner && takesAnyAccount:
		return c.asLocalARN(name), pair, nil
	case name.Kind == refOtherAccount && name.hasAccount(c.Config().Account):
		// A client that has converted an AWS ARN in one region of the pair knows only that region's whole account.
		return c.asLocalARN(name), nil, nil
	}
	return name, nil, nil
}

// asLocalARN returns an ARN of another region or account as if it were this region's.
func (c *Call) asLocalARN(arn KeyRef) KeyRef {
	return ParseKeyRef(c.ARN("", arn.resource), c.Config().RegionID, c.Config().Account)
}

// findPartnerKey is findKeyByRef for a caller that means the partner. It never returns a key that only this region has.
func (c *Call) findPartnerKey(
	v *store.View, pair *storepb.Pair, name KeyRef, param string, permission protocol.Permission,
) (k *store.Key, err error) {
	if c.Action.Kind == protocol.KindWrite {
		if err := c.checkWriteForPartner(v, pair); err != nil {
			return nil, err
		}
	}
	c.namedPartner = pair
	if name.Alias == protocol.FirstAlias {
		k, err = c.findPartnerDefaultKey(v, pair, param, permission.Action)
	} else {
		k, err = c.findKeyByRef(v, name, param, permission)
	}
	if err != nil {
		return nil, err
	}
	if !pair.Covers(k.Pairing) && !c.isSharedReplica(k, name, pair) {
		return nil, c.errNotPaired(param, pair)
	}
	return k, nil
}

// isSharedReplica reports whether a single replica serves a reference that means the partner, as it would if the regions
// were not paired. A write changes only this region's replica, so the partner must be lost.
func (c *Call) isSharedReplica(k *store.Key, name KeyRef, pair *storepb.Pair) bool {
	isWrite := c.Action.Kind == protocol.KindWrite
	acceptsARN := c.Conventions.ReplicaARNs && !isWrite
	if k.Replication == nil || name.isARN() && !acceptsARN || isWrite && !pair.HasTakenOver() {
		return false
	}
	return name.Kind == RefID || slices.Contains(k.Replication.Regions, pair.Partner)
}

// findPartnerDefaultKey finds the key that alias/default names in the partner. That alias does not follow.
func (c *Call) findPartnerDefaultKey(v *store.View, pair *storepb.Pair, param, action string) (*store.Key, error) {
	c.Record.Alias = protocol.FirstAlias
	if len(pair.PartnerDefaultKey) != len(crypto.KeyID{}) {
		return nil, c.errNotPaired(param, pair)
	}
	return c.findResolvedKey(v, crypto.KeyID(pair.PartnerDefaultKey), action, protocol.FirstAlias)
}

// errNotPaired rejects a reference that means the partner, and names no key that the partner shares with this region.
func (c *Call) errNotPaired(param string, pair *storepb.Pair) *wire.Error {
	e := c.ErrWrongRegion(param, pair.Partner)
	e.Message = "The request is meant for region " + pair.Partner + ", but " + param +
		" names no key that is paired with this region, " + c.Config().RegionID + "."
	return e
}

// authorizeWriteInPair is AuthorizeKeyRefWrite for a reference for which mayMeanPartner holds.
func (c *Call) authorizeWriteInPair(ctx context.Context, ref KeyRef, param, action string) error {
	return c.Config().Backend.ReadWith(ctx, c.ReadOptions, func(v *store.View) error {
		c.Denial = nil
		name, partner, err := c.resolveInPair(v, ref)
		if err != nil {
			return err
		}
		if name.Kind != RefID {
			return c.errUnresolvableRef(v, name, param, action)
		}
		c.Record.AddKey(name.ID)
		if err := c.AuthorizeKey(v, action, name.ID, ""); err != nil || partner == nil {
			return err
		}
		if err := c.checkWriteForPartner(v, partner); err != nil {
			return err
		}
		k, err := v.Key(name.ID)
		switch {
		case errors.Is(err, store.ErrKeyNotFound): // reported when the command is applied; it may undelete the key
			return nil
		case err == nil && !partner.Covers(k.Pairing) && !c.isSharedReplica(k, name, partner):
			return c.errNotPaired(param, partner)
		}
		return err
	})
}
