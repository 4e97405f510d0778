package cliout

import (
	"io"
	"os"
	"sync/atomic"

	"github.com/vbauerster/mpb/v8"
	"github.com/vbauerster/mpb/v8/decor"
)

// RowBar shows on a terminal how many rows of an input are done. A nil RowBar shows nothing.
type RowBar struct {
	progress *mpb.Progress
	bar      *mpb.Bar
	size     int64
	text     atomic.Pointer[string]
	p        *Printer
	stderr   io.Writer // the original standard error, restored by Stop
}

// StartRowBar shows a bar for an input of size bytes, or a spinner if size is zero. Until Stop, the messages of p
// appear above the bar.
func StartRowBar(p *Printer, size int64) *RowBar { return StartBar(p, "rows", size) }

// StartBar is like StartRowBar for work of any kind, which label names.
func StartBar(p *Printer, label string, size int64) *RowBar {
	b := &RowBar{
		progress: mpb.New(mpb.WithOutput(os.Stderr), mpb.WithWidth(40), mpb.WithRefreshRate(ProgressRefreshInterval)),
		size:     size,
		p:        p,
		stderr:   p.Err,
	}
	b.text.Store(new(string))
	p.Err = b.progress
	options := []mpb.BarOption{
		mpb.BarRemoveOnComplete(),
		mpb.PrependDecorators(decor.Name(label + " ")),
		mpb.AppendDecorators(decor.Any(func(decor.Statistics) string { return *b.text.Load() })),
	}
	if size == 0 {
		b.bar = b.progress.AddSpinner(0, options...)
	} else {
		b.bar = b.progress.AddBar(size, options...)
	}
	return b
}

// Update sets the number of bytes that have been read, and the text after the bar.
func (b *RowBar) Update(read int64, text string) {
	if b == nil {
		return
	}
	text = "  " + text
	b.text.Store(&text)
	if b.size > 0 {
		b.bar.SetCurrent(min(read, b.size-1))
	}
}

// Stop removes the bar and restores the printer's standard error.
func (b *RowBar) Stop() {
	if b == nil {
		return
	}
	b.bar.Abort(true)
	b.progress.Wait()
	b.p.Err = b.stderr
}
