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
)

// trustView is what `region trust` did.
type trustView struct {
	Pins          []pin       `json:"pins"`
	AccessKeyFile cli.KeptKey `json:"access_key_file,omitempty"` // where that of the other region is kept
	DryRun        bool        `json:"dry_run"`
}

// pin is one region's trust in another.
type pin struct {
	Region  string          `json:"region"`
	Trusts  cli.Description `json:"trusts"` // without access key
	session *cli.Session    // with Region
}

type trustFlags struct {
	other        otherFlags
	both, dryRun bool
}

func newRegionTrustCommand(v *cli.Verb) *cobra.Command {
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
		Example: "  " + cli.TrustLine + `
  meridian region trust https://10.0.2.11:9410 --other-ca sh.crt --other-access-key-id root --other-secret-file sh.secret`,
		Args: cobra.ExactArgs(1),
	}
	c.RunE = v.Run(func(ctx context.Context, s *cli.Session, args []string) error { return f.run(ctx, s, args[0]) })
	f.other.addTo(c)
	c.Flags().BoolVar(&f.both, "both", false, "have the other region trust this one as well")
	cli.AddDryRun(c, &f.dryRun)
	return c
}

func (f *trustFlags) run(ctx context.Context, s *cli.Session, source string) error {
	own, err := s.Description(ctx)
	if err != nil {
		return err
	}
	told, err := f.other.read(source, own.ID, s.In)
	if err != nil {
		return err
	}
	if told.AccessKeyID == "" {
		if f.both || told.TransportKey == "" {
			return cli.UsageError("the other region has to be asked, which takes an access key of it: describe it --with-access-key, or give --other-access-key-id and --other-secret-file")
		}
		return f.commit(ctx, s, []pin{{own.ID, *told, s}}, told.AccessKey)
	}
	there, err := s.With(s.Target.Described(told, "its description or --other-access-key-id"))
	if err != nil {
		return err
	}
	defer there.Client.Close()
	other, err := confirmed(ctx, there, told)
	if err != nil {
		return err
	}
	pins := []pin{{own.ID, *other, s}}
	if f.both {
		pins = append(pins, pin{other.ID, *own, there})
	}
	return f.commit(ctx, s, pins, told.AccessKey)
}

// confirmed is what a region says of itself, if that agrees with what was told of it.
func confirmed(ctx context.Context, there *cli.Session, told *cli.Description) (*cli.Description, error) {
	d, err := there.Description(ctx)
	switch {
	case errors.As(err, new(x509.UnknownAuthorityError)):
		return nil, cli.Fail(cli.ExitVerification, fmt.Errorf("no authority that is trusted here vouches for %s: give --other-ca FILE, the ca.crt of that region's hosts", told.Endpoints[0]))
	case err != nil:
		return nil, cli.FailAfter(err, "the other region: ")
	case there.Explain:
		d.ID, d.TransportKey = cli.Told("RegionId", protocol.ActionGetTransportKey), cli.Told("Fingerprint", protocol.ActionGetTransportKey)
	case cmp.Or(told.ID, d.ID) != d.ID:
		return nil, cli.Fail(cli.ExitVerification, fmt.Errorf("the endpoints of %s answer as %s: describe it anew", told.ID, d.ID))
	case cmp.Or(told.TransportKey, d.TransportKey) != d.TransportKey:
		return nil, cli.Fail(cli.ExitVerification, fmt.Errorf("%s has another transport key than its description says: describe it anew", d.ID))
	}
	return d, nil
}

// commit sets the pins, none if a region would refuse its own, and keeps the access key.
func (f *trustFlags) commit(ctx context.Context, s *cli.Session, pins []pin, key cli.AccessKey) error {
	view := trustView{Pins: pins, DryRun: f.dryRun}
	if key.AccessKeyID != "" {
		view.AccessKeyFile = cli.KeptKeyOf(pins[0].Region, pins[0].Trusts.ID)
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

func setPins(ctx context.Context, pins []pin, dryRun bool) error {
	done := ""
	for _, p := range pins {
		_, err := p.session.CallOwn(ctx, protocol.ActionTrustRegion, map[string]string{
			"Region": p.Trusts.ID, "Fingerprint": p.Trusts.TransportKey, "Endpoints": strings.Join(p.Trusts.Endpoints, ","),
			"CA": p.Trusts.CA, "DryRun": strconv.FormatBool(dryRun),
		}, nil)
		if answer, ok := errors.AsType[*client.Error](err); ok && answer.Code == protocol.CodeDryRunOperationError {
			continue
		}
		if err != nil {
			return cli.FailAfter(err, "%sregion %s: ", done, p.Region)
		}
		done = fmt.Sprintf("%s trusts %s, and the same command does the rest; ", p.Region, p.Trusts.ID)
	}
	return nil
}

func (view trustView) write(w io.Writer) {
	own := cli.Printable(view.Pins[0].Region)
	other := view.Pins[0].Trusts.ID
	trusts := "trusts"
	is := "is"
	last := "move data keys: meridian migrate run INPUT --out FILE --from " + own + " --to " + other
	if view.DryRun {
		trusts = "would trust"
		is = "would be"
		last = "nothing was done"
	}
	for _, p := range view.Pins {
		fmt.Fprintln(w, cli.Printable(p.Region), trusts, p.Trusts.ID)
		cli.Fields(w, "  transport key", p.Trusts.TransportKey, "  endpoints", strings.Join(p.Trusts.Endpoints, ", "))
	}
	if view.AccessKeyFile != "" {
		fmt.Fprintf(w, "the access key of %s %s kept on this host alone, in %s\n", other, is, view.AccessKeyFile)
	}
	fmt.Fprintln(w, last)
}
