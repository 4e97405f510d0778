// Package kubernetes implements `meridian k8s-plugin`.
package kubernetes

import (
	"context"
	"log/slog"
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"

	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/k8splugin"
)

// NewPluginCommand returns the `meridian k8s-plugin` command.
func NewPluginCommand() *cobra.Command {
	var api cli.APICommand
	var cfg k8splugin.Config
	c := &cobra.Command{
		Use:   "k8s-plugin KEY",
		Short: "Encrypt the Secrets of a Kubernetes cluster (KMS v2 plugin)",
		Long: `Serve Kubernetes KMS v2 on a Unix socket, so that the API server on this host
encrypts Secrets under KEY. Its user needs only encrypt and decrypt on KEY. In
place of an access key, it can use the token in ALIBABA_CLOUD_OIDC_TOKEN_FILE,
but not one from this cluster, which needs the plugin in order to start.

The plugin starts even if the region is down, and runs until SIGTERM or SIGINT.
It follows key rotation. List all nodes as endpoints: a node that does not
respond within --timeout is passed over. If the environment or the regions file
names the region's partner, the plugin uses that while the region is down.

Only the plugin's user and root can connect to the socket. The plugin records
the key versions that it has used next to the socket, so choose a directory that
survives a reboot.`,
		Example: `  meridian k8s-plugin alias/kubernetes --regions /etc/meridian-k8s-plugin/region.json
  meridian k8s-plugin alias/demo --socket "$PWD/kms.sock" --ops-address 127.0.0.1:9419`,
		Args: cobra.ExactArgs(1),
		RunE: api.Run(func(ctx context.Context, s *cli.Session, args []string) error {
			if err := k8splugin.CheckSocketPath(cfg.Socket); err != nil {
				return clierr.UsageError("--socket: %w", err)
			}
			signal.Ignore(syscall.SIGPIPE) // losing the reader of the log must not kill the plugin
			cfg.Log = slog.New(slog.NewJSONHandler(s.Err, nil))
			logRegions(cfg.Log, s)
			key, err := s.KeyRef(ctx, args[0])
			if err != nil {
				return err
			}
			cfg.Key = key
			cfg.Region = s.Conn
			plugin, err := k8splugin.Start(ctx, cfg)
			if err != nil {
				return err
			}
			return plugin.Serve(ctx)
		}),
	}
	api.AddConnectionFlagsTo(c, k8splugin.AttemptTimeout)
	cli.FailOverToPartner(c)
	c.Flags().StringVar(&cfg.Socket, "socket", "/var/lib/meridian-k8s-plugin/kms.sock", "absolute `PATH` of the socket")
	c.Flags().StringVar(&cfg.OpsAddress, "ops-address", "",
		"`HOST:PORT` on which to serve /healthz, /readyz and /metrics, without authentication (default: off)")
	return c
}

// logRegions logs which regions the plugin can fail over to, and makes the session log each failover.
func logRegions(log *slog.Logger, s *cli.Session) {
	t := s.Target
	if t.Partner != nil {
		log.Info("the partner serves while the region is unreachable", "region", t.Region, "partner", t.Partner.ID)
		s.OnOutage = func(err error) {
			log.Warn("the region is unreachable, so calls go to its partner", "partner", t.Partner.ID, "error", err.Error(),
				"see", protocol.LostRegionPage)
		}
	}
	if unused := t.UnusedRegions(); len(unused) > 0 {
		log.Warn("the plugin does not use the file's other regions: it fails over only to the region's partner",
			"unused", unused)
	}
}
