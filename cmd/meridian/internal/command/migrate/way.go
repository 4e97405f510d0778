package migrate

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"meridian/cluster/migrate"
	"meridian/cluster/migrate/journal"
	"meridian/cluster/migrate/remote"
	"meridian/cluster/migrate/rowfile"
	"meridian/cmd/meridian/internal/cli"
)

// mover is a way to move data keys.
type mover interface {
	migrate.Method
	Plan(ctx context.Context, rows rowfile.Format, each func(journal.Failure) error) (*remote.Plan, error)
}

// openedWay is a way between two regions, and what is done with rows besides.
type openedWay struct {
	mover
	name     string // as journals have it
	from, to *remote.Region
	rules    migrate.Rules
	options  map[string]string // what decides about the output
}

// Close closes both sides.
func (w *openedWay) Close() { w.from.Close(); w.to.Close() }

// wayFlags say between which regions data keys travel and how, and what is done with rows besides.
type wayFlags struct {
	sides          migrateFlags
	transport      string
	mapping        []string
	name           string
	allowPlaintext bool
	contexts       []string
	skip           []string
}

func (f *wayFlags) addTo(c *cobra.Command) {
	f.sides.addTo(c)
	fl := c.Flags()
	fl.StringVar(&f.transport, "transport-key", "", "`KEY` of the destination under which data keys travel in the standard way")
	fl.StringArrayVar(&f.mapping, "map", nil, "`RULE` FROM => TO, which key takes the place of which, by alias, id or ARN; a star matches any text (default: alias/* => alias/*)")
	fl.StringVar(&f.name, "way", "", "`WAY` that data keys travel: native, standard or plaintext (default: native where both regions are Meridian and no --transport-key is given, else standard)")
	fl.BoolVar(&f.allowPlaintext, "allow-plaintext", false, "let data keys be in clear in the memory of this process, one at a time")
	fl.StringArrayVar(&f.contexts, "map-context", nil, "`RULE` NAME=VALUE that sets a name in the encryption context of every new ciphertext, or NAME that removes it")
	fl.StringArrayVar(&f.skip, "skip-key", nil, "`KEY` of the source whose rows stay as they are")
	cli.CompleteFlag(c, "way", wayNames)
}

// wayNames are the ways that there are.
var wayNames = []string{journal.WayNative, journal.WayStandard, journal.WayPlaintext}

// chosen is the way that the command line asks for; empty: whichever the regions have.
func (f *wayFlags) chosen() string {
	switch {
	case f.name != "":
		return f.name
	case f.allowPlaintext:
		return journal.WayPlaintext
	case f.transport != "":
		return journal.WayStandard
	}
	return ""
}

// check refuses a command line that does not fit the way. moves says whether data keys will be moved.
func (f *wayFlags) check(moves bool) error {
	switch way := f.chosen(); {
	case way != "" && !slices.Contains(wayNames, way):
		return cli.UsageError("--way %q: want native, standard or plaintext", way)
	case way == journal.WayPlaintext && !f.allowPlaintext && moves:
		return cli.UsageError("--way plaintext brings data keys in clear into the memory of this process: say --allow-plaintext if they may")
	case way != journal.WayPlaintext && f.allowPlaintext:
		return cli.UsageError("--allow-plaintext is for --way plaintext; the %s way never has a data key in clear", way)
	case way != journal.WayStandard && f.transport != "":
		return cli.UsageError("--transport-key is for the standard way, not for --way %s", way)
	case way == journal.WayStandard && f.transport == "":
		return cli.UsageError("--transport-key KEY names the RSA_2048 key of the destination under which data keys travel; meridian key create --spec RSA_2048 --usage encrypt makes one")
	}
	return nil
}

// open opens both regions and makes the way between them.
func (f *wayFlags) open(ctx context.Context, c *cobra.Command, p *cli.Printer) (*openedWay, error) {
	mapping, err := remote.ParseMapping(f.mapping)
	if err == nil && f.sides.from != "" {
		err = mapping.CheckSource(f.sides.from)
	}
	if err != nil {
		return nil, cli.UsageError("--map: %w", err)
	}
	contexts, err := migrate.ParseContextRules(f.contexts)
	if err != nil {
		return nil, cli.UsageError("--map-context: %w", err)
	}
	from, to, err := f.sides.open(ctx, c)
	if err != nil {
		return nil, err
	}
	tell := tellOf(p)
	from.OnUnresponsive, to.OnUnresponsive = tell, tell
	w := &openedWay{name: f.chosen(), from: from, to: to, options: map[string]string{"mapping": strings.Join(f.mapping, "; ")}}
	starting, started := context.WithTimeout(ctx, cmp.Or(f.sides.patience, remote.DefaultStartTimeout))
	defer started()
	err = f.identify(starting, w)
	if err == nil {
		err = f.connect(starting, w, mapping)
	}
	if err != nil {
		w.Close()
		return nil, err
	}
	skip, err := from.KeyIDs(starting, f.skip)
	if err != nil {
		w.Close()
		return nil, cli.FailAfter(f.sides.callError(err), "--skip-key: ")
	}
	w.rules = migrate.Rules{Region: from.ID, Skip: skip, Contexts: contexts}
	if len(contexts) > 0 {
		w.options["contexts"] = hiddenValues(f.contexts)
	}
	if len(f.skip) > 0 {
		w.options["skipped keys"] = strings.Join(f.skip, "; ")
	}
	return w, nil
}

// hiddenValues are NAME=VALUE texts, or names alone, as a journal has them: of values it says whether they are the same,
// for an encryption context may tell what is nobody else's business.
func hiddenValues(texts []string) string {
	hidden := make([]string, len(texts))
	for i, text := range texts {
		name, _, has := strings.Cut(text, "=")
		hidden[i] = name
		if has {
			sum := sha256.Sum256([]byte(text))
			hidden[i] += "=sha256:" + hex.EncodeToString(sum[:8])
		}
	}
	slices.Sort(hidden) // their order means nothing
	return strings.Join(hidden, "; ")
}

// identify finds out which sides are Meridian, and that none is another region than it is taken for.
func (f *wayFlags) identify(ctx context.Context, w *openedWay) error {
	for _, r := range []*remote.Region{w.from, w.to} {
		switch err := r.Identify(ctx); {
		case errors.Is(err, remote.ErrAnotherRegion):
			return cli.UsageError("%w", err)
		case err != nil:
			return f.sides.callError(err)
		}
	}
	return nil
}

// connect makes the way itself.
func (f *wayFlags) connect(ctx context.Context, w *openedWay, mapping remote.Mapping) error {
	if w.name == journal.WayPlaintext {
		w.mover = remote.NewPlaintext(w.from, w.to, mapping)
		return nil
	}
	if w.name != journal.WayStandard {
		return f.connectNative(ctx, w, mapping)
	}
	transport, err := remote.FindTransport(ctx, w.to, f.transport)
	if errors.Is(err, remote.ErrNoTransportKey) {
		return cli.UsageError("--transport-key: %w", err)
	}
	if err != nil {
		return cli.FailAfter(f.sides.callError(err), "transport key: ")
	}
	w.mover = remote.NewStandard(w.from, w.to, transport, mapping)
	w.options["transport key"] = transport.Key
	return nil
}

// connectNative makes the native way. Where it was not asked for and cannot be, the standard way has to be, and needs more.
func (f *wayFlags) connectNative(ctx context.Context, w *openedWay, mapping remote.Mapping) error {
	native, err := remote.NewNative(ctx, w.from, w.to, mapping)
	switch {
	case errors.Is(err, remote.ErrNotMeridian) && w.name == "":
		return cli.UsageError("%w; the standard way needs --transport-key KEY, an RSA_2048 key of %s", err, w.to.ID)
	case err != nil:
		return cli.FailAfter(f.sides.callError(err), "transport key: ")
	}
	w.mover = native
	w.name = journal.WayNative
	return nil
}

// warnOfPlaintext says once what somebody has allowed.
func (f *wayFlags) warnOfPlaintext(p *cli.Printer) {
	if f.chosen() == journal.WayPlaintext {
		fmt.Fprintln(p.Err, "warning: data keys are in clear in the memory of this process while they are moved; the journal and the report say so")
	}
}
