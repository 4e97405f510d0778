package region

import (
	"github.com/spf13/cobra"

	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/target"
)

// NewCommand returns `meridian region` with its subcommands.
func NewCommand() *cobra.Command {
	v := &cli.APICommand{}
	c := &cobra.Command{
		Use:   "region",
		Short: "Pair regions, and manage trust between them",
		Long: `Two paired regions hold the same keys and users, so that either can be lost.

Trust alone lets data keys move. They arrive from other regions encrypted under
this region's transport key. A region exports data keys only to regions that it
trusts or that its configuration allows (peers, export.allow).`,
		Example: "  " + pairPipeline + "\n  " + target.TrustCommand,
	}
	v.AddTo(c)
	c.AddCommand(
		newRegionDescribeCommand(v),
		newRegionPairCommand(v),
		newRegionHandoverCommand(v),
		newRegionTakeoverCommand(v),
		newRegionRejoinCommand(v),
		newRegionUnpairCommand(v),
		newRegionTrustCommand(v),
		newRegionListCommand(v),
		newRegionUntrustCommand(v),
		newRegionTransportKeyCommand(v),
	)
	return c
}
