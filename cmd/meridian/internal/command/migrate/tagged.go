package migrate

import (
	"context"
	"slices"
	"strings"

	"meridian/cluster/migrate"
	"meridian/cluster/migrate/journal"
	"meridian/cluster/migrate/remote"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/crypto"
)

const tagHelp = `

Some of the keys: --tag moves only the rows under the source's keys that have the
tag when the command starts. Rows under other keys, and under keys that are deleted
or pending deletion, count as skipped. Rows of the destination count as kept. This
needs kms:ListKeys, and kms:ListResourceTags on all keys of the source.`

// selectTagged restricts a transfer to the source's keys that have the tags and are not pending deletion. It fails if
// further keys may have the tags. The journal records the tags and not the keys, so that a run can be resumed after keys
// have come and gone.
func (f *methodFlags) selectTagged(ctx context.Context, p *cliout.Printer, from *remote.Region, w *transfer) error {
	w.options["tags"] = strings.Join(slices.Compact(slices.Sorted(slices.Values(f.tags))), "; ")
	if f.surveyed.tagged != nil {
		w.rules.Only = f.surveyed.tagged
		return nil
	}
	starting, cancel := f.regions.startContext(ctx)
	defer cancel()
	if err := f.regions.identify(starting, from); err != nil {
		return err
	}
	if !from.IsMeridian() {
		return clierr.UsageError("only Meridian can list keys by tag; use --skip-key")
	}
	s, err := w.openSession(p, f.regions.source)
	if err != nil {
		return err
	}
	set, err := s.FindKeys(ctx, nil, f.tags)
	if err != nil {
		return err
	}
	set.CheckComplete(ctx)
	w.rules.Only = &migrate.Selection{Keys: map[crypto.KeyID]bool{}}
	if !f.regions.isWithinRegion() {
		w.rules.Only.Destination = f.regions.to
	}
	for _, k := range set.Keys {
		if err := k.Err(); err != nil {
			return clierr.Wrap(err, "key %s: ", k.ID)
		}
		id, _ := crypto.ParseKeyID(k.ID) // the region has returned it
		w.rules.Only.Keys[id] = k.Key.State != "PendingDeletion"
	}
	return set.Err()
}

// countSkippedEarlier counts the rows that an earlier start of a run has skipped, and that the rules now select.
func countSkippedEarlier(rules migrate.Rules, groups []journal.GroupCount) (rows int64) {
	if rules.Only == nil {
		return 0
	}
	for _, g := range groups {
		_, version, _ := strings.Cut(g.Source, "/")
		key, _, _ := strings.Cut(version, "/")
		if rules.Only.Has(key) && !rules.Skip[key] {
			rows += g.Skipped
		}
	}
	return rows
}
