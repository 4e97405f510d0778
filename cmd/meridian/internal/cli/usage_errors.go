package cli

import (
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
)

// ReportError prints err on w as one line, unless its message is empty, and returns the exit code for the process.
func ReportError(w io.Writer, err error) int {
	if err == nil {
		return clierr.ExitOK
	}
	if text := err.Error(); text != "" {
		fmt.Fprintln(w, "meridian: "+cliout.Printable(strings.ReplaceAll(text, "\n", "; ")))
	}
	return clierr.ExitCode(err)
}

// MarkUsageErrors makes every invalid flag, argument or subcommand in root's command tree a usage error. It also
// installs checkFlagValues and the suggestions for misspelled subcommands. Call it after all commands have been added.
func MarkUsageErrors(root *cobra.Command) {
	root.SetFlagErrorFunc(func(c *cobra.Command, err error) error {
		if words := c.Flags().Args(); len(words) > 0 && isGroup(c) {
			return UnknownCommand(c, words[0]) // the flag probably belongs to the misspelled subcommand
		}
		return clierr.UsageError("%w; see %s --help", err, c.CommandPath())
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
			if clierr.HasExitCode(err) {
				return err
			}
			return clierr.UsageError("%w; see %s --help", err, c.CommandPath())
		}
	}
	for _, sub := range c.Commands() {
		wrapArgValidators(sub)
	}
}
