package migrate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/cmd/meridian/internal/migrate/external"
	"meridian/cmd/meridian/internal/migrate/journal"
	"meridian/cmd/meridian/internal/migrate/remote"
	"meridian/cmd/meridian/internal/migrate/undo"
)

const forceAdvice = "pass --force to roll back anyway"

// checkOldKeys returns an error unless the source would decrypt the ciphertexts that a rollback restores. It
// only warns if there is no source to ask or the caller may not ask, so that scripts without access to a region still
// work. A regions file that the user has passed must work, and so must the credentials of an external source.
func (f *rollbackFlags) checkOldKeys(
	ctx context.Context, c *cobra.Command, p *cliout.Printer, undoLog undo.File, header journal.Header,
	groups []journal.GroupCount, oldRows remote.OldRows,
) error {
	warn := func(reason string) {
		p.WarnAlways("It was not checked that %s can still decrypt the old ciphertexts: %s", f.regions.from, reason)
	}
	if f.force {
		warn("--force is set")
		return nil
	}
	mayLackAccess := !remote.IsExternal(f.regions.from) && f.regions.regionsFile == ""
	check, err := f.openSource(ctx, c, p, header.Options[optionSourceAddress], oldRows)
	switch {
	case errors.Is(err, external.ErrNotConfigured):
		warn(err.Error())
		return nil
	case mayLackAccess && isNotConfigured(err):
		warn(fmt.Sprintf("%v. To check it, pass --regions FILE.", err))
		return nil
	case err != nil:
		return sourceError(err)
	}
	keys, err := remote.OldKeys(undoLog, groups)
	if err != nil || len(keys) == 0 {
		return err
	}
	err = check(keys)
	if rowErr, ok := errors.AsType[*remote.OldRowError](err); ok {
		return f.oldRowError(header, rowErr)
	}
	switch err := f.regions.callError(err); {
	case ctx.Err() != nil:
		return sourceError(clierr.Fail(clierr.ExitInterrupted, errors.New("interrupted")))
	case mayLackAccess && clierr.ExitCode(err) == clierr.ExitDenied:
		warn(err.Error())
		return nil
	case err != nil:
		return sourceError(err)
	}
	unusable := slices.DeleteFunc(slices.Clone(keys), func(k *remote.OldKey) bool { return !isUnusable(k) })
	if len(unusable) > 0 {
		commands := " (meridian key undelete, meridian key enable)"
		if remote.IsExternal(f.regions.from) {
			commands = ""
		}
		return clierr.Fail(clierr.ExitVerification, fmt.Errorf(
			"nothing was restored, because %s cannot decrypt under %d of the %d old key versions, such as %s: %s. Make "+
				"them usable again%s, or %s",
			f.regions.from, len(unusable), len(keys), describeOldKey(unusable[0]), unusable[0].Unusable, commands,
			forceAdvice,
		))
	}
	if at := slices.IndexFunc(keys, func(k *remote.OldKey) bool { return k.Unchecked != "" }); at >= 0 {
		warn(describeOldKey(keys[at]) + ": " + keys[at].Unchecked)
	}
	return nil
}

// isNotConfigured reports whether an error from looking up a region comes from this machine's setup, and not from an
// outage or an interruption.
func isNotConfigured(err error) bool {
	isOutage := clierr.ExitCode(err) == clierr.ExitUnavailable && !errors.Is(err, cli.ErrDevDied)
	return err != nil && !isOutage && !errors.Is(err, context.Canceled)
}

// openSource returns a function that has the source of the run check keys and old rows, and then closes the
// connections. An external source must have the address that the run has used.
func (f *rollbackFlags) openSource(
	ctx context.Context, c *cobra.Command, p *cliout.Printer, address string, oldRows remote.OldRows,
) (check func([]*remote.OldKey) error, err error) {
	if remote.IsExternal(f.regions.from) {
		source, err := f.regions.openExternal(ctx, p, func(string, ...any) {}) // no row gets a new ciphertext
		if err == nil && source.Address() != address {
			err = clierr.UsageError("the run has used the source at %s, not at %s", address, source.Address())
		}
		return func(keys []*remote.OldKey) error {
			defer source.Close()
			if err := remote.CheckSourceKeys(ctx, source, keys); err != nil || slices.ContainsFunc(keys, isUnusable) {
				return err
			}
			return remote.DecryptOldRows(ctx, source, oldRows)
		}, err
	}
	targets, err := f.regions.targets(ctx, c, f.regions.from)
	return func(keys []*remote.OldKey) error {
		region, err := f.regions.newRegion(f.regions.from, targets[0], p)
		if err != nil {
			return err
		}
		defer region.Close()
		if err := f.regions.identify(ctx, region); err != nil {
			return err
		}
		if err := region.CheckKeys(ctx, keys); err != nil || slices.ContainsFunc(keys, isUnusable) {
			return err
		}
		return region.TryReimportedKeys(ctx, keys, oldRows)
	}, err
}

// sourceError explains an error that has kept the old keys from being checked.
func sourceError(err error) error {
	return clierr.Wrap(err, "nothing was restored, because the old keys could not be checked (%s): ", forceAdvice)
}

func isUnusable(k *remote.OldKey) bool { return k.Unusable != "" }

func describeOldKey(k *remote.OldKey) string {
	if k.Version == "" {
		return "key " + cmp.Or(k.Key, "unknown")
	}
	return fmt.Sprintf("version %s of key %s", k.Version, k.Key)
}
