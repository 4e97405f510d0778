package keyring

import (
	"strings"

	"github.com/vbauerster/mpb/v8"
	"github.com/vbauerster/mpb/v8/decor"

	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/cmd/meridian/internal/kms"
)

// display shows progress on stderr: a line for each step of a rotation, even if no poll saw it, a line for each other
// change, and on a terminal a bar for the secrets.
type display struct {
	printer  *cliout.Printer
	lastText string
	steps    int // how many steps were printed

	bars *mpb.Progress // nil unless a bar is shown
	bar  *mpb.Bar
}

func newDisplay(p *cliout.Printer) *display { return &display{printer: p} }

func (d *display) show(p progress) {
	for i, step := range rotationSteps[:p.steps] {
		title := kms.RotationText(&protocol.KeyringRotation{Step: step})
		if i == d.steps {
			d.print(title)
			d.steps++
		}
		p.text = strings.TrimPrefix(strings.TrimPrefix(p.text, title), "; ")
	}
	if p.text != "" && p.text != d.lastText {
		d.print(p.text)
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

func (d *display) print(text string) {
	d.close()
	d.printer.Warn("%s", text)
	d.lastText = text
}

// close removes the bar from the terminal.
func (d *display) close() {
	if d.bars != nil {
		d.bar.Abort(true)
		d.bars.Wait()
		d.bars = nil
	}
}
