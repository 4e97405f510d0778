package region

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"meridian/cluster/api/client"
	"meridian/cluster/api/protocol"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
)

// trustView is the result of `meridian region trust`.
type trustView struct {
	Pins          []trustPin        `json:"pins"`
	AccessKeyFile cli.AccessKeyFile `json:"access_key_file,omitempty"` // stores the other region's access key
	DryRun        bool              `json:"dry_run"`
}

// trustPin says that Region trusts another region, with the transport key, endpoints and CA in Trusts.
type trustPin struct {
	Region  string               `json:"region"`
	Trusts  cli.RegionDescriptor `json:"trusts"` // without the access key
	session *cli.Session         // calls Region
}

type trustFlags struct {
	other        otherRegionFlags
	both, dryRun bool
}

func newRegionTrustCommand(v *cli.APICommand) *cobra.Command {
	var f trustFlags
	c := &cobra.Command{
		Use:   "trust FILE|-|URL",
		Short: "Let data keys go to another region, and remember where it is",
		Long: `Pins the transport key, the endpoints and the authority of another region, on all nodes.
Then migrate, reencrypt --to-region and --region find it by its id. Trusting it again
replaces all three.

FILE is what "meridian region describe" prints there, or a file as for --regions. A URL is
asked, if --other-ca or the system's authorities vouch for it; that takes an access key of
the other region, and so does --both. One that is given is tried and then kept on this
host alone, mode 0600.`,
		Example: "  " + cli.TrustCommand + `
  meridian region trust https://10.0.2.11:9410 --other-ca sh.crt --other-access-key-id root --other-secret-file sh.secret`,
		Args: cobra.ExactArgs(1),
	}
	c.RunE = v.Run(func(ctx context.Context, s *cli.Session, args []string) error { return f.run(ctx, s, args[0]) })
	f.other.addTo(c)
	c.Flags().BoolVar(&f.both, "both", false, "have the other region trust this one as well")
	cli.AddDryRun(c, &f.dryRun)
	return c
}

// run makes this region trust the one that source describes, and also the reverse under --both. If it has an access key
// for the other region, it first verifies the description against that region. Otherwise it takes the description as it
// is.
func (f *trustFlags) run(ctx context.Context, s *cli.Session, source string) error {
	local, err := s.RegionDescriptor(ctx)
	if err != nil {
		return err
	}
	claimed, err := f.other.readDescription(source, local.ID, s.In)
	if err != nil {
		return err
	}
	if claimed.AccessKeyID == "" {
		if f.both || claimed.TransportKey == "" {
			return clierr.UsageError(
				"the other region has to be asked, which takes an access key of it: describe it --with-access-key, " +
					"or give --other-access-key-id and --other-secret-file",
			)
		}
		return f.commit(ctx, s, []trustPin{{local.ID, *claimed, s}}, claimed.AccessKey)
	}
	remote, err := s.WithTarget(s.Target.ForRegion(claimed, "its description or --other-access-key-id"))
	if err != nil {
		return err
	}
	defer remote.Client.Close()
	other, err := verifyDescription(ctx, remote, claimed)
	if err != nil {
		return err
	}
	pins := []trustPin{{local.ID, *other, s}}
	if f.both {
		pins = append(pins, trustPin{other.ID, *local, remote})
	}
	return f.commit(ctx, s, pins, claimed.AccessKey)
}

// verifyDescription asks the remote region for its description, and returns it if its id and transport key match those
// in claimed. A field that is empty in claimed matches any value.
func verifyDescription(ctx context.Context, remote *cli.Session, claimed *cli.RegionDescriptor) (*cli.RegionDescriptor, error) {
	d, err := remote.RegionDescriptor(ctx)
	switch {
	case errors.As(err, new(x509.UnknownAuthorityError)):
		return nil, clierr.Fail(clierr.ExitVerification, fmt.Errorf(
			"no authority that is trusted here vouches for %s: give --other-ca FILE, the ca.crt of that region's hosts",
			claimed.Endpoints[0],
		))
	case err != nil:
		return nil, clierr.Wrap(err, "the other region: ")
	case remote.Explain:
		d.ID = cli.Placeholder("RegionId", protocol.ActionGetTransportKey)
		d.TransportKey = cli.Placeholder("Fingerprint", protocol.ActionGetTransportKey)
	case cmp.Or(claimed.ID, d.ID) != d.ID:
		return nil, clierr.Fail(clierr.ExitVerification, fmt.Errorf(
			"the endpoints of %s answer as %s: describe it anew", claimed.ID, d.ID,
		))
	case cmp.Or(claimed.TransportKey, d.TransportKey) != d.TransportKey:
		return nil, clierr.Fail(clierr.ExitVerification, fmt.Errorf(
			"%s has another transport key than its description says: describe it anew", d.ID,
		))
	}
	return d, nil
}

// commit sets the pins, stores the other region's access key on this host if there is one, and prints the result. It
// first checks all pins with a dry run, so that none is set if a region would reject its pin.
func (f *trustFlags) commit(ctx context.Context, s *cli.Session, pins []trustPin, key cli.AccessKey) error {
	view := trustView{Pins: pins, DryRun: f.dryRun}
	if key.AccessKeyID != "" {
		view.AccessKeyFile = cli.AccessKeyFileFor(pins[0].Region, pins[0].Trusts.ID)
	}
	err := setPins(ctx, pins, true)
	if err == nil && !f.dryRun {
		err = setPins(ctx, pins, false)
	}
	if err != nil || s.Explain {
		return err
	}
	if view.AccessKeyFile != "" && !f.dryRun {
		if err := view.AccessKeyFile.Write(key); err != nil {
			return fmt.Errorf("%s is trusted, but its access key is not kept: %w", pins[0].Trusts.ID, err)
		}
	}
	return s.Value(view, view.write)
}

// setPins calls TrustRegion for each pin in order. An error mentions the pin that was set before it.
func setPins(ctx context.Context, pins []trustPin, dryRun bool) error {
	progress := ""
	for _, p := range pins {
		_, err := p.session.CallMeridian(ctx, protocol.ActionTrustRegion, map[string]string{
			"Region":      p.Trusts.ID,
			"Fingerprint": p.Trusts.TransportKey,
			"Endpoints":   strings.Join(p.Trusts.Endpoints, ","),
			"CA":          p.Trusts.CA,
			"DryRun":      strconv.FormatBool(dryRun),
		}, nil)
		if apiErr, ok := errors.AsType[*client.Error](err); ok && apiErr.Code == protocol.CodeDryRunOperationError {
			continue
		}
		if err != nil {
			return clierr.Wrap(err, "%sregion %s: ", progress, p.Region)
		}
		progress = fmt.Sprintf("%s trusts %s, and the same command does the rest; ", p.Region, p.Trusts.ID)
	}
	return nil
}

func (view trustView) write(w io.Writer) {
	local := cliout.Printable(view.Pins[0].Region)
	other := view.Pins[0].Trusts.ID
	trusts := "trusts"
	is := "is"
	last := "move data keys: meridian migrate run INPUT --out FILE --from " + local + " --to " + other
	if view.DryRun {
		trusts = "would trust"
		is = "would be"
		last = "nothing was done"
	}
	for _, p := range view.Pins {
		fmt.Fprintln(w, cliout.Printable(p.Region), trusts, p.Trusts.ID)
		cliout.Fields(w, "  transport key", p.Trusts.TransportKey, "  endpoints", strings.Join(p.Trusts.Endpoints, ", "))
	}
	if view.AccessKeyFile != "" {
		fmt.Fprintf(w, "the access key of %s %s kept on this host alone, in %s\n", other, is, view.AccessKeyFile)
	}
	fmt.Fprintln(w, last)
}
