package repo

import (
	"bytes"
	"os"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/spf13/cobra"
	"github.com/spf13/cobra/doc"

	"meridian/cmd/meridian/internal/command"
	"meridian/cmd/meridian/internal/config"
)

// The page of settings is what the program itself says.
func TestConfigurationPageIsComplete(t *testing.T) {
	page, err := os.ReadFile("../../../../docs/reference/configuration.md")
	if err != nil {
		t.Fatal(err)
	}
	_, rest, opened := strings.Cut(string(page), "```yaml\n")
	block, _, closed := strings.Cut(rest, "```\n")
	if !opened || !closed {
		t.Fatal("docs/reference/configuration.md has no yaml block")
	}
	var defaults bytes.Buffer
	if err := config.WriteDefaults(&defaults); err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(defaults.String(), block); diff != "" {
		t.Errorf("docs/reference/configuration.md differs from `meridian config show --defaults` (-program +page):\n%s", diff)
	}
}

// Every verb has a text, flags of its own help, a manual page, and no flag that
// takes a secret as its value.
func TestEveryVerbIsDocumented(t *testing.T) {
	var visit func(c *cobra.Command)
	visit = func(c *cobra.Command) {
		if c.Short == "" && !c.Hidden {
			t.Errorf("%s has no text", c.CommandPath())
		}
		for _, name := range []string{"secret", "access-key-secret", "password", "token"} {
			if c.Flags().Lookup(name) != nil || c.PersistentFlags().Lookup(name) != nil {
				t.Errorf("%s has a flag --%s", c.CommandPath(), name)
			}
		}
		var page strings.Builder
		if err := doc.GenMan(c, &doc.GenManHeader{Section: "1"}, &page); err != nil || !strings.Contains(page.String(), ".SH NAME") {
			t.Errorf("%s: manual page: %v", c.CommandPath(), err)
		}
		for _, sub := range c.Commands() {
			visit(sub)
		}
	}
	visit(command.NewRoot())
}
