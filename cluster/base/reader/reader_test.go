package reader

import (
	"bytes"
	"context"
	"errors"
	"io"
	"testing"
	"testing/iotest"
)

func TestInterruptibleReaderPassesOnDataAndErrors(t *testing.T) {
	text := bytes.Repeat([]byte("rows\n"), 50_000)
	got, err := io.ReadAll(Interruptible(t.Context(), iotest.HalfReader(bytes.NewReader(text))))
	if err != nil || !bytes.Equal(got, text) {
		t.Errorf("read %d bytes, %v; want the %d bytes of the input and no error", len(got), err, len(text))
	}
	broken := errors.New("broken")
	got, err = io.ReadAll(Interruptible(t.Context(), io.MultiReader(bytes.NewReader(text), iotest.ErrReader(broken))))
	if !errors.Is(err, broken) || !bytes.Equal(got, text) {
		t.Errorf("read %d bytes, %v; want the %d bytes of the input and the reader's error", len(got), err, len(text))
	}
}

func TestInterruptibleReaderStopsOnCancellation(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	noResponse, end := io.Pipe()
	defer func() { _ = end.Close() }()
	p := Interruptible(ctx, noResponse)
	go func() {
		_, _ = end.Write([]byte("x")) // blocks until the reader below takes the byte
		cancel()
	}()
	got, err := io.ReadAll(p)
	if !errors.Is(err, context.Canceled) || len(got) > 1 {
		t.Errorf("ReadAll returned %q, %v; want context.Canceled and at most one byte", got, err)
	}
	if n, err := p.Read(make([]byte, 1)); n != 0 || !errors.Is(err, context.Canceled) {
		t.Errorf("once more: %d, %v; want 0 and context.Canceled", n, err)
	}
}
