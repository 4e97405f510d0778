package migrate

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"slices"
	"strings"
	"sync"

	"github.com/spf13/cobra"

	"meridian/cluster/migrate"
	"meridian/cluster/migrate/journal"
	"meridian/cluster/migrate/remote"
	"meridian/cluster/migrate/rowfile"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/cmd/meridian/internal/kms"
	"meridian/crypto"
)

const comparisonHelp = `

Another key in the same region: The command first compares both keys. It refuses
if a replica or partner has the old key and cannot use the new one, unless you
pass --accept-lost-regions or resume a run. It warns if the key policies differ
or a user would lose Decrypt, and says what it could not check.

For any source, it warns if a destination key has not reached its own partner or
one of its replicas.`

// maxAccessComparisons limits the pairs of keys whose policies and users are compared, because each comparison makes
// the node read all users. Regions are always compared.
const maxAccessComparisons = 1000

// UserCheck returns warnings about the users that can decrypt under one key, but not under another.
type UserCheck func(ctx context.Context, s *cli.Session, from, to string) []string

// keyComparison compares the old and the new key of rows that stay in their region.
type keyComparison struct {
	acceptsLoss bool
	users       UserCheck
	session     *cli.Session
	regions     *kms.MoveCheck
	moved       []journal.GroupCount // by earlier starts of the run

	mu      sync.Mutex
	results map[remote.KeyMove]func() error // each compares its pair once
}

func (k *keyComparison) addTo(c *cobra.Command, users UserCheck) {
	k.users = users
	c.Flags().BoolVar(&k.acceptsLoss, "accept-lost-regions", false,
		"within one region, move rows to a key that a replica or partner of their old key cannot use")
}

// attach makes a transfer check the regions of its destination keys and, within one region, compare the keys of its
// rows.
func (k *keyComparison) attach(ctx context.Context, p *cliout.Printer, sides *regionFlags, w *transfer) (err error) {
	k.session, err = w.openSession(p, sides.destination)
	if err != nil {
		return err
	}
	if err := w.addRegionCheck(ctx, k.session, sides.source); err != nil {
		return err
	}
	if method, ok := w.plannableMethod.(*remote.ReEncrypt); ok {
		k.regions = w.check
		if k.results == nil { // the parts of a loop share them
			k.results = map[remote.KeyMove]func() error{}
		}
		method.CompareKeys = k.compareOnce
	}
	return nil
}

// compareOnce compares a pair of keys on its first call. Other pairs do not wait for that.
func (k *keyComparison) compareOnce(ctx context.Context, from, to string) error {
	pair := remote.KeyMove{From: from, To: to}
	k.mu.Lock()
	result, isKnown := k.results[pair]
	if !isKnown {
		earlier := len(k.results)
		result = sync.OnceValue(func() error { return k.compare(ctx, from, to, earlier) })
		k.results[pair] = result
	}
	k.mu.Unlock()
	return result()
}

// compare prints the differences between two keys, and returns an error if no row may move between them. earlier is the
// number of pairs before this one.
func (k *keyComparison) compare(ctx context.Context, from, to string, earlier int) error {
	s := k.session
	onlyWarns := k.acceptsLoss || k.movedEarlier(from, to)
	var lost, pending []string
	old, err := s.Describe(ctx, from)
	if err == nil && old.MultiRegion != nil {
		lost, pending, err = s.CompareRegions(ctx, old, to)
		id, _ := crypto.ParseKeyID(to) // the region has returned it
		k.regions.Report(id, pending)
	}
	if err != nil {
		isPermanent := cli.IsPermissionDenied(err) || clierr.ExitCode(err) == clierr.ExitNotFound || remote.IsCorrupt(err)
		if !onlyWarns && !isPermanent {
			return clierr.Wrap(err, "comparing the regions of keys %s and %s: ", from, to)
		}
		s.WarnAlways("not checked: whether key %s is in all regions of key %s (%v)", to, from, err)
	}
	switch {
	case earlier < maxAccessComparisons:
		k.warnOfAccess(ctx, from, to)
		k.warnOfReplicas(ctx, old)
	case earlier == maxAccessComparisons:
		s.WarnAlways("not checked: the key policies and users after the first %d pairs of keys. To compare the "+
			"others, run meridian migrate plan on parts of the rows", earlier)
	}
	if len(lost) > 0 && !onlyWarns {
		return rowfile.RowErrorf(kms.CodeLostRegion, "%s; or pass --accept-lost-regions", strings.Join(lost, "; "))
	}
	for _, text := range lost {
		s.WarnAlways("moved rows may not decrypt everywhere: %s", text)
	}
	return nil
}

// movedEarlier reports whether an earlier start of the run has moved rows between two keys.
func (k *keyComparison) movedEarlier(from, to string) bool {
	hasMoved := func(g journal.GroupCount) bool {
		return g.Moved > 0 && strings.Contains(g.Source, from) && strings.Contains(g.Target, to)
	}
	return slices.ContainsFunc(k.moved, hasMoved)
}

// compareAll compares several pairs of keys at a time, and returns the first error. It starts no more after an error.
func (k *keyComparison) compareAll(ctx context.Context, moves []remote.KeyMove) error {
	starting, stop := context.WithCancel(ctx)
	defer stop()
	return cmp.Or(cli.Concurrently(starting, k.session, moves, func(_ int, move remote.KeyMove) error {
		err := k.compareOnce(ctx, move.From, move.To)
		if err != nil {
			stop()
		}
		return err
	})...)
}

// compareRows compares the keys of all rows.
func (k *keyComparison) compareRows(ctx context.Context, method *remote.ReEncrypt, rows rowfile.Format) error {
	moves, err := method.KeyMoves(ctx, rows)
	if err != nil {
		return err
	}
	return k.compareAll(ctx, moves)
}

// warnOfAccess compares the key policies and the users of two keys.
func (k *keyComparison) warnOfAccess(ctx context.Context, from, to string) {
	s := k.session
	before, _, errBefore := s.KeyPolicy(ctx, from)
	after, _, errAfter := s.KeyPolicy(ctx, to)
	switch err := cmp.Or(errBefore, errAfter); {
	case err != nil:
		s.WarnAlways("not checked: the key policies of %s and %s (%v)", from, to, err)
	case cli.CanonicalJSON(strings.ReplaceAll(before.Text, from, to)) != cli.CanonicalJSON(after.Text):
		s.WarnAlways("the key policies of %s and %s differ, so a user that the old key denies may decrypt the moved "+
			"rows. Compare them with meridian key policy get", from, to)
	}
	for _, text := range k.users(ctx, s, from, to) {
		s.WarnAlways("%s", text)
	}
}

// warnOfReplicas names the regions of a key that have their own key policies and users.
func (k *keyComparison) warnOfReplicas(ctx context.Context, old kms.Key) {
	if !old.IsShared() {
		return
	}
	for _, region := range old.MultiRegion.Regions {
		isPartner := old.Pairing.IsPaired() && slices.Contains(k.session.PartnerIDs(ctx), region)
		if region != old.Region && !isPartner {
			k.session.WarnAlways("not checked: the key policies and users in %s, which has its own for key %s. To "+
				"compare them, run meridian migrate plan there", region, old.ID)
		}
	}
}

// compareKeys sets up the comparison for a run. Only the rows show which keys are involved, so a new run reads them
// once before it writes anything. A stream cannot be read twice, so only the keys that --map names are compared
// first, and the others as they appear. A resumed stream compares all keys as they appear, because an alias may name
// another key by now.
func (f *runFlags) compareKeys(ctx context.Context, c *cobra.Command, input *rowInput, w *transfer) error {
	p := f.output.Printer(c)
	sides := &f.method.regions
	if err := f.keys.attach(ctx, p, sides, w); err != nil {
		return err
	}
	method, ok := w.plannableMethod.(*remote.ReEncrypt)
	if !ok {
		return nil
	}
	isStream := input.stop != nil
	named := method.NamedMoves
	if !f.restart && !f.toStdout() {
		_, history, err := journal.Read(f.journalPath())
		if !errors.Is(err, fs.ErrNotExist) { // the run reports a journal that it cannot read
			f.keys.moved = history.Groups
			f.keys.acceptsLoss = f.keys.acceptsLoss || !isStream && len(history.Starts) > 0
			named = nil
		}
	}
	if isStream {
		if err := f.keys.compareAll(ctx, named); err != nil {
			return clierr.Wrap(sides.callError(err), "no row was moved: ")
		}
		return nil
	}
	mayChangeKeys := len(f.method.mapping) > 0 || f.source.mayNameKeys()
	if f.keys.acceptsLoss || !mayChangeKeys {
		return nil
	}
	quiet := *p
	quiet.Quiet = true // the run prints the same notices
	rows, end, err := f.source.read(ctx, &quiet, sides)
	if errors.Is(err, rowfile.ErrInputCorrupt) {
		return clierr.Fail(clierr.ExitFailed, err)
	}
	if err != nil {
		return err
	}
	err = errors.Join(f.keys.compareRows(ctx, method, migrate.RuledFormat{Format: rows, Rules: w.rules}), end())
	switch {
	case err == nil:
		return nil
	case ctx.Err() != nil, isUsageError(err):
		return openError(ctx, "input", err)
	}
	return clierr.Wrap(sides.callError(err), "no row was moved: ")
}
