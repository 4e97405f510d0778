package dev

import (
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/target"
	"meridian/store/bounded"
)

// commandEnviron returns the whole environment of a program that runs under the dev instance. Its KMS calls go to the
// region r through both APIs. Unless aws is set, it keeps its AWS credentials, which it may need for other services.
func commandEnviron(r *target.ReadyRegion, devFile string, aws bool) []string {
	changes := append(target.Environ(r),
		target.DevFileVariable+"="+devFile,
		target.RegionVariable+"=",
		target.LoginVariable+"=",
		"AWS_ENDPOINT_URL_KMS="+r.SDKEndpoint(),
		// A shell does not get this variable, because Python's requests fails on every call once the file is gone.
		"REQUESTS_CA_BUNDLE="+target.TrustFile(r.CAFile),
	)
	sts := target.Getenv("AWS_ENDPOINT_URL_STS")
	if aws {
		changes = append(changes, target.AWSEnviron(r)...)
		changes = append(changes, "AWS_PROFILE=") // the JavaScript SDK prefers it to an access key
	} else if sts != "" && sts == target.Getenv("AWS_ENDPOINT_URL_KMS") { // the settings of another deployment
		changes = append(changes, "AWS_ENDPOINT_URL_STS="+r.SDKEndpoint())
	}
	environ := os.Environ()
	for _, pair := range changes {
		name, value, _ := strings.Cut(pair, "=")
		environ = slices.DeleteFunc(environ, func(old string) bool { return strings.HasPrefix(old, name+"=") })
		if value != "" {
			environ = append(environ, pair)
		}
	}
	return environ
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
			environ := target.Environ(r)
			if aws {
				ca, err := bounded.ReadFile(r.CAFile, bounded.MaxConfigBytes)
				if err != nil {
					return err
				}
				target.WarnWithoutAWS(c.Context(), c.ErrOrStderr(), r.Endpoints[0], ca)
				environ = target.AWSEnviron(r)
			}
			return target.WriteExports(c.OutOrStdout(), environ)
		},
	}
	c.Flags().StringVar(&region, "region", "", "region to use (default: the first)")
	c.Flags().BoolVar(&aws, "aws", false, "print the variables for programs that use the AWS KMS API instead")
	return c
}

// runningDevRegion returns a region of the running dev instance, or its first region if id is empty.
func runningDevRegion(id string) (*target.ReadyRegion, error) {
	f, err := target.ReadDevFile()
	if errors.Is(err, fs.ErrNotExist) {
		return nil, clierr.Fail(
			clierr.ExitUnavailable, errors.New("no dev instance is running; start one with: meridian dev"),
		)
	}
	if err != nil {
		return nil, err
	}
	return target.PickRegion(f, id, "the dev instance")
}

// exitCode returns a program's exit code as a shell reports it: 128 plus the signal number if a signal killed it.
func exitCode(exit *exec.ExitError) int {
	if status, ok := exit.Sys().(syscall.WaitStatus); ok && status.Signaled() {
		return 128 + int(status.Signal())
	}
	return exit.ExitCode()
}
