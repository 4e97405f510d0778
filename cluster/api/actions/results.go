package actions

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"meridian/cluster"
	"meridian/cluster/api/auth"
	"meridian/cluster/api/protocol"
	"meridian/cluster/api/wire"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/storepb"
)

// writeSubject names what a write affects, for the error message if the command is rejected.
type writeSubject struct {
	key    crypto.KeyID // zero if the command affects several keys; the result then names the key
	alias  string       // includes the prefix alias/
	errors resultErrors
}

// resultErrors maps the result codes that are specific to an action, or have a special meaning for it, to errors.
type resultErrors map[storepb.Code]error

// errConflict means that the state from which a command was built, or under which it was authorized, has changed. If a
// handler returns it, the call is authorized and handled again.
var errConflict = errors.New("api: a write was overtaken")

// propose replicates the request's command, and converts a rejection by the state machine into an error. The command
// carries the request's nonce, so the region applies the write once even if the request is replayed.
func (c *Call) propose(ctx context.Context, command *storepb.Command, subject writeSubject) (*storepb.Result, error) {
	if c.preconditions == nil && !c.Identity.Root {
		return nil, errors.New("api: a write was not judged")
	}
	command.Nonce = &storepb.Nonce{
		AccessKeyId:   c.Identity.AccessKeyID,
		Nonce:         c.Nonce,
		ExpiresUnixMs: c.Time.Add(auth.NonceWindow).UnixMilli(),
	}
	return c.proposeWithoutNonce(ctx, command, subject)
}

// proposeWithoutNonce is like Propose for an additional command of the same request, before or after the one that
// carries the nonce.
func (c *Call) proposeWithoutNonce(ctx context.Context, command *storepb.Command, subject writeSubject) (*storepb.Result, error) {
	command.Version = store.CommandVersion
	command.Grounds = proto.CloneOf(c.preconditions)
	command.Origin = &storepb.Origin{RequestId: c.RequestID, Principal: c.Identity.Principal}
	command.Id = cluster.NewCommandID()
	var result *storepb.Result
	err := c.runQueued(ctx, c.service.writes, c.Owner(), func() (err error) {
		if err := c.checkSpace(command); err != nil {
			return err
		}
		c.recordGrant(command)
		if c.service.cfg.Audit.Begin(c.Record, command) != nil { // the recorder has logged the cause
			return ErrAuditUnavailable()
		}
		result, err = c.service.cfg.Backend.Propose(ctx, command)
		return err
	})
	if err != nil {
		return nil, err
	}
	c.Record.NamedBytes(result.AliasKeyId)
	if err := c.resultError(ctx, result, subject); err != nil {
		return nil, err
	}
	c.Index = result.CommandIndex
	return result, nil
}

// lowDiskWriteRate is how many writes a user may make per second on a nearly full disk.
const lowDiskWriteRate = 2

// checkSpace reserves the last free disk space for writes that revoke access, and rate-limits those so that one user
// cannot use the space up. It runs before the audit record is written, which takes space too.
func (c *Call) checkSpace(command *storepb.Command) error {
	low, err := c.service.cfg.Backend.CheckSpace(command)
	if err != nil || !low || c.Identity.Root || c.Record.Begun() {
		return err
	}
	if throttled := c.checkLimit("write (while the disk is nearly full)", lowDiskWriteRate); throttled != nil {
		return throttled
	}
	return nil
}

// resultError converts a command's result to an error, or to nil if the command succeeded.
func (c *Call) resultError(ctx context.Context, result *storepb.Result, subject writeSubject) error {
	if subject.key == (crypto.KeyID{}) && len(result.KeyId) == len(subject.key) {
		subject.key = crypto.KeyID(result.KeyId)
	}
	if err, ok := subject.errors[result.Code]; ok {
		return err
	}
	switch result.Code {
	case storepb.Code_OK:
		return nil
	case storepb.Code_OVERTAKEN:
		c.preconditions = nil
		return errConflict
	case storepb.Code_KEY_NOT_FOUND:
		return c.errKeyNotFound(subject.key.String())
	case storepb.Code_ALIAS_NOT_FOUND:
		return c.errAliasNotFound(subject.alias)
	case storepb.Code_ALIAS_EXISTS:
		return wire.NewError(protocol.CodeAliasAlreadyExists, subject.alias, c.service.cfg.RegionID)
	case storepb.Code_KEY_STATE:
		return c.keyStateResultError(ctx, result, subject)
	case storepb.Code_LIMIT:
		return wire.NewError(protocol.CodeRejectedLimitExceeded, result.Limit, result.What)
	case storepb.Code_NONCE_USED:
		return wire.NewError(protocol.CodeSignatureNonceUsed, c.Nonce)
	case storepb.Code_DELETION_PROTECTION:
		e := wire.NewError(protocol.CodeRejectedDeletionProtection, subject.key)
		return e.With(protocol.ErrorDetails{KeyID: subject.key.String()})
	case storepb.Code_REGION_MISSING:
		return wire.Unavailable("the region is still being formed", time.Second)
	}
	return fmt.Errorf("api: command of %s came to %s %s", c.Action.Name, result.Code, result.What)
}

// keyStateResultError builds the error for a write that was rejected because of the key's state. It reads the key to
// report when and by whom the state was set, and omits that if the state has changed again.
func (c *Call) keyStateResultError(ctx context.Context, result *storepb.Result, subject writeSubject) error {
	state := store.KeyState(result.State)
	code := c.Action.States.errorCode(state)
	if code == "" {
		return fmt.Errorf("api: command of %s was refused for state %s, which the table allows", c.Action.Name, state)
	}
	k := &store.Key{ID: subject.key, State: state}
	err := c.read(ctx, func(v *store.View) error {
		now, err := v.Key(subject.key)
		if err == nil && c.keyState(now) == state {
			k = now
		}
		return err
	})
	if err != nil && !errors.Is(err, store.ErrKeyNotFound) {
		c.service.cfg.Logger.Warn("refused key not read", slog.String("event", "api.refused_key"),
			slog.String("request_id", c.RequestID), slog.String("error", err.Error()))
	}
	return c.errKeyState(code, k)
}

// toAPIError converts any error of an action to an API error. An unknown error becomes InternalFailure, and its text is
// never sent to the caller.
func toAPIError(c *Call, err error) *wire.Error {
	if known, ok := errors.AsType[*wire.Error](err); ok {
		return known
	}
	var full *cluster.DiskFullError
	var level *cluster.LevelError
	switch {
	case errors.Is(err, cluster.ErrOutcomeUnknown), c.Action != nil && c.Action.Kind == protocol.KindWrite && isContextError(err):
		c.Record.Unknown = true
		return ErrOutcomeUnknown(c.RequestID)
	case errors.Is(err, cluster.ErrUnavailable):
		return wire.Unavailable("it has no contact with a leader of the region", time.Second)
	case errors.As(err, &level):
		e := wire.NewError(protocol.CodeUnsupportedOperation, c.Action.Name, strings.TrimPrefix(level.Error(), "cluster: "))
		return e.With(protocol.ErrorDetails{Reason: protocol.ReasonFeatureLevelTooLow})
	case errors.Is(err, cluster.ErrBehind):
		return wire.Unavailable("its state has not reached the index of "+HeaderMinIndex, time.Second)
	case errors.Is(err, cluster.ErrSealed):
		return wire.Unavailable("it is sealed", 5*time.Second).With(protocol.ErrorDetails{Reason: protocol.ReasonSealed})
	case errors.As(err, &full) && full.Leader == "":
		return wire.Unavailable("the disk of node "+full.Node+" is nearly full, so this node takes no writes", 5*time.Second)
	case errors.As(err, &full) && full.Node != "" && full.Node != full.Leader:
		return wire.Unavailable("so many disks are nearly full, that of node "+full.Node+" among them, that no majority of the region has room, so no writes are taken", 5*time.Second)
	case errors.As(err, &full):
		return wire.Unavailable("the disk of node "+full.Leader+", which leads the region, is nearly full, so no writes are taken", 5*time.Second)
	case errors.Is(err, cluster.ErrDiskFull):
		return wire.Unavailable("a disk of the region is nearly full, so no writes are taken", 5*time.Second)
	case errors.Is(err, cluster.ErrThrottled):
		return wire.Throttled("too many writes wait", time.Second)
	case isContextError(err):
		return wire.Unavailable("the request took too long", time.Second)
	case errors.Is(err, cluster.ErrStopped), errors.Is(err, store.ErrClosed):
		return wire.Unavailable("it is shutting down", time.Second)
	}
	return wire.Internal(c.RequestID)
}

// ErrAuditUnavailable is the response while the audit log cannot be written.
func ErrAuditUnavailable() *wire.Error {
	return wire.Unavailable("its disk does not take the audit trail", time.Second)
}

// ErrOutcomeUnknown is the response to a write that may or may not have been applied. Such a write is never reported as
// failed.
func ErrOutcomeUnknown(requestID string) *wire.Error {
	e := wire.Internal(requestID)
	e.Message = "Whether this write was done is unknown; look before you repeat it. Request " + requestID + "."
	e.Recommend = "Ask for the state (DescribeKey, ListAliases) before you repeat the call."
	return e
}

func isContextError(err error) bool {
	return errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled)
}

// idBytes converts a key ID or version ID to the form used in commands.
func idBytes[ID ~[16]byte](id ID) []byte { return id[:] }
