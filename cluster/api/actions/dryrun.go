package actions

import (
	"strings"

	"meridian/cluster/api/internal/wire"
	"meridian/cluster/protocol"
)

// paramDryRun asks to run all checks of an action without performing it.
const paramDryRun = "DryRun"

// IsDryRun reports whether the request is a dry run. It is false for actions that do not support dry runs.
func (c *Call) IsDryRun() bool { return wantsDryRun(c.Action, c.Params) }

// SkipsCryptography reports whether the request is a dry run that does not check its ciphertext, signature or MAC.
func (c *Call) SkipsCryptography() bool { return c.IsDryRun() && !c.Conventions.DryRunsVerify }

func wantsDryRun(a *Action, p wire.Params) bool { return a.DryRun && p.Value(paramDryRun) == "true" }

// AsDryRunError turns a parameter error into ValidationError if the request is a dry run. All other errors keep their
// codes. err must not be nil.
func AsDryRunError(a *Action, p wire.Params, err *wire.Error) *wire.Error {
	if !wantsDryRun(a, p) {
		return err
	}
	switch err.Code {
	case protocol.CodeMissingParameter, protocol.CodeInvalidParameter, protocol.CodeInvalidParameterWrongRegion:
		e := wire.NewError(protocol.CodeValidationError, strings.TrimSuffix(err.Message, ".")).With(err.Details)
		e.Cause = err.Cause
		return e
	}
	return err
}

// ErrDryRun is the response to a dry run that would have succeeded.
func ErrDryRun() error { return wire.NewError(protocol.CodeDryRunOperationError) }
