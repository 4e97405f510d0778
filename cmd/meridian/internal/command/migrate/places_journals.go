package migrate

import (
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"meridian/cluster/migrate/journal"
	"meridian/cluster/migrate/table"
	"meridian/cluster/migrate/undo"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/places"
)

const journalsHelp = `

The journal may also be the directory of a run with --places, or the subdirectory
of one of its starts. The command then covers every journal in it.`

// journalsIn returns the journals of a directory, the oldest first. It fails if there are none.
func journalsIn(dir string) ([]string, error) {
	if !isDir(dir) {
		return nil, clierr.UsageError("with --places, --journal must be the directory of the runs")
	}
	paths, err := places.Journals(dir)
	if err == nil && len(paths) == 0 {
		return nil, clierr.Fail(clierr.ExitNotFound, fmt.Errorf("%s has no journals: no run has changed a row", dir))
	}
	return paths, journalError(dir, err)
}

// partOf returns the part for a journal of a directory.
func partOf[V textResult](path string, h journal.Header) *part[V] {
	return &part[V]{Place: h.Options[optionTable] + "." + h.Options[optionColumn], Journal: path}
}

// eachJournal calls do for the journals of a directory, the newest first.
func (l *loop[V]) eachJournal(dir string, do func(*part[V], journal.Header, journal.History) error) error {
	paths, err := journalsIn(dir)
	if err != nil {
		return err
	}
	for _, path := range slices.Backward(paths) {
		header, history, err := readJournal(path)
		if err != nil {
			return err
		}
		if err := do(partOf[V](path, header), header, history); err != nil {
			return err
		}
	}
	return l.failure
}

// statusOfAll implements `meridian migrate status DIR`.
func statusOfAll(l *loop[runView], dir string) error {
	return l.eachJournal(dir, func(p *part[runView], _ journal.Header, _ journal.History) error {
		return l.run(p, p.Journal, func() error { return writeStatus(l.printer, p, p.Journal, nil) })
	})
}

// rollBackAll implements `meridian migrate rollback` for a directory.
func (f *rollbackFlags) rollBackAll(c *cobra.Command, l *loop[rollbackView]) error {
	file, err := f.table.readPlaces()
	if err != nil {
		return err
	}
	if isDir(f.journal) {
		lock, err := places.Lock(f.journal)
		if err != nil {
			return clierr.UsageError("--journal: %w", err)
		}
		defer func() { _ = lock.Close() }() // opened read-only
	}
	hasLater := map[string]bool{}
	return l.eachJournal(f.journal, func(p *part[rollbackView], header journal.Header, history journal.History) error {
		status, err := undo.ReadStatus(p.Journal, header, history)
		place := p.Place + " " + header.Options[optionExtract] + " " + header.Options[optionWhere]
		switch {
		case err != nil:
			return err
		case status.Ended && status.Left == 0: // the rollback of an earlier run may have changed its rows since
			l.printer.Warn("%s: already rolled back", p.Journal)
			return nil
		case f.dryRun && hasLater[place]:
			l.printer.Warn("%s: not counted, because its rows depend on the rollback of a later run", p.Journal)
			return nil
		}
		hasLater[place] = true
		f.context, _ = constantsOf(header, file) // only the check of a key that was imported again needs them
		f.table = f.table.withSpec(table.Spec{})
		f.journal = p.Journal
		f.part = p
		return l.run(p, p.Journal, func() error { return f.run(c) })
	})
}

// constantsOf finds the constants of a run's context in a file, because the run's journal has only their hashes.
func constantsOf(h journal.Header, file *places.File) (constants []string, ok bool) {
	recorded := h.Options[journal.OptionContext]
	for _, e := range file.Places {
		if journal.RedactValues(e.Context) == recorded {
			return e.Context, true
		}
	}
	return nil, recorded == ""
}

// placesAdvice says how to supply the constants of a run's context for a directory of journals.
func placesAdvice(h journal.Header) string {
	return fmt.Sprintf("pass --places FILE with the context of that run, %q", h.Options[journal.OptionContext])
}

// verifyAll implements `meridian migrate verify` for a directory.
func (f *verifyFlags) verifyAll(c *cobra.Command, l *loop[verifyView]) error {
	file, err := f.table.readPlaces()
	if err != nil {
		return err
	}
	var compared int64
	err = l.eachJournal(f.journal, func(p *part[verifyView], header journal.Header, _ journal.History) error {
		constants, ok := constantsOf(header, file)
		if !ok {
			return clierr.UsageError("%s: %s", p.Journal, placesAdvice(header))
		}
		f.table = tableFlags{db: f.table.db, url: f.table.url, constants: constants}
		f.method.regions.from = header.From // a directory may have both a move and a rotation
		f.method.regions.to = header.To
		f.source = &tableSource{flags: &f.table}
		f.journal = p.Journal
		f.part = p
		err := l.run(p, p.Journal, func() error { return f.run(c, nil) })
		if p.Result != nil {
			compared += p.Result.Checked
		}
		return err
	})
	if err == nil && compared == 0 {
		return clierr.Fail(clierr.ExitVerification,
			errors.New("all moved rows are gone, or were changed or rolled back, so nothing could be verified"))
	}
	return err
}
