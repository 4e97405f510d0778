package migrate

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"meridian/cluster/base/disk"
	"meridian/cluster/base/outfile"
	"meridian/cluster/migrate/journal"
	"meridian/cluster/migrate/rowfile"
	"meridian/cluster/migrate/runfile"
	"meridian/store/durable"
)

// Files is a [RowStore] that reads one file and writes another.
type Files struct {
	// Compression is the output's compression. By default it follows from the output's file name.
	Compression rowfile.Compression

	source io.Reader
	path   string    // of the output file
	stream io.Writer // the output, if it is not a file
	open   func(input io.Reader) (rowfile.Format, error)

	input  *rowfile.Feed
	format rowfile.Format
	file   *disk.LockedFile // the output file; nil for a stream
	sink   *sink
	text   []byte // reused buffer for one encoded row
}

// NewFiles returns a store that reads rows of the given format from input and writes them to the file at output. On the
// first start of a run that file must be missing or empty. The caller decompresses the input first.
func NewFiles(input io.Reader, output string, format func(input io.Reader) (rowfile.Format, error)) *Files {
	c, _ := rowfile.CompressionOf(output)
	return &Files{Compression: c, source: input, path: output, open: format}
}

// NewStream is like [NewFiles] for an output that cannot be truncated, such as standard output. A run with such a store
// has no journal and cannot be resumed.
func NewStream(input io.Reader, output io.Writer, format func(input io.Reader) (rowfile.Format, error)) *Files {
	return &Files{Compression: rowfile.Plain, source: input, stream: output, open: format}
}

// Begin locks the output file, truncates it to the last checkpoint, and skips the input rows that the checkpoint
// covers. It changes nothing until it has verified that these rows are unchanged. If there is no checkpoint, it writes
// the format's header.
func (f *Files) Begin(ctx context.Context, h journal.History) (err error) {
	comp, err := newCompressor(f.Compression)
	if err != nil {
		return err
	}
	if err := f.openInput(); err != nil {
		return err
	}
	output := f.stream
	if output == nil {
		if err := f.openOutput(ctx, h); err != nil {
			return err
		}
		output = f.file
	}
	f.sink = &sink{file: f.file, buffer: bufio.NewWriterSize(output, 256<<10), compressor: comp, size: h.Last().Output}
	head, ok := f.format.(rowfile.HeaderFormat)
	switch {
	case !ok:
		return nil
	case len(h.Checkpoints) > 0:
		return f.matchOutputHeader(head)
	}
	_, err = f.sink.Write(head.Header())
	return err
}

// matchOutputHeader makes the format write new rows in the layout of the output's existing header, which an older
// release may have written.
func (f *Files) matchOutputHeader(head rowfile.HeaderFormat) error {
	for _, change := range []func(){func() {}, head.UseLegacyLayout} {
		change()
		want := head.Header()
		have := make([]byte, len(want))
		written := io.NewSectionReader(f.file, 0, f.sink.size)
		if _, err := io.ReadFull(rowfile.Decompress(written, f.path), have); err == nil && bytes.Equal(have, want) {
			return nil
		}
	}
	return fmt.Errorf(
		"%w: %s does not begin with the header that the run wrote; use --restart to start over", ErrOutputChanged,
		f.path,
	)
}

// openInput wraps the source in a feed that hashes the input, and opens the row format on that feed.
func (f *Files) openInput() (err error) {
	f.input = rowfile.HashedFeed(f.source)
	f.format, err = f.open(f.input)
	if err != nil {
		return fmt.Errorf("reading the input: %w", err)
	}
	return nil
}

// ErrOutputChanged means that the output was modified or removed after the run wrote it.
var ErrOutputChanged = errors.New("the output has changed since the run wrote it")

// CheckUnchanged verifies, for a finished run, that the output still has its size and the input still has the same
// rows. It consumes the input, so it is called instead of Begin.
func (f *Files) CheckUnchanged(ctx context.Context, h journal.History) error {
	switch info, err := os.Stat(f.path); {
	case errors.Is(err, os.ErrNotExist):
		return fmt.Errorf("%w: %s is missing; use --restart to start over", ErrOutputChanged, f.path)
	case err != nil:
		return err
	case info.Size() != h.Last().Output:
		return fmt.Errorf(
			"%w: %s has %d bytes, but the run wrote %d; use --restart to start over", ErrOutputChanged, f.path,
			info.Size(), h.Last().Output,
		)
	}
	if err := f.openInput(); err != nil {
		return err
	}
	if err := SkipRows(ctx, f, h); err != nil {
		return err
	}
	switch _, err := f.Next(ctx); {
	case err == nil:
		return fmt.Errorf(
			"%w: it has more rows than the %d that were moved; use another output file to move all of them, or "+
				"--restart to start over",
			journal.ErrInputChanged, h.Last().Rows,
		)
	case err != io.EOF:
		return fmt.Errorf("reading the input after row %d: %w", h.Last().Rows, err)
	}
	return nil
}

// openOutput creates the output, or truncates that of an earlier start to the last checkpoint. An empty output without
// a journal is accepted: it belongs to a run that was killed before it created the journal.
func (f *Files) openOutput(ctx context.Context, h journal.History) (err error) {
	flags := os.O_RDWR
	if !h.Begun {
		flags |= os.O_CREATE
	}
	path, err := outfile.StoredPath(f.path)
	if err != nil {
		return err
	}
	f.file, err = runfile.OpenLocked(path, flags)
	switch {
	case h.Begun && errors.Is(err, os.ErrNotExist):
		return fmt.Errorf("%w: %s is missing; use --restart to start over", ErrOutputChanged, f.path)
	case errors.Is(err, runfile.ErrInUse):
		return fmt.Errorf("%s: %w", f.path, runfile.ErrOutputInUse)
	case err != nil:
		return err
	}
	last := h.Last().Output
	info, err := f.file.Stat()
	switch {
	case err != nil:
		return err
	case !h.Begun && info.Size() > 0:
		return fmt.Errorf(
			"%s: %w, and no journal shows that a run wrote it; choose another name, or delete the file", f.path,
			os.ErrExist,
		)
	case !h.Begun:
		return durable.SyncDir(filepath.Dir(path))
	case info.Size() < last:
		return fmt.Errorf(
			"%w: %s has %d bytes, but the journal records %d; use --restart to start over", ErrOutputChanged, f.path,
			info.Size(), last,
		)
	}
	if err := SkipRows(ctx, f, h); err != nil {
		return err
	}
	if err := f.file.Truncate(last); err != nil {
		return err
	}
	_, err = f.file.Seek(last, io.SeekStart)
	return err
}

// Next returns the next row of the input.
func (f *Files) Next(ctx context.Context) (*rowfile.Row, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	return f.format.Next()
}

// Position returns the number of input bytes consumed and their digest.
func (f *Files) Position() journal.Position {
	return journal.Position{Input: f.format.Offset(), Digest: f.input.Sum()}
}

// Write encodes the rows into the output buffer.
func (f *Files) Write(_ context.Context, rows []*rowfile.Row, outcomes []rowfile.Outcome) error {
	for i, row := range rows {
		f.text = f.format.AppendRow(f.text[:0], row, &outcomes[i])
		if _, err := f.sink.Write(f.text); err != nil {
			return err
		}
	}
	return nil
}

// Sync flushes the buffer, syncs the output, and returns its size.
func (f *Files) Sync() (int64, error) { return f.sink.sync() }

// Close closes the output file, and the format if that is an [io.Closer]. It does not flush: rows written since the
// last Sync may be lost. The caller owns the input and an output stream.
func (f *Files) Close() (err error) {
	if format, ok := f.format.(io.Closer); ok {
		err = format.Close()
	}
	if f.file == nil {
		return err
	}
	return errors.Join(err, f.file.Close())
}
