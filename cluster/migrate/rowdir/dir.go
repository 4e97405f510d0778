package rowdir

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"
	"sync"
	"unicode/utf8"

	"meridian/cluster/base/disk"
	"meridian/cluster/base/outfile"
	"meridian/cluster/migrate/journal"
	"meridian/cluster/migrate/rowfile"
	"meridian/cluster/migrate/runfile"
	"meridian/cluster/migrate/undo"
	"meridian/crypto"
	"meridian/crypto/blobtext"
	"meridian/store/durable"
)

// Config selects the files to migrate and says where their new versions go.
type Config struct {
	Dir string // searched recursively
	// Glob is a [path.Match] pattern for file names, or for paths relative to Dir if it contains a slash. In a path, **
	// matches any number of directories.
	Glob string
	// LegacyGlob gives Glob only the meaning of path.Match, as in a run that version 0.4.0 or earlier has begun.
	LegacyGlob bool
	Out        string // a separate directory for the new files; empty replaces them in place
	// Journal is the path of the run's journal, next to which an in-place run keeps its undo log. Input is the
	// directory's name in the journal's header.
	Journal, Input string
	Shared         bool           // runs of other shards may write to the same directory concurrently
	Context        crypto.Context // for files without a NAME.context file next to them
	To             string         // name of the target key; if empty, the mapping decides
	KeepModTime    bool           // a changed file keeps its modification time
	// Warn, if not nil, is called for each file in Out that lacks an attribute of its original.
	Warn func(error)
}

// CodeFile is the error code of a file that cannot be read or replaced because of its type, name, size or permissions.
const CodeFile = "File"

// Dir is a [migrate.RowStore] for files that each hold one blob, raw or in Base64. A new blob keeps the file's
// encoding.
//
// Nothing outside the directory is read or written. Symbolic links are never followed. A link or any other irregular
// file that matches the pattern is a failed row.
//
// A file is replaced by renaming a synced temporary file with the same mode, owner, group, ACL and extended attributes.
// The file is left unchanged if those cannot be preserved, or if its content has changed since it was read. Only a
// write between that comparison and the rename goes unnoticed. Other hard links keep the old blob. The directory that
// is written to is locked against other runs and rollbacks on this machine.
type Dir struct {
	cfg      Config
	runID    string // distinguishes this run's temporary files from those of other runs
	root     *os.Root
	out      *os.Root         // nil for an in-place run
	lock     *disk.LockedFile // on the directory that is written to
	undo     *undo.Log        // nil unless the run is in place
	walk     *walker
	parents  parentCache // for reading; each write opens its own parent
	maxBytes int         // the largest file that is read

	number int64
	bytes  int64
	last   string // the last path that Next returned
	blobs  blobtext.Column

	madeDir string // the last directory that makeDir has created

	mu    sync.Mutex
	dirty map[string]bool // directories to sync, relative to root or out
}

// blobFile is the Source of a row: the data needed to write its file again.
type blobFile struct {
	dir     *Dir
	path    string
	info    fs.FileInfo // nil for a directory that cannot be read
	content []byte      // nil if the file could not be read
	form    rowfile.Form
	context *contextFile // nil if there is no context file
}

// contextFile is the file NAME.context next to a blob's file.
type contextFile struct {
	info    fs.FileInfo
	content []byte
}

// New returns a Dir without accessing the directory.
func New(cfg Config) *Dir {
	run, err := filepath.Abs(cfg.Journal)
	if err != nil { // the working directory is unknown
		run = cfg.Journal
	}
	return &Dir{cfg: cfg, runID: run, maxBytes: maxFileBytes, dirty: map[string]bool{}}
}

// Open opens the directory for reading without a run. It does nothing if the directory is already open.
func (f *Dir) Open() (err error) {
	if f.root != nil {
		return nil
	}
	if _, err := path.Match(f.cfg.Glob, ""); err != nil || f.cfg.Glob == "" {
		return fmt.Errorf("%q is not a valid file name pattern", f.cfg.Glob)
	}
	f.root, err = os.OpenRoot(f.cfg.Dir)
	if err != nil {
		return err
	}
	f.parents.root = f.root
	f.walk = newWalker(&f.parents, f.cfg.matcher(), "")
	return nil
}

// Begin continues the walk after the last checkpoint's file, opens the output directory or the undo log, and locks the
// directory that is written to. It does not check that the earlier files are unchanged.
func (f *Dir) Begin(_ context.Context, h journal.History) error {
	if err := f.Open(); err != nil {
		return err
	}
	last := h.Last()
	f.number = last.Rows
	f.bytes = last.Input
	f.last = last.Key
	f.walk = newWalker(&f.parents, f.cfg.matcher(), f.last)
	if f.cfg.Out != "" {
		return f.openOut(h)
	}
	err := f.lockOutput()
	if err != nil {
		return err
	}
	if h.Begun {
		f.undo, err = undo.Open(undo.Path(f.cfg.Journal), f.cfg.Input, last.Output)
	} else {
		f.undo, err = undo.Create(undo.Path(f.cfg.Journal), f.cfg.Input)
	}
	return err
}

// lockOutput locks the directory that is written to, until Close. With [Config.Shared] the lock admits other shared
// locks.
func (f *Dir) lockOutput() (err error) {
	if f.lock != nil {
		return nil
	}
	root := f.root
	if f.out != nil {
		root = f.out
	}
	f.lock, err = runfile.LockDir(root, f.cfg.Shared)
	return err
}

// openOut creates the output directory, or opens that of an earlier start, and locks it. A new run requires it to be
// empty.
func (f *Dir) openOut(h journal.History) (err error) {
	if err := checkOutside(f.cfg.Dir, f.cfg.Out); err != nil {
		return err
	}
	out, err := outfile.StoredPath(f.cfg.Out)
	if err != nil {
		return err
	}
	if !h.Begun {
		if err := os.Mkdir(out, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
			return err
		}
		if err := durable.SyncDir(filepath.Dir(out)); err != nil {
			return err
		}
	}
	f.out, err = os.OpenRoot(f.cfg.Out)
	if err != nil {
		return err
	}
	if err := f.lockOutput(); err != nil || h.Begun {
		return err
	}
	dir, err := f.out.Open(".")
	if err != nil {
		return err
	}
	names, err := dir.Readdirnames(1)
	switch {
	case len(names) > 0:
		err = fmt.Errorf(
			"%s: %w and is not empty, and no journal shows that a run wrote it", f.cfg.Out, os.ErrExist,
		)
	case err == io.EOF:
		err = nil
	}
	return errors.Join(err, dir.Close())
}

// ErrInside means that the output directory is inside the input directory.
var ErrInside = errors.New("the output directory must be outside the input directory")

// checkOutside returns [ErrInside] if out is dir or is below it, after resolving symbolic links. out need not exist,
// but its parent must.
func checkOutside(dir, out string) error {
	resolved := func(path string) (string, error) {
		path, err := filepath.EvalSymlinks(path)
		if err != nil {
			return "", err
		}
		return filepath.Abs(path)
	}
	in, err := resolved(dir)
	if err != nil {
		return err
	}
	parent, err := resolved(filepath.Dir(filepath.Clean(out)))
	if err != nil {
		return err
	}
	to := filepath.Join(parent, filepath.Base(filepath.Clean(out)))
	if target, err := filepath.EvalSymlinks(to); err == nil {
		to = target
	}
	if rel, err := filepath.Rel(in, to); err == nil && rel != ".." && !strings.HasPrefix(rel, "../") {
		return fmt.Errorf("%w: %s is in %s", ErrInside, out, dir)
	}
	return nil
}

// Next returns the row for the next file, or [io.EOF] after the last. An unreadable file or subdirectory is returned as
// an invalid row. The directory must be open.
func (f *Dir) Next(ctx context.Context) (*rowfile.Row, error) {
	at, info, err := f.walk.next(ctx)
	var dirErr *rowfile.RowError
	if err != nil && !errors.As(err, &dirErr) {
		return nil, err
	}
	f.number++
	f.last = at
	file := &blobFile{dir: f, path: at, info: info}
	row := &rowfile.Row{Number: f.number, ID: at, Context: f.cfg.Context, To: f.cfg.To, Source: file}
	if !utf8.ValidString(at) {
		row.Reject(CodeFile, "the file name is not UTF-8")
		return row, nil
	}
	if dirErr != nil {
		row.Err = dirErr
		return row, nil
	}
	row.Err = f.read(row, f.walk.current, file, f.maxBytes)
	if row.Err == nil {
		f.bytes += int64(len(file.content))
	}
	return row, nil
}

// Rows returns the files as a [rowfile.Format] for callers that only read. The directory must be open.
func (f *Dir) Rows(ctx context.Context) rowfile.Format { return dirRows{f, ctx} }

type dirRows struct {
	dir *Dir
	ctx context.Context
}

func (r dirRows) Next() (*rowfile.Row, error) { return r.dir.Next(r.ctx) }

func (r dirRows) Offset() int64 { return r.dir.bytes }

// AppendRow appends the file's content after the migration to dst.
func (r dirRows) AppendRow(dst []byte, row *rowfile.Row, o *rowfile.Outcome) []byte {
	return append(dst, row.Source.(*blobFile).newContent(o)...)
}

// newContent returns the file's content after the migration.
func (f *blobFile) newContent(o *rowfile.Outcome) []byte {
	if o.Status == rowfile.Moved {
		return f.form.In(&f.dir.blobs).Append(nil, o.Blob)
	}
	return f.content
}

// IsInPlace reports whether the run replaces the files, rather than writing them to another directory.
func (f *Dir) IsInPlace() bool { return f.cfg.Out == "" }

// Rewind makes Next start again with the first file. It returns true, because the walk has no condition that a moved
// file could stop meeting.
func (f *Dir) Rewind() bool {
	f.number = 0
	f.walk = newWalker(&f.parents, f.cfg.matcher(), "")
	return true
}

// Outages returns 0, because a directory has no connection to lose.
func (f *Dir) Outages() int64 { return 0 }

// Position returns the path of the last file and the number of bytes read.
func (f *Dir) Position() journal.Position { return journal.Position{Input: f.bytes, Key: f.last} }

// Sync syncs the directories in which files were renamed; the files' contents are already durable. It returns the size
// of the undo log, or 0 if none is open.
func (f *Dir) Sync() (int64, error) {
	root := f.root
	if f.out != nil {
		root = f.out
	}
	for at := range f.dirty {
		dir, err := root.Open(at)
		if isGone(err) && f.out == nil { // the application has deleted it
			continue
		}
		if err != nil {
			return 0, err
		}
		if err := errors.Join(durable.Sync(dir), dir.Close()); err != nil {
			return 0, err
		}
	}
	clear(f.dirty)
	if f.undo == nil {
		return 0, nil
	}
	return f.undo.Size(), nil
}

// Close closes the directories and the undo log, and releases the lock.
func (f *Dir) Close() error {
	f.parents.close()
	var errs []error
	if f.root != nil {
		errs = append(errs, f.root.Close())
	}
	if f.out != nil {
		errs = append(errs, f.out.Close())
	}
	if f.undo != nil {
		errs = append(errs, f.undo.Close())
	}
	if f.lock != nil {
		errs = append(errs, f.lock.Close())
	}
	return errors.Join(errs...)
}
