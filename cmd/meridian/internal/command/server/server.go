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
	"meridian/cmd/meridian/internal/target"
)

// NewCommand returns the `meridian server` command.
func NewCommand() *cobra.Command {
	var flags target.ConfigFlags
	var restored bool
	c := &cobra.Command{
		Use:   "server [--config FILE]",
		Short: "Run one node of a region",
		Long: `Run one node of a region. SIGTERM or SIGINT stops it cleanly. SIGHUP reloads
certificates, secrets, the root key and parts of the configuration. Without
--config, the server runs the node that init or join created on this host. If
there is none, the environment can hold every setting (MERIDIAN_NODE__ID, ...).

Health, metrics and status are served on listen.ops: /healthz, /readyz (succeeds
only while the node can decrypt), /metrics and /status.

A node participates once the other nodes have admitted it. A node with a
rolled-back disk waits for a leader or for all voters; with --restored, a quorum
is enough.

Under systemd, systemctl status shows what the node is waiting for. The server
exits with code 78 if a restart would fail in the same way.`,
		Example: `  meridian server
  meridian server --config /etc/meridian/meridian.yaml`,
		Args: func(c *cobra.Command, args []string) error {
			if len(args) > 0 && flags.File == "" {
				return fmt.Errorf("pass the configuration file with a flag: meridian server --config %s", args[0])
			}
			return cli.NoArgs(c, args)
		},
		RunE: func(c *cobra.Command, _ []string) error {
			err := flags.DefaultToHost()
			if errors.Is(err, fs.ErrNotExist) {
				return clierr.UsageError("no configuration file found: run meridian server --config FILE, or set " +
					"MERIDIAN_NODE__ID and the other settings in the environment")
			}
			if err != nil {
				return err
			}
			opts := daemon.Options{LoadConfig: flags.Load, Restored: restored, Log: c.ErrOrStderr()}
			return daemon.Run(c.Context(), opts)
		},
	}
	flags.AddTo(c)
	c.Flags().BoolVar(&restored, "restored", false,
		"start from a rolled-back disk without the unreachable voters; writes that only they have are lost")
	return c
}

// Run does the work of `meridian server` with the given flags on behalf of another command, until ctx is done. If log is a
// terminal, the log level is warn. Like daemon.Run, it changes process-wide state and exits the process on a fatal
// error.
func Run(ctx context.Context, flags target.ConfigFlags, log io.Writer) error {
	if cliout.IsTerminal(log) { // keep the calling command's output from scrolling away
		flags.Set = append([]string{"log.level=warn"}, flags.Set...)
	}
	return daemon.Run(ctx, daemon.Options{LoadConfig: flags.Load, Log: log})
}
