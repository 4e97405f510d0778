package region

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"meridian/cmd/meridian/cli"
)

// NewCommand is `meridian region`.
func NewCommand() *cobra.Command {
	v := &cli.Verb{}
	c := &cobra.Command{
		Use:   "region",
		Short: "What a region shows to other regions",
		Long: `Shows what other regions have to know of a region. Data keys come in from them sealed
to its transport key, and leave for those alone whose transport keys are pinned in the
configuration (peers, unless export.allow is any).`,
	}
	v.AddTo(c)
	c.AddCommand(newRegionTransportKeyCommand(v))
	return c
}

// transportKeyView is a region's transport key.
type transportKeyView struct {
	Version     int    `json:"version"`
	Fingerprint string `json:"fingerprint"`
	Created     string `json:"created"`
	cli.Answered
}

func newRegionTransportKeyCommand(v *cli.Verb) *cobra.Command {
	rotate, dryRun := false, false
	c := &cobra.Command{
		Use:   "transport-key",
		Short: "Show the key under which data keys come in, as other regions pin it",
		Long: `Shows the fingerprint of the key pair under which data keys come in from other regions.
Their configuration pins it: peers: [{region: ID, transport_key: FINGERPRINT}], and takes
the old and the new one with a blank between while it is rotated.

--rotate makes a new one. What is on its way under the one before still opens; so pin the
new one in the other regions (SIGHUP reads it), and take the old one out there afterwards.`,
		Example: `  meridian region transport-key --region cn-local-2
  meridian region transport-key --rotate --region cn-local-2`,
		Args: cobra.NoArgs,
	}
	c.RunE = v.Run(func(ctx context.Context, s *cli.Session, _ []string) error {
		if rotate && !dryRun {
			if _, err := s.CallOwn(ctx, "RotateTransportKey", nil, nil); err != nil {
				return err
			}
		}
		var k struct {
			TransportKeyVersion       int
			Fingerprint, CreationDate string
		}
		resp, err := s.CallOwn(ctx, "GetTransportKey", nil, &k)
		if err != nil || s.Explain {
			return err
		}
		view := transportKeyView{k.TransportKeyVersion, k.Fingerprint, k.CreationDate, cli.AnsweredBy(resp)}
		return s.Value(view, func(w io.Writer) {
			fmt.Fprintf(w, "version %d, made %s\n%s\n", view.Version, view.Created, view.Fingerprint)
		})
	})
	c.Flags().BoolVar(&rotate, "rotate", false, "make a new one first")
	cli.AddDryRun(c, &dryRun)
	return c
}
