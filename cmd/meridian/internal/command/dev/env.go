package dev

import (
	"errors"
	"fmt"
	"io/fs"
	"os/exec"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/devregion"
)

// commandEnviron is cli.Environ for a program that ends before the region does.
// Python's requests would refuse all work in a shell that outlived the file.
func commandEnviron(r *cli.ReadyRegion) []string {
	return append(cli.Environ(r), "REQUESTS_CA_BUNDLE="+devregion.TrustFile(r.CAFile))
}

func newDevEnvCommand() *cobra.Command {
	var region string
	c := &cobra.Command{
		Use:     "env",
		Short:   "Print the running dev instance's environment for a shell",
		Example: `  eval "$(meridian dev env)"`,
		Args:    cli.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			r, err := runningDevRegion(region)
			if err != nil {
				return err
			}
			for _, pair := range cli.Environ(r) {
				name, value, _ := strings.Cut(pair, "=")
				fmt.Fprintf(c.OutOrStdout(), "export %s=%s\n", name, cli.ShellQuote(value))
			}
			return nil
		},
	}
	c.Flags().StringVar(&region, "region", "", "which region (default: the first)")
	return c
}

// runningDevRegion finds a region of the running dev instance; "" is the first.
func runningDevRegion(id string) (*cli.ReadyRegion, error) {
	f, err := cli.ReadDevFile()
	if errors.Is(err, fs.ErrNotExist) {
		return nil, cli.Fail(cli.ExitUnavailable, errors.New("no dev instance is running; start one with: meridian dev"))
	}
	if err != nil {
		return nil, err
	}
	return cli.PickRegion(f, id, "the dev instance")
}

// exitCode is a program's exit code as a shell gives it: 128 and the signal's
// number for one that a signal ended.
func exitCode(exit *exec.ExitError) int {
	if status, ok := exit.Sys().(syscall.WaitStatus); ok && status.Signaled() {
		return 128 + int(status.Signal())
	}
	return exit.ExitCode()
}
