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
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/store/bounded"
)

// commandEnviron returns the client environment plus REQUESTS_CA_BUNDLE, for a program that exits before the region
// does. A shell does not get that variable, because Python's requests fails on every call once the file is gone.
func commandEnviron(r *cli.ReadyRegion) []string {
	return append(cli.Environ(r), "REQUESTS_CA_BUNDLE="+cli.TrustFile(r.CAFile))
}

func newDevEnvCommand() *cobra.Command {
	var region string
	var aws bool
	c := &cobra.Command{
		Use:   "env",
		Short: "Print shell variables for the running dev instance",
		Example: `  eval "$(meridian dev env)"
  eval "$(meridian dev env --aws)"`,
		Args: cli.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			r, err := runningDevRegion(region)
			if err != nil {
				return err
			}
			environ := cli.Environ(r)
			if aws {
				ca, err := bounded.ReadFile(r.CAFile, bounded.MaxConfigBytes)
				if err != nil {
					return err
				}
				cli.WarnWithoutAWS(c.Context(), c.ErrOrStderr(), r.Endpoints[0], ca)
				environ = cli.AWSEnviron(r)
			}
			for _, pair := range environ {
				name, value, _ := strings.Cut(pair, "=")
				fmt.Fprintf(c.OutOrStdout(), "export %s=%s\n", name, cliout.ShellQuote(value))
			}
			return nil
		},
	}
	c.Flags().StringVar(&region, "region", "", "region to use (default: the first)")
	c.Flags().BoolVar(&aws, "aws", false, "print the variables for programs that use the AWS KMS API instead")
	return c
}

// runningDevRegion returns a region of the running dev instance, or its first region if id is empty.
func runningDevRegion(id string) (*cli.ReadyRegion, error) {
	f, err := cli.ReadDevFile()
	if errors.Is(err, fs.ErrNotExist) {
		return nil, clierr.Fail(
			clierr.ExitUnavailable, errors.New("no dev instance is running; start one with: meridian dev"),
		)
	}
	if err != nil {
		return nil, err
	}
	return cli.PickRegion(f, id, "the dev instance")
}

// exitCode returns a program's exit code as a shell reports it: 128 plus the signal number if a signal killed it.
func exitCode(exit *exec.ExitError) int {
	if status, ok := exit.Sys().(syscall.WaitStatus); ok && status.Signaled() {
		return 128 + int(status.Signal())
	}
	return exit.ExitCode()
}
