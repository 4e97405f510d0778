package migrate

import (
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"meridian/cmd/meridian/internal/cli/cliout"
)

// changedFlags returns some of the flags of the command line, as the words for another command.
func changedFlags(c *cobra.Command, isWanted func(name string) bool) (words []string) {
	c.Flags().Visit(func(f *pflag.Flag) {
		switch list, isList := f.Value.(pflag.SliceValue); {
		case !isWanted(f.Name):
		case isList:
			for _, value := range list.GetSlice() {
				words = append(words, "--"+f.Name, value)
			}
		case f.Value.Type() == "bool":
			words = append(words, "--"+f.Name+"="+f.Value.String())
		default:
			words = append(words, "--"+f.Name, f.Value.String())
		}
	})
	return words
}

// shellWords returns a command line that can be pasted.
func shellWords(words ...string) string {
	quoted := make([]string, len(words))
	for i, word := range words {
		quoted[i] = quoteWord(word)
	}
	return strings.Join(quoted, " ")
}

// quoteWord is like [cliout.ShellQuote], but prefers double quotes for a word with single ones, such as SQL.
func quoteWord(word string) string {
	if !strings.Contains(word, "'") || strings.ContainsAny(strings.ReplaceAll(word, "$.", ""), "$`\\\"!") {
		return cliout.ShellQuote(word)
	}
	return `"` + word + `"`
}
