// Package clierr defines the exit codes of the meridian binary, and errors that carry one. A command returns such an
// error from [Fail] or [UsageError], and [ExitCode] finds the code even if the error has been wrapped since.
package clierr
