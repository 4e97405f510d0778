package actions

import (
	"errors"
	"fmt"
	"log/slog"
	"runtime"
	"strings"

	"meridian/cluster/api/protocol"
	"meridian/cluster/api/wire"
)

// Failure turns any error into an answer. Faults of ours are logged with the request id and answered
// without their cause.
func (c *Call) Failure(err error) *wire.Error {
	e := apiError(c, err)
	if e.Code == protocol.CodeInternalFailure {
		c.service.cfg.Logger.Error("request failed", slog.String("event", "api.failure"), slog.String("request_id", c.RequestID),
			slog.String("action", c.actionName()), slog.String("error", err.Error()))
	}
	return e
}

// Recovered is for the deferred function that has recovered p. It logs where that was: functions and lines, but no arguments, which
// hold what was in the request. What the panic said is kept only if it came from the runtime, which quotes no data but indexes and types.
func (c *Call) Recovered(p any) *wire.Error {
	text := fmt.Sprintf("%T", p)
	var fault runtime.Error
	if err, ok := p.(error); ok && errors.As(err, &fault) {
		text = fault.Error()
	}
	c.service.cfg.Logger.Error("handler panicked", slog.String("event", "api.panic"), slog.String("request_id", c.RequestID),
		slog.String("action", c.actionName()), slog.String("panic", text), slog.String("at", panicFrames()))
	c.service.cfg.Panicked()
	return wire.Internal(c.RequestID)
}

// panicFrames lists the frames of the panic under way, innermost first.
func panicFrames() string {
	const depth, ofRecovery = 16, 4 // runtime.Callers, this, Recovered and the deferred function
	var pcs [depth]uintptr
	frames := runtime.CallersFrames(pcs[:runtime.Callers(ofRecovery, pcs[:])])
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
