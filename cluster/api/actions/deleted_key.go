package actions

import (
	"errors"

	"meridian/cluster/api/internal/wire"
	"meridian/cluster/protocol"
	"meridian/crypto"
	"meridian/store"
)

// This file finds the cryptographic calls that fail only because their key is pending deletion or deleted, so that the
// node can warn before the key is purged. The lookup of a key marks its error, and only an error that is sent is
// counted, because a call may be repeated on a newer view. A successful call runs none of this.

// DeletedKeyCalls counts rejected calls, items or rows for one key.
type DeletedKeyCalls struct {
	Key   *store.Key // pending deletion or deleted
	Count int
}

// NoteRejection counts the final error of a call or an item in c.DeletedKeys, if the deletion of a key has caused it.
func (c *Call) NoteRejection(e *wire.Error) {
	if e.DeletedKey == nil {
		return
	}
	if c.DeletedKeys == nil {
		c.DeletedKeys = map[crypto.KeyID]DeletedKeyCalls{}
	}
	id := e.DeletedKey.ID
	c.DeletedKeys[id] = DeletedKeyCalls{Key: e.DeletedKey, Count: c.DeletedKeys[id].Count + 1}
}

// NoteRejectedRow is NoteRejection for a row. Rows share their key's errors, but policies may treat their encryption
// contexts differently.
func (c *Call) NoteRejectedRow(v *store.View, id crypto.KeyID, context crypto.Context, rejection *wire.Error) error {
	c.Crypto.Context.Context = context
	err := c.MarkDeletedKey(v, id, c.Action.Permissions[0].Action, rejection)
	if e, ok := errors.AsType[*wire.Error](err); ok {
		c.NoteRejection(e)
		return nil
	}
	_, err = c.ItemError(err)
	return err
}

// needsKeyMaterial reports whether the call is a cryptographic one, and not a dry run.
func (c *Call) needsKeyMaterial() bool { return c.Action.Kind == protocol.KindCrypto && !c.IsDryRun() }

// MarkDeletedKey returns the error of a key's lookup. It marks a copy of the error if the key is deleted, and the
// caller would have the permission if it were not. The error's code cannot tell that, because authorization ignores the
// tags and the policy of a deleted key.
func (c *Call) MarkDeletedKey(v *store.View, id crypto.KeyID, action string, failure error) error {
	e, ok := errors.AsType[*wire.Error](failure)
	if !ok || !c.needsKeyMaterial() {
		return failure
	}
	switch e.Code {
	case protocol.CodeForbiddenKeyNotFound, protocol.CodeForbiddenNoPermission, protocol.CodeInvalidParameterWrongRegion:
	default:
		return failure
	}
	k, err := v.DeletedKey(id)
	if err != nil {
		return err
	}
	if k == nil {
		return failure
	}
	attributes, err := v.DeletedKeyAttributes(k)
	if err == nil {
		err = c.RefreshCaller(v)
	}
	if err != nil {
		return err
	}
	marked := *e
	marked.DeletedKey = nil
	if c.LoadedPoliciesAllow(action, c.KeyARN(id), attributes) {
		marked.DeletedKey = k
		c.Record.AddKey(id) // so that a search for the key finds the caller
	}
	return &marked
}
