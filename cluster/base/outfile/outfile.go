package outfile

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"meridian/store/durable"
)

// kind is the type of file that a name refers to.
type kind int

const (
	regular kind = iota // or missing
	directory
	deviceOrPipe
	ownDescriptor   // a file that this process has open
	otherDescriptor // a file that another process has open
)

// Output is a name that Resolve has accepted.
type Output struct {
	name       string // as the user typed it, for messages
	path       string
	kind       kind
	descriptor int // for ownDescriptor
}

// Path returns the path of the output after its symbolic links were followed.
func (o Output) Path() string { return o.path }

// IsStream reports whether the output is written in place. A stream cannot be replaced, read back or truncated.
func (o Output) IsStream() bool { return o.kind != regular && o.kind != directory }

// Is reports whether w is an open file that is the same file as the output.
func (o Output) Is(w io.Writer) bool {
	file, ok := w.(*os.File)
	if !ok {
		return false
	}
	open, openErr := file.Stat()
	named, namedErr := os.Stat(o.path)
	return openErr == nil && namedErr == nil && os.SameFile(open, named)
}

// StreamSecret writes the content that write produces. A regular file gets mode 0600, and stays as it was if write
// fails.
func (o Output) StreamSecret(write func(io.Writer) error) error {
	if o.kind == regular {
		return o.hideTempFile(durable.StreamSecret(o.path, write))
	}
	file, err := o.open()
	if err != nil {
		return writeError(o.name, err)
	}
	return errors.Join(write(file), syncIfStored(file), file.Close())
}

// syncIfStored syncs a stream that leads to a regular file or a block device.
func syncIfStored(file *os.File) error {
	info, err := file.Stat()
	if err == nil && (info.Mode().IsRegular() || info.Mode().Type() == fs.ModeDevice) {
		return durable.Sync(file)
	}
	return err
}

// WriteSecret is StreamSecret for content that is complete.
func (o Output) WriteSecret(content []byte) error {
	return o.StreamSecret(func(w io.Writer) error {
		_, err := w.Write(content)
		return err
	})
}

// WriteSecret resolves name and writes content to it. A regular file gets mode 0600.
func WriteSecret(name string, content []byte) error {
	o, err := Resolve(name)
	if err != nil {
		return err
	}
	return o.WriteSecret(content)
}

// WriteFile is like WriteSecret, but a regular file that exists keeps its mode.
func WriteFile(name string, content []byte) error {
	o, err := Resolve(name)
	if err != nil {
		return err
	}
	if o.kind == regular {
		return o.hideTempFile(durable.WriteFile(o.path, content, 0o600))
	}
	return o.WriteSecret(content)
}

// ErrStream means that an output which must be stored under its name is a stream.
var ErrStream = errors.New("is not a regular file, but a device, a pipe or an open file descriptor")

// StoredPath resolves the name of an output that cannot be a stream, because the caller reads it back, locks it or
// renames it. It returns the path to open, or ErrStream.
func StoredPath(name string) (string, error) {
	o, err := Resolve(name)
	if err == nil && o.IsStream() {
		return "", fmt.Errorf("%s %w", name, ErrStream)
	}
	return o.path, err
}

// MkdirAll resolves the name of a directory for outputs, and creates it if it is missing.
func MkdirAll(name string, mode os.FileMode) error {
	o, err := Resolve(name)
	if err != nil {
		return err
	}
	return durable.MkdirAll(o.path, mode)
}

// open opens an output that is written in place.
func (o Output) open() (*os.File, error) {
	switch o.kind {
	case ownDescriptor:
		return o.duplicate()
	case otherDescriptor: // the other process's offset cannot be shared, and its data must stay
		return os.OpenFile(o.path, os.O_WRONLY|os.O_APPEND|syscall.O_NOCTTY, 0)
	}
	// O_NOFOLLOW rejects a link that has taken the file's place since Resolve.
	return os.OpenFile(o.path, os.O_WRONLY|syscall.O_NOFOLLOW|syscall.O_NOCTTY, 0)
}

// duplicate returns a copy of the output's descriptor. Opening its name instead would lose the offset and the append
// mode of a shell's redirection. Only an inherited descriptor is accepted: any other is one of the program's own files
// or connections, and those are closed on exec.
func (o Output) duplicate() (*os.File, error) {
	flags, err := unix.FcntlInt(uintptr(o.descriptor), unix.F_GETFD, 0)
	if err != nil || flags&unix.FD_CLOEXEC != 0 {
		return nil, fmt.Errorf("file descriptor %d was not open when the command started", o.descriptor)
	}
	fd, err := unix.FcntlInt(uintptr(o.descriptor), unix.F_DUPFD_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	return os.NewFile(uintptr(fd), o.name), nil
}

// hideTempFile makes an error about the temporary file of an atomic write name the output instead.
func (o Output) hideTempFile(err error) error {
	tempPrefix := filepath.Join(filepath.Dir(o.path), "."+filepath.Base(o.path))
	pathErr, ok := errors.AsType[*fs.PathError](err)
	if !ok || !strings.HasPrefix(filepath.Clean(pathErr.Path), tempPrefix) {
		return err
	}
	return writeError(o.name, pathErr)
}

// writeError reports err, if any, under the name that the user typed.
func writeError(name string, err error) error {
	if err == nil {
		return nil
	}
	if pathErr, ok := errors.AsType[*fs.PathError](err); ok {
		err = pathErr.Err
	}
	return fmt.Errorf("cannot write %s: %w", name, err)
}
