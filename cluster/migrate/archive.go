package migrate

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"meridian/cluster/base/outfile"
	"meridian/cluster/migrate/runfile"
	"meridian/cluster/migrate/undo"
	"meridian/store/durable"
)

// ArchiveRun renames the files of an earlier run so that a new run can start from the beginning. The journal, its undo
// log and the output, if any, change from NAME to NAME.N, with the lowest N that is free for all of them. It returns
// the new names of the files that existed. Its errors are [runfile.ErrInUse], [runfile.ErrDirInUse] and I/O errors.
// If a name is a symbolic link, its target is renamed, so that the new run writes through the same link.
func ArchiveRun(journalPath, output string) (names []string, err error) {
	undoPath := undo.Path(filepath.Clean(journalPath))
	for _, path := range []*string{&journalPath, &undoPath, &output} {
		if *path == "" {
			continue
		}
		*path, err = outfile.StoredPath(filepath.Clean(*path)) // without a directory's trailing slash
		if err != nil {
			return nil, err
		}
	}
	unlock, err := lockIfExists(journalPath)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, unlock()) }()
	release, err := lockIfDir(output)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, release()) }()
	for n := 1; ; n++ {
		archived := fmt.Sprintf("%s.%d", journalPath, n)
		moves := [][2]string{{journalPath, archived}, {undoPath, undo.Path(archived)}}
		if output != "" {
			moves = append(moves, [2]string{output, fmt.Sprintf("%s.%d", output, n)})
		}
		newNames := map[string]bool{} // none of them may exist
		for _, m := range moves {
			newNames[m[1]] = false
		}
		free, err := existenceMatches(newNames)
		if !free && err == nil {
			// Reuse this number if an earlier restart was killed after renaming the undo log but not yet the journal.
			free, err = existenceMatches(map[string]bool{
				journalPath: true, archived: false, undoPath: false, undo.Path(archived): true,
			})
		}
		if err != nil {
			return nil, err
		}
		if free {
			return renameAll(moves)
		}
	}
}

// existenceMatches reports whether exactly those files exist whose value in the map is true.
func existenceMatches(should map[string]bool) (bool, error) {
	for name, want := range should {
		_, err := os.Lstat(name)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return false, err
		}
		if (err == nil) != want {
			return false, nil
		}
	}
	return true, nil
}

// lockIfDir locks the output if it is a directory, because a run with a different journal may be writing there.
func lockIfDir(output string) (unlock func() error, err error) {
	unlock = func() error { return nil }
	if info, err := os.Stat(output); err != nil || !info.IsDir() { // the rename will report any error
		return unlock, nil
	}
	root, err := os.OpenRoot(output)
	if err != nil {
		return nil, err
	}
	dir, err := runfile.LockDir(root, false)
	if err = errors.Join(err, root.Close()); err != nil {
		return nil, err
	}
	return dir.Close, nil
}

// lockIfExists locks the journal if there is one.
func lockIfExists(journalPath string) (unlock func() error, err error) {
	file, err := runfile.OpenLocked(journalPath, os.O_RDWR)
	if errors.Is(err, fs.ErrNotExist) {
		return func() error { return nil }, nil
	}
	if err != nil {
		return nil, err
	}
	return file.Close, nil
}

// renameAll renames the files that exist, in reverse order, and returns their new names. The journal comes last because
// the other files can be found as long as it has its name. An error does not undo the earlier renames.
func renameAll(moves [][2]string) (names []string, err error) {
	for i := len(moves) - 1; i >= 0; i-- {
		from := moves[i][0]
		to := moves[i][1]
		if err := os.Rename(from, to); errors.Is(err, fs.ErrNotExist) {
			continue
		} else if err != nil {
			return names, err
		}
		if err := durable.SyncDir(filepath.Dir(to)); err != nil {
			return names, err
		}
		names = append(names, to)
	}
	return names, nil
}
