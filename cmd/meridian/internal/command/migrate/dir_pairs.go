package migrate

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"meridian/cluster/migrate"
	"meridian/cluster/migrate/journal"
	"meridian/cluster/migrate/rowdir"
	"meridian/cluster/migrate/undo"
	"meridian/cmd/meridian/internal/cli/clierr"
)

// openDirOfRun opens the directory that a run has changed in place.
func openDirOfRun(h journal.Header, journalPath string, keepModTime bool) (*rowdir.Dir, error) {
	// no shard option gives the zero Shard, which is all rows
	shard, _ := migrate.ParseShard(h.Options[journal.OptionShard])
	files, err := openDir(rowdir.Config{
		Dir: h.Input, Glob: h.Options[journal.OptionGlob], Journal: journalPath, Shared: shard.Count > 1,
		KeepModTime: keepModTime,
	})
	if errors.Is(err, fs.ErrNotExist) {
		return nil, clierr.Fail(clierr.ExitNotFound, fmt.Errorf(
			"%w: the journal records the directory as it was passed to the run, so run this command from "+
				"the same working directory", err,
		))
	}
	return files, err
}

// dirPairs returns the files before and after the run, and a function that closes them. It compares two directories, or
// uses the undo log of an in-place run.
func (f *verifyFlags) dirPairs() (migrate.Pairs, func(), error) {
	cfg, err := f.dir.config("", "")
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
