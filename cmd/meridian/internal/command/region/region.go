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
		Short: "Let regions know each other",
		Long: `Data keys come in from other regions sealed to a region's transport key, and leave for
those alone that it trusts, or that its configuration allows (peers, export.allow).`,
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
