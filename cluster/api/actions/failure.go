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

// Failure converts any error to an API error. An internal error is logged with the request ID, and its cause is not
// sent to the caller.
func (c *Call) Failure(err error) *wire.Error {
	e := toAPIError(c, err)
	if e.Code == protocol.CodeInternalFailure {
		c.service.cfg.Logger.Error("request failed", slog.String("event", "api.failure"), slog.String("request_id", c.RequestID),
			slog.String("action", c.actionName()), slog.String("error", err.Error()))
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
	c.service.cfg.Logger.Error("handler panicked", slog.String("event", "api.panic"), slog.String("request_id", c.RequestID),
		slog.String("action", c.actionName()), slog.String("panic", text), slog.String("at", panicFrames()))
	c.service.cfg.Panicked()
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
