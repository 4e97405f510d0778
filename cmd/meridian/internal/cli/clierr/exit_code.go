package clierr

import (
	"errors"
	"fmt"
)

// Exit codes, which are the same for every command.
const (
	ExitOK           = 0
	ExitFailed       = 1
	ExitUsage        = 2
	ExitNotFound     = 3
	ExitDenied       = 4
	ExitUnavailable  = 5 // no node responds, or the node is sealed or has no leader
	ExitVerification = 6
	ExitFailedRows   = 7
	ExitInterrupted  = 130 // the command is safe to resume
)

// exitError is an error with an exit code for the process.
type exitError struct {
	code int
	err  error
}

// Error returns "" if no error is wrapped, which means that the failure was already reported, as by a child process.
func (e *exitError) Error() string {
	if e.err == nil {
		return ""
	}
	return e.err.Error()
}

func (e *exitError) Unwrap() error { return e.err }

// IsDenied lets packages that know nothing of exit codes recognize missing or rejected credentials.
func (e *exitError) IsDenied() bool { return e.code == ExitDenied }

// Fail returns an error that makes the process exit with code. If err is nil, no message is printed.
func Fail(code int, err error) error { return &exitError{code, err} }

// UsageError returns an error for a mistake in the command line, with exit code ExitUsage.
func UsageError(format string, args ...any) error {
	return Fail(ExitUsage, fmt.Errorf(format, args...))
}

// HasExitCode reports whether err, or an error that it wraps, has an exit code.
func HasExitCode(err error) bool { return errors.As(err, new(*exitError)) }

// ExitCode returns the outermost exit code in err, or ExitFailed if it has none. That includes a nil err.
func ExitCode(err error) int {
	if exit, ok := errors.AsType[*exitError](err); ok {
		return exit.code
	}
	return ExitFailed
}

// Wrap prefixes err, which must not be nil, with a formatted message, such as what was already done, and keeps its exit
// code. The format must end with its own separator.
func Wrap(err error, format string, args ...any) error {
	return Fail(ExitCode(err), fmt.Errorf(format+"%w", append(args, err)...))
}
