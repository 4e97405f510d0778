package e2e

import (
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"meridian/cluster/membership/authority"
	"meridian/cmd/meridian/internal/command"
)

// isGroup reports whether a command only groups subcommands.
func isGroup(c *cobra.Command) bool {
	_, group := c.Annotations["meridian-group"]
	return group
}

// The script explain_api.txt checks that --explain-api changes nothing. It must try every command that has the flag.
func TestEveryCommandThatCallsTheAPIIsExplained(t *testing.T) {
	script, err := os.ReadFile("testdata/script/explain_api.txt")
	if err != nil {
		t.Fatal(err)
	}
	root := command.NewRoot()
	isTried := map[*cobra.Command]bool{}
	for _, line := range regexp.MustCompile(`(?m)^exec sh explain \S+ (.*)$`).FindAllStringSubmatch(string(script), -1) {
		c, _, err := root.Find(strings.Fields(line[1]))
		if err != nil {
			t.Fatal(err)
		}
		isTried[c] = true
	}
	var visit func(c *cobra.Command)
	visit = func(c *cobra.Command) {
		if c.Flag("explain-api") != nil && !isGroup(c) && !c.Hidden && !isTried[c] {
			t.Errorf("%s has --explain-api, but no line in explain_api.txt", c.CommandPath())
		}
		for _, sub := range c.Commands() {
			visit(sub)
		}
	}
	visit(root)
}

// newCA returns a new CA certificate and its key, in PEM.
func newCA(t *testing.T) []byte {
	a, err := authority.New("company", time.Now())
	if err != nil {
		t.Fatal(err)
	}
	key, err := a.Key()
	if err != nil {
		t.Fatal(err)
	}
	return append(a.Chain(), key...)
}
