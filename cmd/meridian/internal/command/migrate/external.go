package migrate

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"meridian/cluster/migrate/external"
	"meridian/cluster/migrate/remote"
	"meridian/cluster/migrate/rowfile"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
)

// externalHelp ends the help of the commands that accept an external source.
const externalHelp = `

Vault and AWS KMS: --from vault:MOUNT/KEY and --from aws:REGION name an external
source, whose address and credentials come from that service's usual variables.
They need --allow-plaintext. See docs/guides/move-in.md.`

// optionSourceAddress is the option of a journal that keeps a run from being continued with another Vault.
const optionSourceAddress = "address of the source"

// fromVault reports whether the source is Vault or OpenBao.
func (f *regionFlags) fromVault() bool { return strings.HasPrefix(f.from, rowfile.VaultPrefix) }

// checkExternal rejects the flags that do not fit the kind of source.
func (f *regionFlags) checkExternal(c *cobra.Command) error {
	isExternal := remote.IsExternal(f.from)
	for _, rule := range []struct {
		fits   bool
		reason string
		flags  []string
	}{
		{f.fromVault(), "requires --from vault:MOUNT/KEY", []string{"col-associated-data", "vault-context", "vault-associated-data"}},
		{strings.HasPrefix(f.from, rowfile.AWSPrefix), "requires a source aws:REGION", []string{"aws-instance-metadata"}},
		{isExternal, "requires --from vault:MOUNT/KEY or --from aws:REGION", []string{"col-source-key", "source-key-column"}},
		{!isExternal, "applies only if the source is a region", []string{"skip-key", "tag", "transport-key", "open"}},
	} {
		if at := slices.IndexFunc(rule.flags, c.Flags().Changed); at >= 0 && !rule.fits {
			return clierr.UsageError("--%s %s", rule.flags[at], rule.reason)
		}
	}
	if !isExternal && strings.Contains(f.from, "/") {
		return clierr.UsageError("--from must be the id of a region, vault:MOUNT/KEY or aws:REGION")
	}
	if remote.IsExternal(f.to) {
		return clierr.UsageError("--to must be a region; to leave Meridian, use meridian decrypt --batch")
	}
	return nil
}

// openExternal opens the external source, and prints its endpoint even with --quiet, because the files that --aws
// writes for Meridian's own AWS API set the same variables.
func (f *regionFlags) openExternal(
	ctx context.Context, p *cliout.Printer, warnOfMove func(string, ...any),
) (external.Source, error) {
	source, err := external.Open(ctx, external.Config{
		Name: f.from, Timeout: f.timeout, InstanceMetadata: f.instanceMetadata, Warn: p.WarnAlways,
		WarnOfMove: warnOfMove,
	})
	if err != nil {
		return nil, clierr.UsageError("--from %s: %w", f.from, err)
	}
	fmt.Fprintln(p.Err, cliout.Printable("source "+f.from+": "+source.Describe()))
	f.isCredential = source.IsCredential
	f.setUp(source.Service(), p)
	return source, nil
}

// connectExternal opens an external source and the destination, and stores them and their method in w.
func (f *methodFlags) connectExternal(
	ctx context.Context, c *cobra.Command, p *cliout.Printer, w *transfer, mapping remote.Mapping,
) error {
	source, err := f.regions.openExternal(ctx, p, p.WarnAlways)
	if err != nil {
		return err
	}
	w.from = source.Service()
	w.options[optionSourceAddress] = source.Address()
	w.closers = append(w.closers, source.Close)
	regions, err := f.regions.open(ctx, c, p, f.regions.to)
	if err != nil {
		return err
	}
	w.to = regions[0]
	w.closers = append(w.closers, w.to.Close)
	if slices.ContainsFunc(w.to.Endpoints(), func(e string) bool { return sameHost(e, w.from.Endpoints()[0]) }) {
		return clierr.UsageError(
			"the source's endpoint is that of the destination %s; unset the variables that point to Meridian", w.to.ID,
		)
	}
	ctx, cancel := f.regions.startContext(ctx)
	defer cancel()
	if err := f.regions.identify(ctx, w.to); err != nil {
		return err
	}
	w.plannableMethod, err = remote.NewMoveIn(ctx, source, w.to, mapping)
	if errors.Is(err, remote.ErrNotMeridian) {
		return clierr.UsageError("rows of %s can move only to Meridian, and %s is another service", f.regions.from, w.to.ID)
	}
	if err == nil {
		err = source.Check(ctx)
	}
	return f.regions.callError(err)
}

// sameHost reports whether two URLs have the same host and port.
func sameHost(a, b string) bool {
	first, errFirst := url.Parse(a)
	second, errSecond := url.Parse(b)
	return errFirst == nil && errSecond == nil && strings.EqualFold(first.Host, second.Host)
}
