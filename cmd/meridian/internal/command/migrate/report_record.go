package migrate

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"meridian/cluster/api/client"
	"meridian/cluster/migrate/journal"
	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/cmd/meridian/internal/kms"
	"meridian/cmd/meridian/internal/target"
)

// recordFlags select the region in whose audit log a report's digest is recorded.
type recordFlags struct {
	wanted              bool
	region, regionsFile string
}

func (f *recordFlags) addTo(c *cobra.Command) {
	fl := c.Flags()
	fl.BoolVar(&f.wanted, "record", false, "store the report's SHA-256 in a region's audit log")
	fl.StringVar(&f.region, "region", "", "`ID` of the region for --record (default: the run's destination)")
	fl.StringVar(
		&f.regionsFile, "regions", "",
		"`FILE` that describes the region for --record (default: this host's region and the regions it "+
			"trusts, or the dev instance)",
	)
}

func (f *recordFlags) check() error {
	if !f.wanted && cmp.Or(f.region, f.regionsFile) != "" {
		return clierr.UsageError("--region and --regions require --record")
	}
	return nil
}

// record sends the report's SHA-256 to the region. It is called after the report has been written, so that the audit
// log never vouches for a report that does not exist.
func (f *recordFlags) record(
	ctx context.Context, c *cobra.Command, p *cliout.Printer, header journal.Header, runReport []byte,
) error {
	sum := sha256.Sum256(runReport)
	region := cmp.Or(f.region, header.To)
	digest := hex.EncodeToString(sum[:])
	resp, err := f.send(ctx, c, region, digest)
	apiErr, ok := errors.AsType[*client.Error](err)
	if ok && (strings.HasPrefix(apiErr.Code, "InvalidAction") || apiErr.Code == protocol.CodeInvalidVersion) {
		err = fmt.Errorf(
			"the region is another service, and has no audit log; choose another "+
				"region with --region %s",
			cliout.ShellQuote(header.From),
		)
	}
	if err != nil {
		return clierr.Wrap(err, "the report was written, but not recorded in %s: ", region)
	}
	p.Warn("Recorded in the audit log of %s: SHA-256 %s, request %s.", region, digest, resp.RequestID)
	return nil
}

// send calls RecordReport in the region.
func (f *recordFlags) send(
	ctx context.Context, c *cobra.Command, region, digest string,
) (resp kms.ResponseInfo, err error) {
	flags := target.ClientFlags{RegionsFile: f.regionsFile, Timeout: client.DefaultTimeout}
	targets, err := cli.NewResolver(&flags, c.InOrStdin()).Targets(ctx, region)
	if errors.Is(err, target.ErrNoEndpoint) {
		return resp, clierr.UsageError(
			"run this command on a host of that region or of a region that trusts it, or pass " +
				"--regions FILE that describes it",
		)
	} else if err != nil {
		return resp, err
	}
	s, err := new(cli.Session).WithTarget(targets[0])
	if err != nil {
		return resp, err
	}
	defer s.Client.Close()
	return s.RecordReport(ctx, digest)
}
