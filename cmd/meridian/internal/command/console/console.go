// Package console implements `meridian console`. The pages are in meridian/cmd/meridian/internal/console.
package console

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/cmd/meridian/internal/console"
	"meridian/cmd/meridian/internal/target"
)

// attemptTimeout is the default of --timeout. It is short, so that a node that hangs delays a page little, but longer
// than the six seconds for which an audit search waits for such a node.
const attemptTimeout = 8 * time.Second

// NewCommand returns `meridian console`.
func NewCommand() *cobra.Command {
	api := &cli.APICommand{}
	var listen string
	var noOpen bool
	c := &cobra.Command{
		Use:   "console",
		Short: "Look at regions, keys, users and the audit log in a browser",
		Long: `Serves read-only web pages on this machine until you press Ctrl-C. The pages call
the API with this command's access key, so its policies apply, and the audit log
records the calls. The policy MeridianViewerAccess allows all pages.

The console shows every region of the dev instance or of --regions, or this
host's region and the regions that it trusts, or both regions of MERIDIAN_PAIR.
--region or --endpoint selects one.

The command prints a URL that admits one browser, until it has been idle for four
hours. Restart the command to get another. To use the console of a server,
forward the same port with ssh -L.`,
		Example: `  meridian console
  meridian console --region cn-local-2
  meridian console --listen 127.0.0.1:9420 --no-open`,
		Args: cli.NoArgs,
	}
	c.RunE = api.Run(func(ctx context.Context, s *cli.Session, _ []string) error {
		address, err := console.ParseAddress(listen)
		if err != nil {
			return clierr.UsageError("--listen %q: %w", listen, err)
		}
		regions, err := openRegions(ctx, api, s, c.Flags())
		defer closeRegions(regions)
		if err != nil {
			return err
		}
		server, err := console.Listen(address, regions)
		if err != nil {
			return fmt.Errorf("cannot start the console: %w. Choose another port with --listen", err)
		}
		for _, r := range regions {
			s.Warn("%s", regionSummary(r))
		}
		s.Warn("This URL opens the console in one browser. Ctrl-C stops it.")
		if _, err := fmt.Fprintln(s.Out, server.URL()); err != nil {
			return fmt.Errorf("printing the URL: %w", err)
		}
		if !noOpen {
			cli.OpenBrowser(server.URL(), s.Printer)
		}
		return server.Serve(ctx)
	})
	api.AddConnectionFlagsTo(c, attemptTimeout)
	c.Flags().StringVar(&listen, "listen", "127.0.0.1:0", "loopback `HOST:PORT` to serve on; port 0 picks a free one")
	c.Flags().BoolVar(&noOpen, "no-open", false, "only print the URL, and do not start a browser")
	return c
}

func regionSummary(r console.Region) string {
	if errors.Is(r.Err, target.ErrNoAccessKey) { // usual for a partner, and the error's advice grants no permission to view
		return r.ID + " is not viewed directly, because there is no access key for it"
	}
	if r.Err != nil {
		return r.ID + " cannot be viewed directly: " + cliout.Printable(r.Err.Error())
	}
	return r.ID + " is viewed as " + r.Caller
}
