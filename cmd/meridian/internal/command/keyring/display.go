package keyring

import (
	"github.com/vbauerster/mpb/v8"
	"github.com/vbauerster/mpb/v8/decor"

	"meridian/cmd/meridian/internal/cli/cliout"
)

// display shows progress on stderr: a line for each change, and on a terminal a bar for the secrets.
type display struct {
	printer  *cliout.Printer
	lastText string

	bars *mpb.Progress // nil unless a bar is shown
	bar  *mpb.Bar
}

func newDisplay(p *cliout.Printer) *display { return &display{printer: p} }

func (d *display) show(p progress) {
	if p.text != d.lastText {
		d.close()
		d.printer.Warn("%s", p.text)
		d.lastText = p.text
	}
	if p.total == 0 || d.printer.Quiet || d.printer.NoProgress || !cliout.IsTerminal(d.printer.Err) {
		return
	}
	if d.bars == nil {
		refresh := mpb.WithRefreshRate(cliout.ProgressRefreshInterval)
		d.bars = mpb.New(mpb.WithOutput(d.printer.Err), mpb.WithWidth(40), refresh)
		d.bar = d.bars.AddBar(0, mpb.AppendDecorators(decor.CountersNoUnit("%d of about %d secrets")))
	}
	d.bar.SetTotal(int64(max(p.total, p.done)), false)
	d.bar.SetCurrent(int64(p.done))
}

// close removes the bar from the terminal.
func (d *display) close() {
	if d.bars != nil {
		d.bar.Abort(true)
		d.bars.Wait()
		d.bars = nil
	}
}
