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

// subject is what a write is about, for the message of a refusal.
type subject struct {
	key      crypto.KeyID // zero: the result of a command about several names the one that refused
	alias    string       // with its prefix
	refusals refusals
}

// refusals are the errors for codes that only one action's commands come to, or that mean something else for them.
type refusals map[storepb.Code]error

// errOvertaken says that something has changed which a command was made from or allowed by: it is to be judged and made anew.
var errOvertaken = errors.New("api: a write was overtaken")

// propose carries a command of this request to the region and turns a refusal by the state into an *wire.Error. The nonce goes
// with it: a write is answered once in the region, however often it is sent.
func (c *Call) propose(ctx context.Context, command *storepb.Command, about subject) (*storepb.Result, error) {
	if c.grounds == nil && !c.Identity.Root {
		return nil, errors.New("api: a write was not judged")
	}
	command.Nonce = &storepb.Nonce{
		AccessKeyId:   c.Identity.AccessKeyID,
		Nonce:         c.Nonce,
		ExpiresUnixMs: c.Time.Add(auth.NonceWindow).UnixMilli(),
	}
	return c.proposeOwn(ctx, command, about)
}

// proposeOwn carries a command of the service's own, for this request: one before or after the command that the request
// asks for, which has the nonce.
func (c *Call) proposeOwn(ctx context.Context, command *storepb.Command, about subject) (*storepb.Result, error) {
	command.Version = store.CommandVersion
	command.Grounds = proto.CloneOf(c.grounds)
	command.Origin = &storepb.Origin{RequestId: c.RequestID, Principal: c.Identity.Principal}
	command.Id = cluster.NewCommandID()
	var result *storepb.Result
	err := c.inTurn(ctx, c.service.writes, c.Owner(), func() (err error) {
		if err := c.checkSpace(command); err != nil {
			return err
		}
		c.recordGrant(command)
		if c.service.cfg.Audit.Begin(c.Record, command) != nil { // the trail has logged why
			return ErrUnrecorded()
		}
		result, err = c.service.cfg.Backend.Propose(ctx, command)
		return err
	})
	if err != nil {
		return nil, err
	}
	c.Record.NamedBytes(result.AliasKeyId)
	if err := c.resultError(ctx, result, about); err != nil {
		return nil, err
	}
	c.Index = result.CommandIndex
	return result, nil
}

// lowDiskWriteRate is how many writes a user may make per second on a nearly full disk.
const lowDiskWriteRate = 2

// checkSpace keeps the last space of a disk for the writes that revoke access. It runs before the audit record, which
// takes space too. One user must not use that space up with such writes either.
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

// resultError turns what applying a command came to into an error of the API; nil if it had its effect.
func (c *Call) resultError(ctx context.Context, result *storepb.Result, about subject) error {
	if about.key == (crypto.KeyID{}) && len(result.KeyId) == len(about.key) {
		about.key = crypto.KeyID(result.KeyId)
	}
	if err, ok := about.refusals[result.Code]; ok {
		return err
	}
	switch result.Code {
	case storepb.Code_OK:
		return nil
	case storepb.Code_OVERTAKEN:
		c.grounds = nil
		return errOvertaken
	case storepb.Code_KEY_NOT_FOUND:
		return c.errKeyNotFound(about.key.String())
	case storepb.Code_ALIAS_NOT_FOUND:
		return c.errAliasNotFound(about.alias)
	case storepb.Code_ALIAS_EXISTS:
		return wire.NewError(protocol.CodeAliasAlreadyExists, about.alias, c.service.cfg.RegionID)
	case storepb.Code_KEY_STATE:
		return c.stateResult(ctx, result, about)
	case storepb.Code_LIMIT:
		return wire.NewError(protocol.CodeRejectedLimitExceeded, result.Limit, result.What)
	case storepb.Code_NONCE_USED:
		return wire.NewError(protocol.CodeSignatureNonceUsed, c.Nonce)
	case storepb.Code_DELETION_PROTECTION:
		e := wire.NewError(protocol.CodeRejectedDeletionProtection, about.key)
		return e.With(protocol.ErrorDetails{KeyID: about.key.String()})
	case storepb.Code_REGION_MISSING:
		return wire.Unavailable("the region is still being formed", time.Second)
	}
	return fmt.Errorf("api: command of %s came to %s %s", c.Action.Name, result.Code, result.What)
}

// stateResult refuses a write because of the state of the key, as it was when the command was applied. Since when the key
// is in that state, and by whom, is looked up for the message; it is left out if the key has moved on meanwhile.
func (c *Call) stateResult(ctx context.Context, result *storepb.Result, about subject) error {
	state := store.KeyState(result.State)
	code := c.Action.States.refusal(state)
	if code == "" {
		return fmt.Errorf("api: command of %s was refused for state %s, which the table allows", c.Action.Name, state)
	}
	k := &store.Key{ID: about.key, State: state}
	err := c.read(ctx, func(v *store.View) error {
		now, err := v.Key(about.key)
		if err == nil && c.stateOf(now) == state {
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

// apiError turns any error of an action into one of the API. What is not an *wire.Error and no known error of the region is a
// fault of ours: its text goes to the log, never to the caller.
func apiError(c *Call, err error) *wire.Error {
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

// ErrUnrecorded is the answer while the audit trail can't be written.
func ErrUnrecorded() *wire.Error {
	return wire.Unavailable("its disk does not take the audit trail", time.Second)
}

// ErrOutcomeUnknown is the answer to a write that may or may not have been done. It is never reported as failed.
func ErrOutcomeUnknown(requestID string) *wire.Error {
	e := wire.Internal(requestID)
	e.Message = "Whether this write was done is unknown; look before you repeat it. Request " + requestID + "."
	e.Recommend = "Ask for the state (DescribeKey, ListAliases) before you repeat the call."
	return e
}

func isContextError(err error) bool {
	return errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled)
}

// idBytes is a key or version id as commands hold it.
func idBytes[ID ~[16]byte](id ID) []byte { return id[:] }
