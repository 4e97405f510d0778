package rowdir

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"

	"meridian/cluster/migrate/rowfile"
)

// Omissions describes the parts of a directory that a walk has not read.
type Omissions struct {
	Unmatched  int64   `json:"unmatched_files,omitempty"` // the files that the pattern left out
	PassedOver []Place `json:"passed_over,omitempty"`
}

// Place is a file or a directory that may hold ciphertexts, but was not read.
type Place struct {
	Path   string `json:"path"` // relative to the directory
	Reason string `json:"reason"`
	// IsRow is true if the walk has also returned the place as an invalid row.
	IsRow bool `json:"-"`
}

// Omissions returns the omissions of the walk so far. The directory must be open.
func (f *Dir) Omissions() Omissions { return f.walk.omitted }

// FindOmissions walks a whole directory without opening its files. A resumed run has seen only a part of it.
func FindOmissions(ctx context.Context, cfg Config) (Omissions, error) {
	f := New(cfg)
	err := f.Open()
	for err == nil || errors.As(err, new(*rowfile.RowError)) {
		_, _, err = f.walk.next(ctx)
	}
	if err != io.EOF {
		return Omissions{}, errors.Join(err, f.Close())
	}
	return f.Omissions(), f.Close()
}

// selects reports whether an entry other than a directory is a row. It records each entry that will not be read.
func (w *walker) selects(at string, info fs.FileInfo) bool {
	isReserved := strings.HasPrefix(path.Base(at), tempPrefix) || strings.HasSuffix(at, contextSuffix)
	matches := w.matches(at)
	isRow := matches && !isReserved
	switch {
	case isRow && info.Mode().IsRegular():
	case isRow:
		w.passOver(Place{Path: at, Reason: checkRegular(info).Reason, IsRow: true})
	case w.mayLinkToDirectory(at, info):
		w.passOver(Place{Path: at, Reason: "it is a symbolic link, and links are not followed"})
	case w.isContextFile(at):
	case matches:
		w.passOver(Place{Path: at, Reason: "its name is reserved for temporary files and encryption contexts"})
	default:
		w.omitted.Unmatched++
	}
	return isRow
}

func (w *walker) passOver(p Place) { w.omitted.PassedOver = append(w.omitted.PassedOver, p) }

// mayLinkToDirectory reports whether an entry is a link to anything but a file. A broken link counts, because its
// volume may only be unmounted.
func (w *walker) mayLinkToDirectory(at string, info fs.FileInfo) bool {
	if info.Mode()&fs.ModeSymlink == 0 {
		return false
	}
	target, err := os.Stat(filepath.Join(w.parents.root.Name(), at))
	return err != nil || target.IsDir()
}

// isContextFile reports whether the current entry holds the encryption context of a row.
func (w *walker) isContextFile(at string) bool {
	row, hasSuffix := strings.CutSuffix(at, contextSuffix)
	if !hasSuffix || !w.matches(row) {
		return false
	}
	info, err := w.current.dir.Lstat(strings.TrimSuffix(w.current.name, contextSuffix))
	return err == nil && !info.IsDir()
}
