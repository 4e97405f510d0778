package actions

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"google.golang.org/protobuf/proto"

	"meridian/cluster/api/internal/auth"
	"meridian/cluster/api/internal/wire"
	"meridian/cluster/base/disk"
	"meridian/cluster/node"
	"meridian/cluster/protocol"
	"meridian/cluster/replicate"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/storepb"
)

// WriteSubject names the key or alias that a write affects, for the error message if the command is rejected.
type WriteSubject struct {
	Key    crypto.KeyID // zero if the command affects several keys; the result then names the key
	Alias  string       // includes the prefix alias/
	Errors ResultErrors
}

// ResultErrors maps the result codes that are specific to an action, or have a special meaning for it, to errors.
type ResultErrors map[storepb.Code]error

// ErrConflict means that the state from which a command was built, or under which it was authorized, has changed. If a
// handler returns it unwrapped, the call is authorized and handled again, until MaxWait has passed since the request
// arrived.
var ErrConflict = errors.New("api: a write conflicted with a concurrent change")

// Propose replicates the request's command, and converts a rejection by the state machine into an error, which may be
// ErrConflict. It writes the request's nonce, origin and preconditions into command. The nonce makes the region apply
// the write once even if the request is replayed. Propose fails if a user's call has not been authorized on a view yet.
func (c *Call) Propose(ctx context.Context, command *storepb.Command, subject WriteSubject) (*storepb.Result, error) {
	if c.preconditions == nil && c.Identity.IsUser() {
		return nil, errors.New("api: a write was not authorized before it was proposed")
	}
	for {
		command.Nonce = &storepb.Nonce{
			AccessKeyId:   c.Identity.AccessKeyID,
			Nonce:         c.Nonce,
			ExpiresUnixMs: c.Time.Add(auth.NonceWindow).UnixMilli(),
		}
		result, err := c.ProposeWithoutNonce(ctx, command, subject)
		if c.RenewNonce == nil || !errors.Is(err, &wire.Error{Code: protocol.CodeSignatureNonceUsed}) {
			return result, err
		}
		if failure := c.RenewNonce(); failure != nil {
			return nil, failure
		}
		command = proto.CloneOf(command) // the backend may still refer to the rejected one
	}
}

// ProposeWithoutNonce is like Propose for an additional command of the same request, before or after the one that
// carries the nonce. It does not require that the call was authorized. ErrConflict clears the preconditions, so a retry
// is unguarded unless the caller authorizes again.
func (c *Call) ProposeWithoutNonce(
	ctx context.Context, command *storepb.Command, subject WriteSubject,
) (*storepb.Result, error) {
	command.Version = store.CommandVersion
	command.Grounds = proto.CloneOf(c.preconditions)
	command.Origin = &storepb.Origin{RequestId: c.RequestID, Principal: c.Identity.ARN}
	command.Id = node.NewCommandID()
	var result *storepb.Result
	err := c.runQueued(ctx, c.service.writes, c.Owner(), func() (err error) {
		if err := c.checkSpace(command); err != nil {
			return err
		}
		c.recordGrant(command)
		switch err := c.Config().Audit.BeginCommand(c.Record, command); {
		case disk.IsFull(err):
			return errNoSpaceToRevoke("this node")
		case err != nil: // the recorder has logged the cause
			return ErrAuditUnavailable()
		}
		result, err = c.Config().Backend.Propose(ctx, command)
		return err
	})
	if err != nil {
		return nil, err
	}
	c.Record.AddKeyBytes(result.AliasKeyId)
	if err := c.resultError(ctx, result, subject); err != nil {
		return nil, err
	}
	c.Index = result.CommandIndex
	c.lastResult = result
	c.forPartner = append(c.forPartner, result.ForPartner...)
	// A cancelled deletion is stored as a revocation if it leaves the key disabled, but the key was unusable before.
	c.revokes = c.revokes || result.Revokes && c.Action.Name != protocol.ActionKeepKeyDisabled
	return result, nil
}

// DropPreconditions lets later calls of ProposeWithoutNonce succeed even if the caller's permissions have changed. It
// is for a command that completes a write which has already been applied.
func (c *Call) DropPreconditions() { c.preconditions = nil }

// lowDiskWriteRate is how many writes a user may make per second on a nearly full disk.
const lowDiskWriteRate = 2

// checkSpace reserves the last free disk space for writes that revoke access. On a nearly full disk it also rate-limits
// a user's writes, so that one user cannot use the space up. The root user and a request's later commands are not
// rate-limited. It runs before the audit record is written, which takes space too.
func (c *Call) checkSpace(command *storepb.Command) error {
	low, err := c.Config().Backend.CheckSpace(command)
	if err != nil || !low || !c.Identity.IsUser() || c.Record.HasCommand() {
		return err
	}
	if throttled := c.checkLimit(c.Identity, "write (while the disk is nearly full)", lowDiskWriteRate); throttled != nil {
		return throttled
	}
	return nil
}

// resultError converts a command's result to an error, or to nil if the command succeeded. subject.Errors takes
// precedence. When it returns ErrConflict for an overtaken command, it also clears the call's preconditions.
func (c *Call) resultError(ctx context.Context, result *storepb.Result, subject WriteSubject) error {
	if subject.Key == (crypto.KeyID{}) && len(result.KeyId) == len(subject.Key) {
		subject.Key = crypto.KeyID(result.KeyId)
	}
	if err, ok := subject.Errors[result.Code]; ok {
		return err
	}
	switch result.Code {
	case storepb.Code_OK:
		return nil
	case storepb.Code_OVERTAKEN:
		c.preconditions = nil
		return ErrConflict
	case storepb.Code_KEY_NOT_FOUND:
		return c.ErrKeyNotFound(subject.Key.String())
	case storepb.Code_ALIAS_NOT_FOUND:
		return c.errAliasNotFound(subject.Alias)
	case storepb.Code_ALIAS_EXISTS:
		return wire.NewError(protocol.CodeAliasAlreadyExists, subject.Alias, c.Config().RegionID)
	case storepb.Code_KEY_STATE:
		return c.keyStateResultError(ctx, result, subject)
	case storepb.Code_LIMIT:
		return wire.NewError(protocol.CodeRejectedLimitExceeded, result.Limit, result.What)
	case storepb.Code_NONCE_USED:
		return wire.NewError(protocol.CodeSignatureNonceUsed, c.Nonce)
	case storepb.Code_DELETION_PROTECTION:
		return ErrDeletionProtection(subject.Key)
	case storepb.Code_REJECTED:
		return c.rejectedResultError(ctx, result, subject)
	case storepb.Code_REGION_MISSING:
		return wire.Unavailable("the region is still being initialized", time.Second)
	}
	return fmt.Errorf("api: command for %s returned %s %s", c.Action.Name, result.Code, result.What)
}

// ErrDeletionProtection rejects the deletion of a protected key, or of its material.
func ErrDeletionProtection(id crypto.KeyID) error {
	return wire.NewError(protocol.CodeRejectedDeletionProtection, id).With(protocol.ErrorDetails{KeyID: id.String()})
}

// Proposer returns the function with which an operation on several regions proposes its commands for this call. The first
// command carries the request's nonce. The later ones complete what it has begun, so they have no preconditions.
func (c *Call) Proposer(subject WriteSubject) replicate.ProposeFunc {
	return func(ctx context.Context, command *storepb.Command) (*storepb.Result, error) {
		if !c.hasProposed {
			result, err := c.Propose(ctx, command, subject)
			c.hasProposed = err == nil
			return result, err
		}
		c.DropPreconditions()
		return c.ProposeWithoutNonce(ctx, command, subject)
	}
}

// keyStateResultError builds the error for a write that was rejected because of the key's state. It reads the key to
// report when and by whom the state was set, and omits that if the state has changed again.
func (c *Call) keyStateResultError(ctx context.Context, result *storepb.Result, subject WriteSubject) error {
	state := store.KeyState(result.State)
	code := c.Action.States.ErrorCode(state.String())
	if code == "" {
		return fmt.Errorf("api: command for %s was rejected in state %s, which the action table allows", c.Action.Name, state)
	}
	k := &store.Key{ID: subject.Key, State: state}
	err := c.Read(ctx, func(v *store.View) error {
		now, err := v.Key(subject.Key)
		if err == nil && c.KeyState(now) == state {
			k = now
		}
		return err
	})
	if err != nil && !errors.Is(err, store.ErrKeyNotFound) {
		c.Config().Logger.Warn("cannot read the key of a rejected write", slog.String("event", "api.refused_key"),
			slog.String("request_id", c.RequestID), slog.String("error", err.Error()))
	}
	return c.errKeyState(code, k)
}

// IDBytes converts a key ID or version ID to the form used in commands.
func IDBytes[ID ~[16]byte](id ID) []byte { return id[:] }
