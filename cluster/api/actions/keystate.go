package actions

import (
	"time"

	"meridian/cluster/api/internal/wire"
	"meridian/cluster/protocol"
	"meridian/store"
)

// CheckKeyState rejects a key whose state the action does not allow.
func (c *Call) CheckKeyState(k *store.Key) error {
	if code := c.Action.States.ErrorCode(c.KeyState(k).String()); code != "" {
		return c.errKeyState(code, k)
	}
	return nil
}

// checkAliasIsCurrent returns HTTP 503 if an alias names a key of the partner whose state the action does not allow,
// while the partner's changes are still arriving. Revocations go ahead of those, so the alias may have moved already.
func (c *Call) checkAliasIsCurrent(v *store.View, k *store.Key, alias string) error {
	if alias == "" || c.Action.States.ErrorCode(k.State.String()) == "" {
		return nil
	}
	p, err := v.Pair()
	if err != nil || !p.GetCatchingUp() || k.Replication.GetPrimaryRegion() != p.Partner {
		return err
	}
	return wire.Unavailable("the alias's key is out of use, but the partner's changes are still arriving", time.Second)
}

// KeyState returns a key's state at this node's current time, which accounts for expired key material.
func (c *Call) KeyState(k *store.Key) store.KeyState {
	if c.batch != nil {
		return k.StateAt(c.batch.now)
	}
	return k.StateAt(c.Config().Now())
}

// errKeyState rejects a key because of its state. The message says when the key entered the state and who caused that,
// as far as k records them.
func (c *Call) errKeyState(code string, k *store.Key) *wire.Error {
	since := ""
	state := c.KeyState(k)
	switch {
	case state != k.State:
		since = " since " + k.MaterialExpires.UTC().Format(wire.TimeLayout)
	case k.StateChangedBy != "":
		since = " since " + k.StateChanged.UTC().Format(wire.TimeLayout) + " by " + k.StateChangedBy
	}
	id := k.ID.String()
	// Each code's message uses only as many of these arguments as it has placeholders.
	err := wire.NewError(code, id, state.String()+since, c.Action.Name)
	err.Details.KeyID = id
	switch code {
	case protocol.CodeRejectedPendingDeletion:
		if c.needsKeyMaterial() {
			err.DeletedKey = k
		}
		if since != "" {
			err.Message = "Key " + id + " has been pending deletion" + since + " and will be deleted at " +
				k.DeleteAt.UTC().Format(wire.TimeLayout) + "."
		}
	case protocol.CodeRejectedDisabled:
		err.Message = "Key " + id + " is Disabled" + since + "."
		err.Recommend = "Call EnableKey to use the key again: meridian key enable " + id
	}
	return err
}
