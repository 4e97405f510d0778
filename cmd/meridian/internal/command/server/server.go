package server

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"

	"github.com/spf13/cobra"

	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/cmd/meridian/internal/daemon"
)

// NewCommand returns the `meridian server` command.
func NewCommand() *cobra.Command {
	var flags cli.ConfigFlags
	var restored bool
	c := &cobra.Command{
		Use:   "server [--config FILE]",
		Short: "Run one node of a region",
		Long: `Runs one node of a region until SIGTERM or SIGINT, which stop it cleanly. SIGHUP
reads certificates, secrets, the root key and parts of the configuration again.
Without --config it is the node that init or join has made on this host.

Health, metrics and status are on listen.ops: /healthz, /readyz (true only while
the node can decrypt), /metrics, /status.

A node takes part once the others have let it in. One whose disk has gone back to an
earlier state waits for a leader or for all voters; --restored goes on with a majority.

Under systemd it tells what it waits for (systemctl status), and ends with exit code 78
when another start would end the same way.`,
		Args: func(c *cobra.Command, args []string) error {
			if len(args) > 0 && flags.File == "" {
				return fmt.Errorf("the configuration is named by a flag: meridian server --config %s", args[0])
			}
			return cli.NoArgs(c, args)
		},
		RunE: func(c *cobra.Command, _ []string) error {
			if flags.File == "" {
				var err error
				flags.File, err = cli.HostConfig()
				if errors.Is(err, fs.ErrNotExist) {
					return clierr.UsageError("which configuration? meridian server --config FILE")
				} else if err != nil {
					return err
				}
			}
			opts := daemon.Options{LoadConfig: flags.Load, Restored: restored, Log: c.ErrOrStderr()}
			return daemon.Run(c.Context(), opts)
		},
	}
	flags.AddTo(c)
	c.Flags().BoolVar(&restored, "restored", false,
		"go on with an old disk without the voters that are away; what only they have is lost")
	return c
}

// Run does the work of `meridian server --config FILE` on behalf of another command, until ctx is done.
func Run(ctx context.Context, file string, log io.Writer) error {
	flags := &cli.ConfigFlags{File: file}
	if cliout.IsTerminal(log) { // keep the calling command's output from scrolling away
		flags.Set = []string{"log.level=warn"}
	}
	return daemon.Run(ctx, daemon.Options{LoadConfig: flags.Load, Log: log})
}
