package migrate

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"path/filepath"

	"meridian/cluster/migrate"
	"meridian/cluster/migrate/journal"
	"meridian/cluster/migrate/rowdir"
	"meridian/cluster/migrate/undo"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
)

// pairs compares two directories, or uses the undo log of an in-place run.
func (s *dirSource) pairs(_ context.Context, _ *cliout.Printer, f *verifyFlags) (migrate.Pairs, func(), error) {
	if f.out != "" {
		if err := f.applyDirJournal(); err != nil {
			return nil, nil, err
		}
	}
	cfg, err := s.flags.config("", "")
	if err != nil {
		return nil, nil, err
	}
	shard, err := f.parseShard()
	if err != nil {
		return nil, nil, err
	}
	var undoFile undo.File
	if f.out == "" {
		undoFile, err = f.checkSameDir()
		if err != nil {
			return nil, nil, err
		}
		cfg.Input = undoFile.Input
	}
	before, err := openDir(cfg)
	if err != nil {
		return nil, nil, clierr.UsageError("--dir: %w", err)
	}
	if f.out == "" {
		pairs, err := before.Pairs(undoFile)
		if err != nil {
			return nil, nil, errors.Join(err, before.Close())
		}
		return pairs, func() { _, _ = pairs.Close(), before.Close() }, nil // opened read-only
	}
	cfg.Dir = f.out
	moved, err := openDir(cfg)
	if err != nil {
		return nil, nil, errors.Join(clierr.UsageError("--out: %w", err), before.Close())
	}
	// opened read-only
	return rowdir.Pair(before, moved, shard), func() { _, _ = before.Close(), moved.Close() }, nil
}

// checkSameDir checks that the flags describe the same in-place run as the journal, and returns that run's undo log. It
// also sets f.recorded from the journal.
func (f *verifyFlags) checkSameDir() (undoFile undo.File, err error) {
	h, history, err := readJournal(f.journal)
	if err != nil {
		return undoFile, err
	}
	options := f.dir.options()
	switch {
	case !journal.IsDirRun(h):
		return undoFile, clierr.UsageError(
			"%s is the journal of a run over %q, not over a directory", f.journal, h.Input,
		)
	case h.Output != "":
		return undoFile, clierr.UsageError("the run wrote to another directory; pass --out %s", h.Output)
	case filepath.Clean(h.Input) != filepath.Clean(f.dir.dir):
		return undoFile, clierr.UsageError("the journal belongs to a run over %q, but --dir is %q", h.Input, f.dir.dir)
	case h.Options[journal.OptionGlob] != options[journal.OptionGlob]:
		return undoFile, clierr.UsageError("the run used --glob %q", h.Options[journal.OptionGlob])
	case h.Options[journal.OptionContext] != options[journal.OptionContext]:
		return undoFile, clierr.UsageError("the run used a different --context")
	}
	f.recorded = new(history.Last())
	return undo.FileOf(f.journal, h, history), nil
}

// applyDirJournal takes the counts of a run from one directory to another from its journal, and its shard unless
// --shard is set.
func (f *verifyFlags) applyDirJournal() error {
	header, history, err := journal.Read(f.journalPath())
	switch {
	case errors.Is(err, fs.ErrNotExist) && !f.command.Flags().Changed("journal"):
		return nil // the output may have come from another machine
	case err != nil:
		return journalError(f.journalPath(), err)
	}
	f.recorded = new(history.Last())
	f.shard = cmp.Or(f.shard, header.Options[journal.OptionShard])
	return nil
}
