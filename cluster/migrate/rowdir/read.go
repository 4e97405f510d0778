package rowdir

import (
	"bytes"
	"errors"
	"io"
	"io/fs"
	"os"
	"syscall"

	"meridian/cluster/migrate/rowfile"
	"meridian/crypto"
	"meridian/store/bounded"
)

// read reads a file's blob and encryption context into the row.
func (f *Dir) read(row *rowfile.Row, l location, file *blobFile, maxBytes int) (rowErr *rowfile.RowError) {
	file.content, rowErr = readSmall(l.dir, l.name, file.info, maxBytes)
	if rowErr != nil {
		return rowErr
	}
	var err error
	file.form, err = row.ReadFile(&f.blobs, file.content)
	if err != nil {
		return rowfile.RowErrorf(rowfile.CodeNoBlob, "%v", err)
	}
	rowErr = f.readContext(row, l, file)
	if rowErr != nil { // the file may hold something else than a context
		f.walk.passOver(Place{Path: row.ID + contextSuffix, Reason: rowErr.Reason})
	}
	return rowErr
}

// readContext reads the row's context file, if there is one.
func (f *Dir) readContext(row *rowfile.Row, l location, file *blobFile) (rowErr *rowfile.RowError) {
	info, err := l.dir.Lstat(l.name + contextSuffix)
	// no file can have so long a name
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENAMETOOLONG) {
		return nil
	}
	if err != nil {
		return rowfile.RowErrorf(rowfile.CodeContext, "%v", err)
	}
	content, rowErr := readSmall(l.dir, l.name+contextSuffix, info, 4*crypto.MaxContextBytes)
	if rowErr != nil {
		return rowfile.RowErrorf(rowfile.CodeContext, "context file: %s", rowErr.Reason)
	}
	file.context = &contextFile{info, content}
	row.ReadContextFile(content)
	return row.Err
}

// OpenValue implements [rowfile.ValueOpener]. It records a regular file that cannot be opened among the omissions.
func (f *blobFile) OpenValue() (io.ReadCloser, error) {
	switch {
	case f.content != nil:
		return io.NopCloser(bytes.NewReader(f.content)), nil
	case f.info == nil:
		return nil, rowfile.RowErrorf(CodeFile, "cannot read the directory")
	}
	file, rowErr := openRegular(f.dir.root, f.path, f.info)
	if rowErr == nil {
		return file, nil
	}
	if f.info.Mode().IsRegular() {
		f.dir.walk.passOver(Place{Path: f.path, Reason: rowErr.Reason, IsRow: true})
	}
	return nil, rowErr
}

func checkRegular(info fs.FileInfo) *rowfile.RowError {
	switch {
	case info.Mode()&fs.ModeSymlink != 0:
		return rowfile.RowErrorf(CodeFile, "the file is a symbolic link, and links are not followed")
	case !info.Mode().IsRegular():
		return rowfile.RowErrorf(CodeFile, "not a regular file")
	}
	return nil
}

// openRegular opens a regular file. It fails if the path no longer refers to the file that info describes.
func openRegular(root *os.Root, at string, info fs.FileInfo) (*os.File, *rowfile.RowError) {
	if rowErr := checkRegular(info); rowErr != nil {
		return nil, rowErr
	}
	// O_NONBLOCK keeps the open from hanging if the file has just been replaced by a FIFO.
	file, err := root.OpenFile(at, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return nil, rowfile.RowErrorf(CodeFile, "%v", err)
	}
	if opened, err := file.Stat(); err != nil || !opened.Mode().IsRegular() || !os.SameFile(info, opened) {
		_ = file.Close() // nothing was read
		return nil, rowfile.RowErrorf(rowfile.CodeChanged, "another writer replaced the file during the run")
	}
	return file, nil
}

// readSmall reads a file that openRegular accepts, if it has at most maxBytes.
func readSmall(root *os.Root, at string, info fs.FileInfo, maxBytes int) ([]byte, *rowfile.RowError) {
	file, rowErr := openRegular(root, at, info)
	if rowErr != nil {
		return nil, rowErr
	}
	defer file.Close()
	content, err := bounded.Read(file, "it", maxBytes)
	switch {
	case errors.Is(err, bounded.ErrTooLong):
		return nil, rowfile.RowErrorf(rowfile.CodeNoBlob, "%v", err)
	case err != nil:
		return nil, rowfile.RowErrorf(CodeFile, "%v", err)
	}
	return content, nil
}
