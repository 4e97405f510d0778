package e2e

import (
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/command"
)

// eachFlag calls visit for every flag of the command tree, with the placeholder of its help text.
func eachFlag(c *cobra.Command, visit func(c *cobra.Command, f *pflag.Flag, placeholder string)) {
	c.LocalFlags().VisitAll(func(f *pflag.Flag) {
		placeholder, _ := pflag.UnquoteUsage(f)
		visit(c, f, placeholder)
	})
	for _, sub := range c.Commands() {
		eachFlag(sub, visit)
	}
}

// checkOnly parses and checks the flag of a command, without running it.
func checkOnly(path, flag, value string) error {
	c, _, err := command.NewRoot().Find(strings.Fields(path)[1:])
	if err != nil {
		return err
	}
	c.SetErr(io.Discard)
	if err := c.ParseFlags([]string{"--" + flag + "=" + value}); err != nil {
		return clierr.UsageError("%w", err)
	}
	for args := range 3 { // whichever number it takes
		if err = c.ValidateArgs(slices.Repeat([]string{"x"}, args)); err == nil || strings.Contains(err.Error(), "--"+flag) {
			break
		}
	}
	return err
}

func TestEmptyLimitsAndURLsAsDirectoriesAreUsageErrors(t *testing.T) {
	limits := []string{"for", "expires", "every", "rotate-every", "since", "until", "window", "max-failures", "shard", "limit", "rate", "timeout", "days"}
	directories := []string{"dir", "persist", "scratch", "parameters-only", "out"}
	tried := map[string]bool{}
	eachFlag(command.NewRoot(), func(c *cobra.Command, f *pflag.Flag, placeholder string) {
		var values []string
		switch {
		case placeholder == "WHAT": // --for of a CA
		case slices.Contains(limits, f.Name):
			values = []string{""}
		case slices.Contains(directories, f.Name):
			values = []string{"s3://bucket/x", "~/x"}
		}
		for _, value := range values {
			tried[f.Name] = true
			err := checkOnly(c.CommandPath(), f.Name, value)
			if clierr.ExitCode(err) != clierr.ExitUsage || !strings.Contains(err.Error(), "--"+f.Name) {
				t.Errorf("%s --%s=%q: %v", c.CommandPath(), f.Name, value, err)
			}
		}
	})
	if want := len(limits) + len(directories); len(tried) != want {
		t.Errorf("only these of %d flags exist: %v", want, tried)
	}
}
