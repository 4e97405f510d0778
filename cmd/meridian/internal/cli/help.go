package cli

import (
	"context"
	"strings"

	"github.com/spf13/cobra"
)

// newHelpCommand replaces cobra's help command, which succeeds for an unknown command.
func newHelpCommand() *cobra.Command {
	return &cobra.Command{
		Use:               "help [COMMAND...]",
		Short:             "Help about any command",
		ValidArgsFunction: CompleteCommands,
		RunE: func(c *cobra.Command, args []string) error {
			topic, err := findCommand(c.Root(), args)
			if err != nil {
				return err
			}
			topic.InitDefaultHelpFlag()
			topic.InitDefaultVersionFlag()
			return topic.Help()
		},
	}
}

// findCommand returns the command that words name below c, or the usage error for the first unknown word.
func findCommand(c *cobra.Command, words []string) (*cobra.Command, error) {
	for _, word := range words {
		sub, rest, err := c.Find([]string{word})
		if err != nil || len(rest) > 0 {
			return nil, UnknownCommand(c, word)
		}
		c = sub
	}
	return c, nil
}

// CompleteCommands completes arguments that name a command.
func CompleteCommands(c *cobra.Command, args []string, prefix string) ([]cobra.Completion, cobra.ShellCompDirective) {
	parent, err := findCommand(c.Root(), args)
	if err != nil {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	var found []cobra.Completion
	for _, sub := range parent.Commands() {
		if sub.IsAvailableCommand() && strings.HasPrefix(sub.Name(), prefix) {
			found = append(found, cobra.CompletionWithDesc(sub.Name(), sub.Short))
		}
	}
	return found, cobra.ShellCompDirectiveNoFileComp
}

// Execute runs the command line that was set on root. For --help after an unknown command it returns a usage error,
// where cobra would print the help of the parent and succeed.
func Execute(ctx context.Context, root *cobra.Command) error {
	var unknown error
	printHelp := root.HelpFunc()
	root.SetHelpFunc(func(c *cobra.Command, args []string) {
		if c.HasSubCommands() && argumentPlaceholder(c, 0) == "" {
			_, unknown = findCommand(c, c.Flags().Args())
		}
		if unknown == nil {
			printHelp(c, args)
		}
	})
	if err := root.ExecuteContext(ctx); err != nil {
		return err
	}
	return unknown
}
