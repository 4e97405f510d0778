package actions

import (
	"errors"
	"time"

	"meridian/cluster/api/internal/wire"
	"meridian/cluster/protocol"
	"meridian/cluster/replicate"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/storepb"
)

// This file decides which writes a paired region accepts. Both regions have a paired user's access key, but each has
// its own nonces, so either could replay a write that it has received in the other.

// ParamScope limits a change of a key's state to this region's copy if its value is ScopeRegion.
const (
	ParamScope  = "Scope"
	ScopeRegion = "region"
)

func (c *Call) onlyDisables() bool { return c.Action.OnlyDisables != nil && c.Action.OnlyDisables(c) }

// checkWriteForPartner accepts a disable that reaches both regions. It accepts another write for the partner only
// after a takeover or a handover, and only if it is dated later. A write for the copy in a live partner is never this
// region's.
func (c *Call) checkWriteForPartner(v *store.View, pair *storepb.Pair) error {
	isForOneCopy := c.Params.Value(ParamScope) == ScopeRegion
	switch {
	case isForOneCopy && pair.State == storepb.Pair_ACTIVE:
		return errWriteForPartner(pair, "it changes only one copy of the key, and this is "+c.Config().RegionID,
			"Send the write to "+pair.Partner+".")
	case c.onlyDisables() && !isForOneCopy:
		return nil
	case !pair.KeepsPartnerName() && pair.Handover.IsRunning():
		return errHandover(new(replicate.HandoverError))
	case !pair.KeepsPartnerName():
		return c.errNotSurvivor(v, pair)
	}
	return c.checkDatedAfter(v, time.UnixMilli(pair.HomeSinceMs()), protocol.ReasonWriteForPartner)
}

// checkNotReplayed rejects a paired user's write that is dated before the region's last takeover or handover, whichever
// region it names. This region has become the home of the partner's objects, so the write would be applied again.
func (c *Call) checkNotReplayed(v *store.View) error {
	if c.Action.Kind != protocol.KindWrite || c.onlyDisables() {
		return nil
	}
	return c.checkDatedAfter(v, c.Identity.Takeover, protocol.ReasonDatedBeforeTakeover)
}

func (c *Call) checkDatedAfter(v *store.View, takeover time.Time, reason protocol.Reason) error {
	if c.Time.After(takeover) {
		return nil
	}
	pair, err := v.Pair()
	if err != nil {
		return err
	}
	e := wire.NewError(protocol.CodeInvalidParameter, "", "")
	event := "when " + c.Config().RegionID + " took over"
	if pair.GetTakenMs() > pair.GetTakeoverMs() { // an SDK dates its retry later
		e = wire.Unavailable("", time.Second)
		reason = protocol.ReasonHandover
		event = "the last date that " + pair.Partner + " may have accepted before the handover"
	}
	e.WithCause("", "the write may be a replay, because it is not dated after the takeover or the handover")
	e.Message = "The write may be a replay, because it is not dated after " + takeover.UTC().Format(wire.TimeLayout) +
		", " + event + "."
	e.Recommend = "Check the client's clock, and sign the request again."
	return e.With(protocol.ErrorDetails{Reason: reason})
}

// errNotSurvivor rejects a write for the partner, and says where it is accepted.
func (c *Call) errNotSurvivor(v *store.View, pair *storepb.Pair) error {
	home, err := c.findHome(v)
	if err != nil {
		return err
	}
	own := c.Config().RegionID
	signHere := "sign the write for " + own + ", and use that region's ARNs"
	takeOver := " If " + pair.Partner + " is lost: meridian region takeover --lost " + pair.Partner + ". See " +
		protocol.LostRegionPage
	var advice string
	switch home {
	case own:
		advice = "The object's home region is " + own + ": " + signHere + "."
	case pair.Partner:
		advice = "The object's home region is " + pair.Partner + ": send the write there." + takeOver
	default:
		advice = "Send the write to " + pair.Partner + ". For an object whose home region is " + own + ", " + signHere +
			"." + takeOver
	}
	e := errWriteForPartner(pair, "this is its partner "+own+", which has not taken over", advice)
	return e.With(protocol.ErrorDetails{Reason: protocol.ReasonWriteForPartner, HomeRegion: home})
}

// findHome returns the home region of the key, user or policy that a write changes. It returns "" if there is no such
// paired object, or if the caller may not change it and so must not learn that it exists.
func (c *Call) findHome(v *store.View) (home string, err error) {
	if len(c.Action.Permissions) == 0 {
		return "", nil
	}
	switch permission := c.Action.Permissions[0]; permission.Resource {
	case protocol.ResourceKey:
		id := c.KeyRefParam(ParamKeyID).ID
		if id == (crypto.KeyID{}) {
			return "", nil
		}
		k, err := v.Key(id)
		if errors.Is(err, store.ErrKeyNotFound) || err == nil && !k.Pairing.IsPaired() {
			return "", nil
		}
		if err != nil {
			return "", err
		}
		return c.homeIfAllowed(k.Replication.PrimaryRegion, c.AuthorizeKey(v, permission.Action, id, ""))
	case protocol.ResourceUser:
		u, err := v.User(c.UserName())
		if err != nil {
			return "", err
		}
		return c.homeIfAllowed(u.GetPairing().GetHome(), c.authorizeNonKey(v))
	case protocol.ResourcePolicy:
		p, err := v.NamedPolicy(c.Param(ParamPolicyName))
		if err != nil {
			return "", err
		}
		return c.homeIfAllowed(p.GetPairing().GetHome(), c.authorizeNonKey(v))
	}
	return "", nil
}

func (c *Call) homeIfAllowed(home string, authErr error) (string, error) {
	if c.Denial != nil {
		c.Denial = nil
		return "", nil
	}
	return home, authErr
}

func errWriteForPartner(pair *storepb.Pair, reason, advice string) *wire.Error {
	e := wire.NewError(protocol.CodeInvalidParameter, "", "")
	e.WithCause("", "the write is meant for the region's partner")
	e.Message = "The write is meant for region " + pair.Partner + ", but " + reason + "."
	e.Recommend = advice
	return e.With(protocol.ErrorDetails{Reason: protocol.ReasonWriteForPartner})
}

// CheckNamedObject keeps a write for the partner from changing a user, policy or alias that belongs to this region
// alone. The partner may have another one of that name.
func (c *Call) CheckNamedObject(name string, pairing *storepb.Pairing) error {
	if c.namedPartner == nil || c.namedPartner.Covers(pairing) {
		return nil
	}
	own := c.Config().RegionID
	return errWriteForPartner(c.namedPartner, name+" belongs to "+own+" alone", "To change it, sign for "+own+".")
}

// checkAliasWriteForPartner is CheckNamedObject for the alias that a write names, if any.
func (c *Call) checkAliasWriteForPartner(v *store.View, pair *storepb.Pair) error {
	alias := c.Params.Value("AliasName")
	if !IsAliasName(alias) || len(c.Action.Permissions) == 0 {
		return nil
	}
	if alias != protocol.FirstAlias {
		id, err := v.Alias(alias)
		if errors.Is(err, store.ErrAliasNotFound) {
			return nil
		}
		if err != nil {
			return err
		}
		k, err := v.Key(id)
		if err != nil || pair.Covers(k.Pairing) {
			return err
		}
	}
	if err := c.Authorize(v, c.Action.Permissions[0].Action, c.ARN("", alias)); err != nil {
		return err
	}
	return c.CheckNamedObject(alias, &storepb.Pairing{Local: true})
}
