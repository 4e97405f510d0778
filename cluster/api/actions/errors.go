package actions

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime"
	"strings"
	"time"

	"meridian/cluster/api/internal/wire"
	"meridian/cluster/node"
	"meridian/cluster/node/nodeerr"
	"meridian/cluster/protocol"
	"meridian/cluster/replicate"
	"meridian/crypto"
	"meridian/store"
)

// Failure converts any error to an API error. An internal error is logged with the request ID, and its cause is not
// sent to the caller.
func (c *Call) Failure(err error) *wire.Error {
	e := ToAPIError(c, err)
	c.LacksLease = errors.As(err, new(nodeerr.NoLeaseError))
	if e.Code == protocol.CodeInternalFailure {
		c.Config().Logger.Error(
			"request failed", slog.String("event", "api.failure"), slog.String("request_id", c.RequestID),
			slog.String("action", c.actionName()), slog.String("error", err.Error()),
		)
	}
	return e
}

// Recovered logs the recovered panic value p and returns InternalFailure. It must be called directly by the deferred
// function. The log has functions and line numbers but no arguments, which may hold request data. The panic's message
// is logged only for a runtime error, which quotes nothing but indexes and types.
func (c *Call) Recovered(p any) *wire.Error {
	text := fmt.Sprintf("%T", p)
	var problem runtime.Error
	if err, ok := p.(error); ok && errors.As(err, &problem) {
		text = problem.Error()
	}
	c.Config().Logger.Error(
		"handler panicked", slog.String("event", "api.panic"), slog.String("request_id", c.RequestID),
		slog.String("action", c.actionName()), slog.String("panic", text), slog.String("at", panicFrames()),
	)
	c.Config().Panicked()
	return wire.Internal(c.RequestID)
}

// panicFrames lists the stack frames of the current panic, innermost first.
func panicFrames() string {
	const depth = 16
	const skip = 4 // runtime.Callers, this function, Recovered and the deferred function
	var pcs [depth]uintptr
	frames := runtime.CallersFrames(pcs[:runtime.Callers(skip, pcs[:])])
	var b strings.Builder
	for {
		frame, more := frames.Next()
		fmt.Fprintf(&b, "%s:%d ", frame.Function, frame.Line)
		if !more {
			return strings.TrimSpace(b.String())
		}
	}
}

func (c *Call) actionName() string {
	if c.Action == nil {
		return "unknown"
	}
	return c.Action.Name
}

// ToAPIError converts any error of an action to an API error. A *wire.Error is returned itself, not as a copy. An
// unknown error becomes InternalFailure, and its text is neither logged nor sent to the caller. If a write's outcome is
// unknown, which includes a context error, ToAPIError also marks that in the audit record.
func ToAPIError(c *Call, err error) *wire.Error {
	if known, ok := errors.AsType[*wire.Error](err); ok {
		return known
	}
	var full *node.DiskFullError
	var unavailable *nodeerr.UnavailableError
	var level *node.LevelError
	var rejected *replicate.RejectedError
	var paused *replicate.HandoverError
	switch {
	case errors.As(err, &paused):
		return errHandover(paused)
	case errors.As(err, &rejected):
		e := wire.NewError(protocol.CodeRejectedReplication, err.Error())
		return e.With(protocol.ErrorDetails{Reason: rejected.Reason, HomeRegion: rejected.HomeRegion})
	case errors.As(err, new(*replicate.IncompleteError)):
		return wire.NewError(protocol.CodeRejectedReplicationPending, err.Error())
	case errors.Is(err, node.ErrOutcomeUnknown),
		c.Action != nil && c.Action.Kind == protocol.KindWrite && isContextError(err):
		c.Record.OutcomeUnknown = true
		return ErrOutcomeUnknown(c.RequestID)
	case c.service.isCorruptEverywhere(err):
		return errCorrupt(c.Config().RegionID)
	case errors.As(err, &unavailable):
		return wire.Unavailable(unavailable.Reason, time.Second)
	case errors.Is(err, node.ErrUnavailable):
		return wire.Unavailable("it has no contact with a leader of the region", time.Second)
	case errors.As(err, &level):
		e := wire.NewError(
			protocol.CodeUnsupportedOperation, c.Action.Name, strings.TrimPrefix(level.Error(), "cluster: "),
		)
		return e.With(protocol.ErrorDetails{Reason: protocol.ReasonFeatureLevelTooLow})
	case errors.Is(err, crypto.ErrNotApproved), errors.Is(err, crypto.ErrNotInBuild):
		return wire.NewError(protocol.CodeUnsupportedOperation, c.actionName(), err.Error())
	case errors.Is(err, node.ErrBehind):
		return wire.Unavailable("it has not yet applied the log index in "+HeaderMinIndex, time.Second)
	case errors.Is(err, node.ErrSealed):
		return wire.Unavailable("it is sealed", 5*time.Second).With(
			protocol.ErrorDetails{Reason: protocol.ReasonSealed},
		)
	case errors.As(err, &full) && errors.Is(err, nodeerr.ErrNoSpaceToRevoke):
		return errNoSpaceToRevoke("node " + full.Node)
	case errors.As(err, &full) && full.Leader == "":
		return wire.Unavailable(
			"the disk of node "+full.Node+" is nearly full, so this node rejects writes", 5*time.Second,
		)
	case errors.As(err, &full) && full.Node != "" && full.Node != full.Leader:
		return wire.Unavailable(
			"the disks of several nodes, including node "+full.Node+
				", are nearly full and no quorum has enough free space, so writes are rejected",
			5*time.Second,
		)
	case errors.As(err, &full):
		return wire.Unavailable(
			"the disk of node "+full.Leader+", the region's leader, is nearly full, so writes are rejected",
			5*time.Second,
		)
	case errors.Is(err, node.ErrDiskFull):
		return wire.Unavailable("a disk in the region is nearly full, so writes are rejected", 5*time.Second)
	case errors.Is(err, node.ErrThrottled):
		return wire.Throttled("too many writes are queued", time.Second)
	case isContextError(err):
		return wire.Unavailable("the request timed out", time.Second)
	case errors.Is(err, node.ErrStopped), errors.Is(err, store.ErrClosed):
		return wire.Unavailable("it is shutting down", time.Second)
	}
	return wire.Internal(c.RequestID)
}

// errHandover has the status 503, which AWS's SDKs retry. The server holds the response, because they hardly pause.
func errHandover(paused *replicate.HandoverError) *wire.Error {
	e := wire.Unavailable("", time.Second)
	e.Message = "A handover between the paired regions has paused this change. Disables and cryptographic calls still work."
	e.Recommend = "Retry after the time given in Retry-After. meridian status shows the handover."
	return e.With(protocol.ErrorDetails{Reason: protocol.ReasonHandover, HomeRegion: paused.HomeRegion})
}

// errPredatesHandover rejects a change on a connection that still leads to the former home. It has no HomeRegion,
// because the change may concern a local object.
func errPredatesHandover(newHome string) *wire.Error {
	e := errHandover(new(replicate.HandoverError))
	e.Message = "This connection is older than the handover to " + newHome + ", so the change was not made."
	e.Recommend = "Retry on a new connection."
	return e
}

// errNoSpaceToRevoke is the response to a write once a full disk accepts none at all.
func errNoSpaceToRevoke(node string) *wire.Error {
	return wire.Unavailable(
		"the disk of "+node+" is full, and the space for revocations is used up, so this change was not made; "+
			"free up space there",
		5*time.Second,
	)
}

// ErrAuditUnavailable is the response while the audit log cannot be written.
func ErrAuditUnavailable() *wire.Error {
	return wire.Unavailable("it cannot write the audit log to disk", time.Second)
}

// ErrOutcomeUnknown is the response to a write that may or may not have been applied. Such a write is never reported as
// failed.
func ErrOutcomeUnknown(requestID string) *wire.Error {
	e := wire.Internal(requestID)
	e.Message = "The outcome of this write is unknown; check whether it was applied before you retry. Request " + requestID + "."
	e.Recommend = "Check the current state (DescribeKey, ListAliases) before you retry the call."
	return e
}

func isContextError(err error) bool {
	return errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled)
}
