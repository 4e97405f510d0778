package rowdir

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"
	"syscall"

	"meridian/cluster/migrate/rowfile"
)

// walker visits the files below a directory in path order, comparing each path element bytewise. It holds a bounded
// number of names per directory, and lists a larger directory again to get the next ones. A file created during the
// walk is never found if it sorts before the current position.
type walker struct {
	parents  *parentCache
	current  location // of the entry that next has returned last
	matches  func(at string) bool
	maxNames int // the maximum held per directory
	stack    []walkLevel
	omitted  Omissions
}

// walkLevel is the state of one directory on the path to the current file.
type walkLevel struct {
	path  string   // relative to the root
	names []string // sorted names still to visit
	more  bool     // the directory has further names after these
	last  string   // the name visited last
	read  bool     // the directory has been listed at least once
}

const (
	// defaultMaxNames is the number of names held per directory.
	defaultMaxNames = 16_384
	// tempPrefix starts the names of temporary files.
	tempPrefix = ".meridian-"
	// contextSuffix ends the name of a file that holds another file's encryption context.
	contextSuffix = ".context"
)

// newWalker returns a walker that starts after the given path, or at the beginning if that is empty.
func newWalker(parents *parentCache, matches func(at string) bool, after string) *walker {
	w := &walker{parents: parents, matches: matches, maxNames: defaultMaxNames, stack: []walkLevel{{path: "."}}}
	if after == "" {
		return w
	}
	parts := strings.Split(after, "/")
	for i, part := range parts {
		w.stack[i].last = part
		if i+1 < len(parts) { // resume inside this subdirectory
			w.stack = append(w.stack, walkLevel{path: path.Join(parts[:i+1]...)})
		}
	}
	return w
}

// next returns the next non-directory that matches the pattern, or [io.EOF] after the last. For a subdirectory that the
// user may not read, it returns the path with a [*rowfile.RowError], and the next call continues after it.
func (w *walker) next(ctx context.Context) (string, fs.FileInfo, error) {
	for len(w.stack) > 0 {
		if err := ctx.Err(); err != nil {
			return "", nil, err
		}
		level := &w.stack[len(w.stack)-1]
		if len(level.names) == 0 {
			if level.read && !level.more {
				w.stack = w.stack[:len(w.stack)-1]
				continue
			}
			if err := w.load(level); err != nil {
				return w.skipDenied(err)
			}
			continue
		}
		name := level.names[0]
		level.names = level.names[1:]
		level.last = name
		at := path.Join(level.path, name)
		current, info, err := w.parents.lstat(at)
		w.current = current
		switch {
		case isGone(err): // deleted since the listing
		case err != nil:
			return w.skipDenied(err)
		case info.IsDir():
			w.stack = append(w.stack, walkLevel{path: at})
		case w.selects(at, info):
			return at, info, nil
		}
	}
	return "", nil, io.EOF
}

// skipDenied abandons the current directory if err is a permission error, and reports it as a row error. Any other
// error, and any error in the root, stops the walk.
func (w *walker) skipDenied(err error) (string, fs.FileInfo, error) {
	last := len(w.stack) - 1
	if last == 0 || !isDenied(err) {
		return "", nil, err
	}
	at := w.stack[last].path
	w.stack = w.stack[:last]
	rowErr := rowfile.RowErrorf(CodeFile, "cannot read the directory: %v", err)
	w.passOver(Place{Path: at, Reason: rowErr.Reason, IsRow: true})
	return at, nil, rowErr
}

// isDenied reports whether err is due to permissions or a read-only file system, rather than an I/O failure.
func isDenied(err error) bool {
	return errors.Is(err, fs.ErrPermission) || errors.Is(err, syscall.EROFS)
}

// isGone reports whether err means that a file, or a directory above it, has been deleted.
func isGone(err error) bool { return errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR) }

// load reads the next batch of names of a directory. A directory that has been deleted has none.
func (w *walker) load(level *walkLevel) error {
	level.read = true
	level.more = false
	dir, err := w.parents.root.Open(level.path)
	if err == nil {
		level.names, level.more, err = smallestNames(dir, level.last, w.maxNames)
		err = errors.Join(err, dir.Close())
	}
	if isGone(err) {
		return nil
	}
	return err
}

// smallestNames returns, in order, up to limit of the smallest names in dir that sort after the given name. It also
// reports whether there are more.
func smallestNames(dir *os.File, after string, limit int) (names []string, more bool, err error) {
	trim := func() {
		slices.Sort(names)
		if len(names) > limit {
			names = slices.Delete(names, limit, len(names))
			more = true
		}
	}
	for {
		batch, err := dir.Readdirnames(1024)
		for _, name := range batch {
			switch {
			case name <= after && after != "":
			case more && name > names[limit-1]: // names[:limit] has been sorted since the last trim
			default:
				names = append(names, name)
			}
		}
		if len(names) >= 2*limit {
			trim()
		}
		if err == io.EOF {
			trim()
			return names, more, nil
		}
		if err != nil {
			return nil, false, err
		}
	}
}
