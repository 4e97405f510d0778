package cli

import (
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"
)

// Exit codes of every verb.
const (
	ExitDone         = 0
	ExitFailed       = 1
	ExitUsage        = 2
	ExitNotFound     = 3
	ExitDenied       = 4
	ExitUnavailable  = 5 // no node answers, or the node is sealed or has no leader
	ExitVerification = 6
	ExitFailedRows   = 7
	ExitInterrupted  = 130 // safe to resume
)

// exitError is an error that knows the exit code of the process.
type exitError struct {
	code int
	err  error
}

// Error is empty for an exitError without an error inside: somebody else (a
// child process) has said everything already.
func (e *exitError) Error() string {
	if e.err == nil {
		return ""
	}
	return e.err.Error()
}

func (e *exitError) Unwrap() error { return e.err }

// Fail is an error that ends the process with an exit code. Without an error
// inside nothing is said about it.
func Fail(code int, err error) error { return &exitError{code, err} }

// UsageError is a mistake in the command line: exit code 2.
func UsageError(format string, args ...any) error {
	return Fail(ExitUsage, fmt.Errorf(format, args...))
}

// ReportError prints one line for err on w, unless there is nothing to say, and
// returns the exit code of the process.
func ReportError(w io.Writer, err error) int {
	if err == nil {
		return ExitDone
	}
	if text := err.Error(); text != "" {
		fmt.Fprintln(w, "meridian: "+Printable(strings.ReplaceAll(text, "\n", "; ")))
	}
	return ExitOf(err)
}

// MarkUsageErrors makes every mistake that cobra finds in a command line below
// root a usage error.
func MarkUsageErrors(root *cobra.Command) {
	root.SetFlagErrorFunc(func(c *cobra.Command, err error) error {
		if words := c.Flags().Args(); len(words) > 0 && isGroup(c) {
			return UnknownCommand(c, words[0]) // the flag is that verb's
		}
		return UsageError("%w; see %s --help", err, c.CommandPath())
	})
	markArgs(root)
}

// groupAnnotation marks verbs that do nothing themselves.
const groupAnnotation = "meridian-group"

func isGroup(c *cobra.Command) bool {
	_, group := c.Annotations[groupAnnotation]
	return group
}

func markArgs(c *cobra.Command) {
	check := c.Args
	if check == nil {
		check = cobra.ArbitraryArgs
	}
	c.SuggestFor = otherWords[c.Name()]
	if c.HasSubCommands() && c.Run == nil && c.RunE == nil {
		// Without this cobra prints help and succeeds on a misspelt verb.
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
			if errors.As(err, new(*exitError)) {
				return err
			}
			return UsageError("%w; see %s --help", err, c.CommandPath())
		}
	}
	for _, sub := range c.Commands() {
		markArgs(sub)
	}
}

// ExitOf is the exit code that an error carries.
func ExitOf(err error) int {
	if exit, ok := errors.AsType[*exitError](err); ok {
		return exit.code
	}
	return ExitFailed
}

// FailAfter says what was done before an error.
func FailAfter(err error, format string, args ...any) error {
	return Fail(ExitOf(err), fmt.Errorf(format+"%w", append(args, err)...))
}
