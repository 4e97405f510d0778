package cli

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"meridian/cmd/meridian/internal/cli/clierr"
)

// commandSynonyms maps a command's name to the words that people are likely to type instead.
var commandSynonyms = map[string][]string{
	"create":        {"add", "make", "new"},
	"delete":        {"remove", "rm", "destroy"},
	"describe":      {"show", "get", "info"},
	"export-public": {"public-key", "public"},
	"get":           {"describe", "show"},
	"list":          {"ls"},
	"protect":       {"unprotect"},
	"put":           {"set", "update"},
	"rotate":        {"rotation"},
	"tag":           {"tags", "untag"},
	"retarget":      {"move", "update", "set", "point"},
	"server":        {"serve", "start", "run"},
	"undelete":      {"restore", "cancel"},
	"update":        {"edit", "change", "description"},
}

// suggestionDistance is the maximum edit distance between a typed word and a suggested command.
const suggestionDistance = 2

// UnknownCommand returns the usage error, with suggestions, for a word that is not a subcommand of c.
func UnknownCommand(c *cobra.Command, word string) error {
	text := fmt.Sprintf("unknown command %q for %q", word, c.CommandPath())
	if likely := Suggestions(c, word); len(likely) > 0 {
		text += ", did you mean " + strings.Join(likely, " or ") + "?"
	}
	return clierr.UsageError("%s; see %s --help", text, c.CommandPath())
}

// Suggestions returns the paths of the subcommands of c that resemble word. If there are none, it returns the commands
// anywhere in the tree that have that name, ignoring case.
func Suggestions(c *cobra.Command, word string) []string {
	c.SuggestionsMinimumDistance = suggestionDistance
	var likely []string
	for _, name := range c.SuggestionsFor(word) {
		likely = append(likely, c.CommandPath()+" "+name)
	}
	if len(likely) == 0 {
		likely = findCommandsNamed(c.Root(), word)
	}
	return slices.Compact(likely) // cobra repeats a command that is both similar and a synonym
}

// findCommandsNamed returns the full paths of the available commands at any depth below c whose name is word, ignoring
// case.
func findCommandsNamed(c *cobra.Command, word string) (found []string) {
	for _, sub := range c.Commands() {
		if strings.EqualFold(sub.Name(), word) && sub.IsAvailableCommand() {
			found = append(found, sub.CommandPath())
		}
		found = append(found, findCommandsNamed(sub, word)...)
	}
	return found
}

// NoArgs rejects positional arguments. It replaces cobra.NoArgs, which reports an unknown command even if c has no
// subcommands.
func NoArgs(c *cobra.Command, args []string) error {
	switch {
	case len(args) == 0:
		return nil
	case c.HasAvailableSubCommands():
		return UnknownCommand(c, args[0])
	}
	return fmt.Errorf("unexpected argument %q: %s accepts only flags", args[0], c.CommandPath())
}
