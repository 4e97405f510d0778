package actions

import (
	"meridian/cluster/api/protocol"
	"meridian/cluster/api/wire"
	"meridian/crypto"
	"meridian/store"
)

// checkState judges the state of a key against the rule of the action.
func (c *Call) checkState(k *store.Key) error {
	if code := c.Action.States.refusal(c.stateOf(k)); code != "" {
		return c.errKeyState(code, k)
	}
	return nil
}

// stateOf is the state of a key by this node's clock.
func (c *Call) stateOf(k *store.Key) store.KeyState { return k.StateAt(c.service.cfg.Now()) }

// errKeyState refuses a key because of its state, and says since when it is in it and by whom.
func (c *Call) errKeyState(code string, k *store.Key) *wire.Error {
	since := ""
	state := c.stateOf(k)
	switch {
	case state != k.State:
		since = " since " + k.MaterialExpires.UTC().Format(wire.TimeLayout)
	case k.StateChangedBy != "":
		since = " since " + k.StateChanged.UTC().Format(wire.TimeLayout) + " by " + k.StateChangedBy
	}
	id := k.ID.String()
	err := wire.NewError(code, id, state.String()+since, c.Action.Name) // messages say of these what they have places for
	err.Details.KeyID = id
	switch code {
	case protocol.CodeRejectedPendingDeletion:
		if since != "" {
			err.Message = "Key " + id + " is waiting" + since + " to be deleted at " + k.DeleteAt.UTC().Format(wire.TimeLayout) + "."
		}
	case protocol.CodeRejectedDisabled:
		err.Message = "Key " + id + " is Disabled" + since + "."
		err.Recommend = "EnableKey makes it usable again: meridian key enable " + id
	}
	return err
}

// errUnsupportedOrigin rejects an action that a key of this origin does not support.
func (c *Call) errUnsupportedOrigin(id crypto.KeyID, origin string) *wire.Error {
	e := wire.NewError(protocol.CodeUnsupportedOrigin, id, origin, c.Action.Name)
	return e.With(protocol.ErrorDetails{KeyID: id.String(), KeyOrigin: origin})
}
