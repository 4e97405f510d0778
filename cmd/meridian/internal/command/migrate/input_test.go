package migrate

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"meridian/cmd/meridian/internal/cli/clierr"
)

// Reading a regular file stops when the context is cancelled. Otherwise a cancelled run could spend a long time
// decompressing data that contains no complete row.
func TestInputEndsWithItsContext(t *testing.T) {
	name := filepath.Join(t.TempDir(), "rows")
	if err := os.WriteFile(name, []byte("rows"), 0o600); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	in, err := openInput(ctx, &cobra.Command{}, name)
	if err != nil {
		t.Fatal(err)
	}
	defer in.Close()
	if _, err := io.ReadFull(in, make([]byte, 2)); err != nil {
		t.Fatal(err)
	}
	cancel()
	if n, err := in.Read(make([]byte, 2)); n != 0 || !errors.Is(err, context.Canceled) {
		t.Errorf("%d bytes, %v; want 0 and context.Canceled", n, err)
	}
}

// Cancellation ends both the wait for a FIFO's writer and the wait for its next row.
func TestInputOfAFIFO(t *testing.T) {
	fifo := filepath.Join(t.TempDir(), "fifo")
	if err := syscall.Mkfifo(fifo, 0o600); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := openInput(ctx, &cobra.Command{}, fifo); err == nil || clierr.ExitCode(err) != clierr.ExitInterrupted {
		t.Errorf("without a writer: got %v, want an interruption", err)
	}
	writer, err := os.OpenFile(fifo, os.O_RDWR, 0) // also unblocks the open that was abandoned above
	if err != nil {
		t.Fatal(err)
	}
	defer writer.Close()
	ctx, cancel = context.WithCancel(t.Context())
	in, err := openInput(ctx, &cobra.Command{}, fifo)
	if err != nil {
		t.Fatal(err)
	}
	defer in.Close()
	if _, err := writer.WriteString("row"); err != nil {
		t.Fatal(err)
	}
	if _, err := io.ReadFull(in, make([]byte, 3)); err != nil {
		t.Fatal(err)
	}
	time.AfterFunc(10*time.Millisecond, cancel)
	if _, err := in.Read(make([]byte, 1)); !errors.Is(err, context.Canceled) {
		t.Errorf("with an idle writer: %v; want context.Canceled", err)
	}
	if _, err := openInput(t.Context(), &cobra.Command{}, fifo+".none"); err == nil || clierr.ExitCode(err) != clierr.ExitUsage {
		t.Errorf("a missing file: got %v, want a usage error", err)
	}
}
