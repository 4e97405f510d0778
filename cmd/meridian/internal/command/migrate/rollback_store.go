package migrate

import (
	"context"
	"errors"
	"fmt"
	"io/fs"

	"meridian/cluster/migrate"
	"meridian/cluster/migrate/journal"
	"meridian/cluster/migrate/rowdir"
	"meridian/cluster/migrate/table"
	"meridian/cluster/migrate/undo"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
)

// changedStore is the table or directory that a run has changed in place. The caller of each method must call end.
type changedStore interface {
	// openRestorer opens the store for writing.
	openRestorer(ctx context.Context, p *cliout.Printer, undoLog undo.File) (to undo.Restorer, end func() error, err error)
	// openWithContexts opens the store to read the rows' encryption contexts.
	openWithContexts(ctx context.Context, p *cliout.Printer) (store pairReader, end func() error, err error)
}

// pairReader reads the rows that an undo log names.
type pairReader interface {
	Pairs(undo.File) (*undo.Pairs, error)
}

// chooseStore returns the store that a journal's header names, or says why its run cannot be rolled back.
func (f *rollbackFlags) chooseStore(h journal.Header) (changedStore, error) {
	switch {
	case f.keepModTime && !journal.IsDirRun(h):
		return nil, clierr.UsageError("--keep-mtime applies only to a run over a directory")
	case f.table.given():
		return changedTable{f, h}, nil
	case journal.IsTableRun(h):
		return nil, clierr.UsageError("--db URL is required to roll back a table")
	case h.Output != "":
		return nil, clierr.UsageError(
			"there is nothing to roll back: this run wrote %s and did not change its input %s", h.Output, h.Input,
		)
	case !journal.IsDirRun(h):
		return nil, clierr.UsageError(
			"this run passed its rows to a program (%s); only that program can restore the "+
				"ciphertexts that it replaced", h.Input,
		)
	}
	return changedDir{f, h}, nil
}

type changedTable struct {
	flags  *rollbackFlags
	header journal.Header
}

func (s changedTable) openRestorer(
	ctx context.Context, p *cliout.Printer, undoLog undo.File,
) (undo.Restorer, func() error, error) {
	if err := s.flags.table.applyHeader(s.header); err != nil {
		return nil, nil, err
	}
	// The undo log says which rows to restore. Their context is only read back.
	s.flags.table.spec.Where = ""
	s.flags.table.spec.To = ""
	s.flags.table.spec.SourceKey = ""
	status, err := undoLog.Status()
	if err != nil {
		return nil, nil, err
	}
	want := table.EvidenceOfMove
	if status.Begun || s.flags.force {
		want = table.EvidenceIfLogged
	}
	t, err := s.flags.table.openOfRun(ctx, p, undoLog, want)
	if errors.Is(err, table.ErrNoTable) && s.flags.force { // a column of the context may have been renamed since
		s.flags.table.spec.Context = ""
		s.flags.table.spec.Entries = nil
		t, err = s.flags.table.openOfRun(ctx, p, undoLog, want)
	}
	if err != nil {
		return nil, nil, err
	}
	if err := t.CheckWritable(ctx); err != nil {
		t.Close()
		return nil, nil, tableError(err)
	}
	if err := t.CheckKeepsColumns(); err != nil { // getting the rows back matters more
		p.WarnAlways("%v", err)
	}
	return t, closer(t), nil
}

func (s changedTable) openWithContexts(ctx context.Context, p *cliout.Printer) (pairReader, func() error, error) {
	flags := tableFlags{db: s.flags.table.db, url: s.flags.table.url, constants: s.flags.context}
	if err := flags.applyHeader(s.header); err != nil {
		return nil, nil, err
	}
	flags.spec.Where = "" // the undo log says which rows the run has changed
	flags.spec.To = ""
	t, err := flags.open(ctx, p)
	return t, closer(t), err
}

type changedDir struct {
	flags  *rollbackFlags
	header journal.Header
}

func (s changedDir) openRestorer(context.Context, *cliout.Printer, undo.File) (undo.Restorer, func() error, error) {
	h := s.header
	shard, _ := migrate.ParseShard(h.Options[journal.OptionShard]) // no option gives the zero Shard, which is all rows
	dir, err := openDir(rowdir.Config{
		Dir: h.Input, Glob: h.Options[journal.OptionGlob], Journal: s.flags.journal, Shared: shard.Count > 1,
		KeepModTime: s.flags.keepModTime,
	})
	if errors.Is(err, fs.ErrNotExist) {
		err = clierr.Fail(clierr.ExitNotFound, fmt.Errorf(
			"%w: the journal records the directory as it was passed to the run, so run this command from "+
				"the same working directory", err,
		))
	}
	return dir, dir.Close, err
}

func (s changedDir) openWithContexts(context.Context, *cliout.Printer) (pairReader, func() error, error) {
	constants, err := cli.ParseContext(s.flags.context)
	if err != nil {
		return nil, nil, err
	}
	dir, err := openDir(rowdir.Config{Dir: s.header.Input, Glob: s.header.Options[journal.OptionGlob], Context: constants})
	return dir, dir.Close, err
}
