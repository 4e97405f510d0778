package migrate

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"meridian/cluster/base/outfile"
	"meridian/cluster/migrate/rowdir"
	"meridian/cluster/migrate/rowfile"
	"meridian/cluster/migrate/undo"
	"meridian/cmd/meridian/internal/cli/clierr"
)

// namedFile is a path from the command line with the flag or argument that it belongs to.
type namedFile struct{ use, path string }

// checkDistinct returns an error if two of the paths are the same file, because one use would overwrite the other.
func checkDistinct(files []namedFile) error {
	for i, a := range files {
		for _, b := range files[:i] {
			if sameFile(a.path, b.path) {
				return clierr.UsageError(
					"%s and %s are the same file, %s; give them different names", b.use, a.use, a.path,
				)
			}
		}
	}
	return nil
}

// sameFile reports whether two paths refer to the same file, whether or not it exists. It returns false if it cannot
// tell, or if either path is empty or "-".
func sameFile(a, b string) bool {
	if a == "" || b == "" || a == stdStream || b == stdStream {
		return false
	}
	aInfo, aErr := os.Stat(a)
	bInfo, bErr := os.Stat(b)
	if aErr == nil && bErr == nil {
		return os.SameFile(aInfo, bInfo)
	}
	a, aErr = resolvePath(a)
	b, bErr = resolvePath(b)
	return aErr == nil && bErr == nil && a == b
}

// resolvePath returns the absolute path of a file that need not exist, with symbolic links resolved.
func resolvePath(path string) (string, error) {
	if out, err := outfile.Resolve(path); err == nil { // an input may be a link that an output must not be
		path = out.Path()
	}
	path, err := filepath.Abs(path)
	if err != nil {
		return "", err
	}
	dir, err := filepath.EvalSymlinks(filepath.Dir(path))
	return filepath.Join(dir, filepath.Base(path)), err
}

// checkFiles checks that the files of a run are distinct and writable, where --out is a file or is not set.
func (f *runFlags) checkFiles(input string) error {
	if err := f.checkNames(input); err != nil {
		return err
	}
	return cmp.Or(f.checkOut(input), checkWritable(append([]namedFile{{"--out", f.out}}, f.records()...)))
}

// records returns the files in which a run records its progress.
func (f *runFlags) records() []namedFile {
	return []namedFile{{"--journal", f.journalPath()}, {"--metrics-textfile", f.metrics.path}}
}

// checkNames checks that a run's paths are distinct, and that it writes to no stream.
func (f *runFlags) checkNames(input string) error {
	files := append([]namedFile{{"INPUT", input}, {"--out", f.out}}, f.records()...)
	if journalPath := f.journalPath(); journalPath != "" {
		files = append(files, namedFile{"the undo file of --journal", undo.Path(journalPath)})
	}
	return cmp.Or(checkStored(files[1:]), checkDistinct(files))
}

// checkStored rejects an output that is a stream, because a run reads its files back and truncates them to a checkpoint.
// It ignores paths that are empty or "-".
func checkStored(files []namedFile) error {
	for _, f := range files {
		if f.path == "" || f.path == stdStream {
			continue
		}
		switch _, err := outfile.StoredPath(f.path); {
		case errors.Is(err, outfile.ErrStream) && f.use == "--out":
			return clierr.UsageError(
				"--out: %w, so the run could not be resumed; use --out - to write to standard output", err)
		case err != nil:
			return clierr.UsageError("%s: %w", f.use, err)
		}
	}
	return nil
}

// checkDirs rejects an output that is inside --dir or is not writable, and a journal or metrics file inside either
// directory of data keys.
func (f *runFlags) checkDirs(written []namedFile) error {
	if f.out != "" && isInside(f.out, f.dir.dir) {
		return clierr.UsageError("--out: %w: %s is in %s", rowdir.ErrInside, f.out, f.dir.dir)
	}
	for _, dir := range []string{f.dir.dir, f.out} {
		for _, file := range written {
			if file.path != "" && dir != "" && isInside(file.path, dir) {
				return clierr.UsageError(
					"%s: %s is inside %s, which holds the data key files", file.use, file.path, dir,
				)
			}
		}
	}
	if f.out == "" {
		return nil
	}
	if err := checkWriteAccess(filepath.Clean(f.out)); err != nil {
		return clierr.UsageError("--out: %w", err)
	}
	return nil
}

// checkWritable returns an error if one of the files is a directory or cannot be written or created. It ignores paths
// that are empty or "-".
func checkWritable(files []namedFile) error {
	for _, f := range files {
		if f.path == "" || f.path == stdStream {
			continue
		}
		if info, err := os.Stat(f.path); err == nil && info.IsDir() {
			return clierr.UsageError("%s: %s is a directory; pass a file name", f.use, f.path)
		}
		if err := checkWriteAccess(filepath.Clean(f.path)); err != nil {
			return clierr.UsageError("%s: %w", f.use, err)
		}
	}
	return nil
}

// checkWriteAccess checks write access to a file, or to its directory if the file does not exist.
func checkWriteAccess(path string) error {
	if _, err := os.Stat(path); err == nil {
		return accessError(path, unix.Access(path, unix.W_OK))
	}
	dir := filepath.Dir(path)
	switch info, err := os.Stat(dir); {
	case err != nil:
		return err
	case !info.IsDir():
		return fmt.Errorf("%s is not a directory", dir)
	}
	return accessError(dir, unix.Access(dir, unix.W_OK|unix.X_OK))
}

// accessError wraps err as a failure to write path. It returns nil if err is nil.
func accessError(path string, err error) error {
	if err == nil {
		return nil
	}
	return &fs.PathError{Op: "write", Path: path, Err: err}
}

// checkOut rejects an output that is a directory, or whose extension names a different format than the input's.
func (f *runFlags) checkOut(input string) error {
	if f.out == "" || f.toStdout() {
		return nil
	}
	switch info, err := os.Stat(f.out); {
	case errors.Is(err, fs.ErrNotExist): // expected for a new run
	case err != nil:
		return clierr.UsageError("--out: %w", err)
	case info.IsDir():
		return clierr.UsageError("--out: %s is a directory; pass a file name", f.out)
	}
	_, inner := rowfile.CompressionOf(f.out)
	format := f.formatOf(input)
	ext := strings.ToLower(strings.TrimPrefix(filepath.Ext(inner), "."))
	if format != "" && ext != format && slices.Contains([]string{"jsonl", "csv", "tsv"}, ext) {
		return clierr.UsageError(
			"--out: %s would contain %s, because the output has the same format as the input; choose another name",
			f.out, format,
		)
	}
	return nil
}

// isInside reports whether path is dir or is below it. It returns false if a parent directory does not exist.
func isInside(path, dir string) bool {
	path, err := resolvePath(path)
	dir, dirErr := resolvePath(dir)
	rel, relErr := filepath.Rel(dir, path)
	return err == nil && dirErr == nil && relErr == nil && rel != ".." && !strings.HasPrefix(rel, "../")
}

// checkMetricsFile returns an error if path exists and holds anything but a run's metrics, so that it is not
// overwritten.
func checkMetricsFile(path string) error {
	text, err := readStart(path)
	replaceable := len(text) == 0 || bytes.Contains(text, []byte("meridian_migrate_"))
	if errors.Is(err, fs.ErrNotExist) || err == nil && replaceable {
		return nil
	}
	if err == nil {
		err = fmt.Errorf(
			"%s does not contain migration metrics and would be overwritten; choose another name", path,
		)
	}
	return clierr.UsageError("--metrics-textfile: %w", err)
}

// readStart returns up to the first 4 KiB of a regular file.
func readStart(path string) ([]byte, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() {
		return nil, fmt.Errorf("%s is not a regular file", path)
	}
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	text := make([]byte, 4096)
	n, err := file.Read(text)
	if n > 0 || info.Size() == 0 {
		err = nil
	}
	return text[:n], err
}
