package region

import (
	"github.com/spf13/cobra"

	"meridian/cmd/meridian/internal/cli"
)

// NewCommand returns `meridian region` with its subcommands.
func NewCommand() *cobra.Command {
	v := &cli.APICommand{}
	c := &cobra.Command{
		Use:   "region",
		Short: "Manage trust between regions",
		Long: `Manages trust between regions. Data keys arrive from other regions encrypted under
this region's transport key. A region exports data keys only to regions that it
trusts or that its configuration allows (peers, export.allow).`,
		Example: "  " + cli.TrustCommand,
	}
	v.AddTo(c)
	c.AddCommand(
		newRegionDescribeCommand(v),
		newRegionTrustCommand(v),
		newRegionListCommand(v),
		newRegionUntrustCommand(v),
		newRegionTransportKeyCommand(v),
	)
	return c
}
