package migrate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"meridian/cluster/migrate/external"
	"meridian/cluster/migrate/journal"
	"meridian/cluster/migrate/remote"
	"meridian/cluster/migrate/undo"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/cmd/meridian/internal/target"
)

func (f *rollbackFlags) forceAdvice() string { return "pass --force to " + f.words().verb + " anyway" }

// checkKeys returns an error if the ciphertexts that the command writes would not decrypt. If there is no side to ask
// or the caller may not ask, it returns that reason instead, so that a user at a terminal can still go ahead. A
// regions file that the user has passed must work, and so must the credentials of an external source.
func (f *rollbackFlags) checkKeys(
	ctx context.Context, c *cobra.Command, p *cliout.Printer, undoLog undo.File, header journal.Header,
	groups []journal.GroupCount, oldRows remote.OldRows,
) (unchecked string, err error) {
	if f.force {
		return "", nil
	}
	mayLackAccess := !remote.IsExternal(f.asked) && f.regions.regionsFile == ""
	check, err := f.openAsked(ctx, c, p, header.Options[optionSourceAddress], oldRows)
	switch {
	case errors.Is(err, external.ErrNotConfigured):
		return err.Error(), nil
	case mayLackAccess && isNotConfigured(err):
		return fmt.Sprintf("%v. To check it, pass --regions FILE", err), nil
	case err != nil:
		return "", f.checkError(err)
	}
	keys, err := remote.OldKeys(undoLog, groups)
	if err != nil || len(keys) == 0 {
		return "", err
	}
	err = check(keys)
	if rowErr, ok := errors.AsType[*remote.OldRowError](err); ok {
		return "", f.oldRowError(header, rowErr)
	}
	switch err := f.regions.callError(err); {
	case ctx.Err() != nil:
		return "", f.checkError(clierr.Fail(clierr.ExitInterrupted, errors.New("interrupted")))
	case mayLackAccess && clierr.ExitCode(err) == clierr.ExitDenied:
		return err.Error(), nil
	case err != nil:
		return "", f.checkError(err)
	}
	unusable := slices.DeleteFunc(slices.Clone(keys), func(k *remote.OldKey) bool { return !isUnusable(k) })
	if len(unusable) > 0 {
		commands := " (meridian key undelete, meridian key enable)"
		if remote.IsExternal(f.asked) {
			commands = ""
		}
		return "", clierr.Fail(clierr.ExitVerification, fmt.Errorf(
			"nothing was %s, because %s cannot decrypt under %d of the %d %s key versions, such as %s: %s. Make "+
				"them usable again%s, or %s",
			f.words().done, f.asked, len(unusable), len(keys), f.words().age, describeOldKey(unusable[0]),
			unusable[0].Unusable, commands, f.forceAdvice(),
		))
	}
	if at := slices.IndexFunc(keys, func(k *remote.OldKey) bool { return k.Unchecked != "" }); at >= 0 {
		return describeOldKey(keys[at]) + ": " + keys[at].Unchecked, nil
	}
	return "", nil
}

// confirmUnchecked returns an error for keys that were not checked, unless the user confirms at a terminal. A dry run
// writes nothing, so it only says what the real command needs.
func (f *rollbackFlags) confirmUnchecked(c *cobra.Command, p *cliout.Printer, reason string) error {
	if !f.dryRun && !cliout.IsTerminal(c.InOrStdin()) {
		return f.checkError(clierr.UsageError("%s", reason))
	}
	words := f.words()
	p.WarnAlways(
		"It was not checked that %s can still decrypt the %s ciphertexts: %s. Without that check, a script needs --force.",
		f.asked, words.age, strings.TrimSuffix(reason, "."),
	)
	if f.dryRun {
		return nil
	}
	return cli.ConfirmInRegion(c.InOrStdin(), p.Err, f.asked, "yes", words.verb+" without that check")
}

// reversedGroups returns the groups with their sources and targets exchanged.
func reversedGroups(groups []journal.GroupCount) []journal.GroupCount {
	reversed := make([]journal.GroupCount, len(groups))
	for i, g := range groups {
		reversed[i] = journal.GroupCount{Source: g.Target, Target: g.Source, Counts: g.Counts}
	}
	return reversed
}

// isNotConfigured reports whether an error from looking up a region comes from this machine's setup, and not from an
// outage or an interruption.
func isNotConfigured(err error) bool {
	isOutage := clierr.ExitCode(err) == clierr.ExitUnavailable && !errors.Is(err, target.ErrDevDied)
	return err != nil && !isOutage && !errors.Is(err, context.Canceled)
}

// openAsked returns a function that has the side in f.asked check keys and rows, and then closes the
// connections. An external source must have the address that the run has used.
func (f *rollbackFlags) openAsked(
	ctx context.Context, c *cobra.Command, p *cliout.Printer, address string, oldRows remote.OldRows,
) (check func([]*remote.OldKey) error, err error) {
	if remote.IsExternal(f.asked) {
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
	targets, err := f.regions.targets(ctx, c, f.asked)
	return func(keys []*remote.OldKey) error {
		region, err := f.regions.newRegion(f.asked, targets[0], p)
		if err != nil {
			return err
		}
		defer region.Close()
		if err := f.regions.identify(ctx, region); err != nil {
			return err
		}
		checkKeys := region.CheckKeys
		if f.redo {
			checkKeys = region.CheckNewKeys
		}
		if err := checkKeys(ctx, keys); err != nil || slices.ContainsFunc(keys, isUnusable) {
			return err
		}
		return region.TryReimportedKeys(ctx, keys, oldRows)
	}, err
}

// checkError explains an error that has kept the keys from being checked.
func (f *rollbackFlags) checkError(err error) error {
	return clierr.Wrap(
		err, "nothing was %s, because the %s keys could not be checked (%s): ", f.words().done, f.words().age,
		f.forceAdvice(),
	)
}

func isUnusable(k *remote.OldKey) bool { return k.Unusable != "" }

func describeOldKey(k *remote.OldKey) string {
	if k.Version == "" {
		return "key " + cmp.Or(k.Key, "unknown")
	}
	return fmt.Sprintf("version %s of key %s", k.Version, k.Key)
}
