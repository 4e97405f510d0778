package cli

import (
	"context"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/kms"
)

const explainFlag = "explain-api"

// unexplainable lists the uses that --explain-api refuses, because [kms.Explainer] would not stop them: they need no
// request but lookups to write a file or print a secret, or they bypass the client.
var unexplainable = []struct {
	command string   // empty for any
	flags   []string // all must be passed
	reason  string
}{
	{"", []string{"batch"}, "--batch sends many rows; try one row without it"},
	{"audit tail", []string{"out-dir"}, "--out-dir writes files"},
	{"audit tail", []string{"follow"}, "--follow would never end"},
	{"bench", nil, "the benchmark sends its own requests"},
	{"cluster secret generate", nil, "the command writes a file, and sends no request"},
	{"key census", []string{"out"}, "--out writes a file"},
	{"key export-public", []string{"out"}, "--out writes a file"},
	{"key policy get", []string{"out"}, "--out writes a file"},
	{"public-key", []string{"out"}, "--out writes a file"},
	{"region describe", []string{"with-access-key"}, "--with-access-key prints a secret"},
	{"user create", []string{"if-missing", "out"}, "--out writes a file, also for an existing user"},
}

// checkExplainable fails if a command has --explain-api, and could not keep its promise to change nothing.
func checkExplainable(c *cobra.Command) error {
	if flag := c.Flag(explainFlag); flag == nil || flag.Value.String() != "true" {
		return nil
	}
	isOmitted := func(flag string) bool { return !c.Flags().Changed(flag) }
	for _, use := range unexplainable {
		isCommand := use.command == "" || c.CommandPath() == "meridian "+use.command
		if isCommand && !slices.ContainsFunc(use.flags, isOmitted) {
			return clierr.UsageError("--%s cannot be used here: %s", explainFlag, use.reason)
		}
	}
	return nil
}

// explain runs a command under --explain-api. Its end at a request that is not sent is a success.
func (v *APICommand) explain(ctx context.Context, c *cobra.Command, run func(context.Context) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stdout, stderr := c.OutOrStdout(), c.ErrOrStderr()
	v.explainer = &kms.Explainer{Out: stdout, End: cancel}
	c.SetOut(v.explainer.Mute(stdout))
	c.SetErr(v.explainer.Mute(stderr))
	err := run(ctx)
	if !v.explainer.HasEnded() {
		return err
	}
	_, err = fmt.Fprintln(stderr, "The last request was not sent, and later requests are not shown.")
	return err
}
