package dataio

import (
	"github.com/spf13/cobra"

	"meridian/cmd/meridian/internal/cli"
)

// Flags hold --in and --out: the files from which a command reads its data and to which it writes its result.
type Flags struct{ In, Out string }

// AddInFlag declares --in.
func (f *Flags) AddInFlag(c *cobra.Command) {
	c.Flags().StringVar(&f.In, "in", "", "read from this `FILE` (default or -: stdin)")
	cli.OnlyOnce(c, "in")
}

// AddOutFlag declares --out.
func (f *Flags) AddOutFlag(c *cobra.Command) {
	c.Flags().StringVar(&f.Out, "out", "", "write to this `FILE`, accessible only to its owner (default or -: stdout)")
}
