package cli

import (
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"
)

// Exit codes, which are the same for every command.
const (
	ExitDone         = 0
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

// Fail returns an error that makes the process exit with code. If err is nil, no message is printed.
func Fail(code int, err error) error { return &exitError{code, err} }

// UsageError returns an error for a mistake in the command line, with exit code ExitUsage.
func UsageError(format string, args ...any) error {
	return Fail(ExitUsage, fmt.Errorf(format, args...))
}

// ReportError prints err on w as one line, unless its message is empty, and returns the exit code for the process.
func ReportError(w io.Writer, err error) int {
	if err == nil {
		return ExitDone
	}
	if text := err.Error(); text != "" {
		fmt.Fprintln(w, "meridian: "+Printable(strings.ReplaceAll(text, "\n", "; ")))
	}
	return ExitOf(err)
}

// MarkUsageErrors makes every invalid flag, argument or subcommand in root's command tree a usage error.
func MarkUsageErrors(root *cobra.Command) {
	root.SetFlagErrorFunc(func(c *cobra.Command, err error) error {
		if words := c.Flags().Args(); len(words) > 0 && isGroup(c) {
			return UnknownCommand(c, words[0]) // the flag probably belongs to the misspelled subcommand
		}
		return UsageError("%w; see %s --help", err, c.CommandPath())
	})
	wrapArgValidators(root)
}

// groupAnnotation marks a command that only groups subcommands.
const groupAnnotation = "meridian-group"

func isGroup(c *cobra.Command) bool {
	_, group := c.Annotations[groupAnnotation]
	return group
}

// wrapArgValidators wraps the argument validators of c and its descendants, so that they also check flag values and
// return usage errors. It also installs the suggestions for misspelled subcommands.
func wrapArgValidators(c *cobra.Command) {
	check := c.Args
	if check == nil {
		check = cobra.ArbitraryArgs
	}
	c.SuggestFor = commandSynonyms[c.Name()]
	if c.HasSubCommands() && c.Run == nil && c.RunE == nil {
		// Without this, cobra prints the help and succeeds when a subcommand is misspelled.
		c.Annotations = map[string]string{groupAnnotation: ""}
		check = nil
		c.Args = cobra.ArbitraryArgs
		c.RunE = func(c *cobra.Command, args []string) error {
			if len(args) == 0 {
				return c.Help()
			}
			return UnknownCommand(c, args[0])
		}
	}
	if check != nil {
		c.Args = func(c *cobra.Command, args []string) error {
			err := check(c, args)
			if err == nil {
				return checkFlagValues(c)
			}
			if HasExitCode(err) {
				return err
			}
			return UsageError("%w; see %s --help", err, c.CommandPath())
		}
	}
	for _, sub := range c.Commands() {
		wrapArgValidators(sub)
	}
}

// HasExitCode reports whether err, or an error that it wraps, has an exit code.
func HasExitCode(err error) bool { return errors.As(err, new(*exitError)) }

// ExitCode returns the exit code of err, or ExitFailed if it has none.
func ExitOf(err error) int {
	if exit, ok := errors.AsType[*exitError](err); ok {
		return exit.code
	}
	return ExitFailed
}

// Wrap prefixes err with a formatted message, such as what was already done, and keeps its exit code. The format must
// end with its own separator.
func FailAfter(err error, format string, args ...any) error {
	return Fail(ExitOf(err), fmt.Errorf(format+"%w", append(args, err)...))
}
