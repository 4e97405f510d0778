package outfile

import (
	"io"
	"syscall"
)

// writebackBytes is the amount of data for which one writeback is started.
const writebackBytes = 8 << 20

// WithWriteback wraps the writer that StreamSecret provides for a regular file, so that the disk stores the data while
// more is written. The final sync of a large file then has little left to wait for.
func WithWriteback(w io.Writer) io.Writer {
	file, ok := w.(rawFile)
	if !ok {
		return w
	}
	return &writebackWriter{file: file}
}

type rawFile interface {
	io.Writer
	syscall.Conn
}

type writebackWriter struct {
	file    rawFile
	written int64
	started int64 // the offset up to which writeback was started
}

func (w *writebackWriter) Write(p []byte) (int, error) {
	n, err := w.file.Write(p)
	w.written += int64(n)
	if err != nil || w.written-w.started < writebackBytes {
		return n, err
	}
	raw, err := w.file.SyscallConn()
	if err != nil {
		return n, err
	}
	// A page that is only partly filled would be written twice, so the range ends at a multiple of writebackBytes.
	end := w.written - w.written%writebackBytes
	err = raw.Control(func(fd uintptr) { startWriteback(int(fd), w.started, end-w.started) })
	w.started = end
	return n, err
}
