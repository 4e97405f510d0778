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
	"meridian/cmd/meridian/internal/cli"
)

// ofFolder says that the rows of a run are files of a folder.
func ofFolder(h journal.Header) bool { return h.Options[globOption] != "" }

// folderOfRun opens the folder that a run has changed in place.
func folderOfRun(h journal.Header, journalPath string) (*rowdir.Folder, error) {
	shard, _ := migrate.ParseShard(h.Options[shardOption]) // none is all of it
	files, err := openFolder(rowdir.Config{Dir: h.Input, Glob: h.Options[globOption], Journal: journalPath, Shared: shard.Count > 1})
	if errors.Is(err, fs.ErrNotExist) {
		return nil, cli.Fail(cli.ExitNotFound, fmt.Errorf("%w: the journal names the folder as it was given to the run, so start this where that was started", err))
	}
	return files, err
}

// folderPairs are the files before and after the run: those of both folders, or what a run in place has replaced.
func (f *verifyFlags) folderPairs() (migrate.Pairs, func(), error) {
	cfg, err := f.folder.config("", "")
	if err != nil {
		return nil, nil, err
	}
	shard, err := f.part()
	if err != nil {
		return nil, nil, err
	}
	var undoFile undo.UndoFile
	if f.out == "" {
		undoFile, err = f.sameFolder()
		if err != nil {
			return nil, nil, err
		}
		cfg.Input = undoFile.Input
	}
	before, err := openFolder(cfg)
	if err != nil {
		return nil, nil, cli.UsageError("--dir: %w", err)
	}
	if f.out == "" {
		pairs, err := before.Pairs(undoFile)
		if err != nil {
			return nil, nil, errors.Join(err, before.Close())
		}
		return pairs, func() { _, _ = pairs.Close(), before.Close() }, nil // they were only read
	}
	cfg.Dir = f.out
	moved, err := openFolder(cfg)
	if err != nil {
		return nil, nil, errors.Join(cli.UsageError("--out: %w", err), before.Close())
	}
	return rowdir.Pair(before, moved, shard), func() { _, _ = before.Close(), moved.Close() }, nil // they were only read
}

// sameFolder wants a command line that names the folder of the journal as the run did, and returns what the run has changed.
func (f *verifyFlags) sameFolder() (undoFile undo.UndoFile, err error) {
	h, history, err := readJournal(f.journal)
	if err != nil {
		return undoFile, err
	}
	options := f.folder.options()
	switch {
	case !ofFolder(h):
		return undoFile, cli.UsageError("%s is the journal of a run over %q, and not over a folder", f.journal, h.Input)
	case h.Output != "":
		return undoFile, cli.UsageError("the run wrote another folder: say --out %s", h.Output)
	case filepath.Clean(h.Input) != filepath.Clean(f.folder.dir):
		return undoFile, cli.UsageError("the journal is of %q, and --dir is %q", h.Input, f.folder.dir)
	case h.Options[globOption] != options[globOption]:
		return undoFile, cli.UsageError("the run had --glob %q", h.Options[globOption])
	case h.Options[contextOption] != options[contextOption]:
		return undoFile, cli.UsageError("the run had another --context")
	}
	f.movedBefore = history.Last().Counts.Moved
	return undo.UndoFileOf(f.journal, h, history), nil
}
