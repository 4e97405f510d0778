package migrate

import (
	"fmt"
	"io"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"github.com/vbauerster/mpb/v8"
	"github.com/vbauerster/mpb/v8/decor"

	"meridian/cluster/migrate"
	"meridian/cluster/migrate/journal"
	"meridian/cmd/meridian/internal/cli/cliout"
)

// progressBar shows a run's progress on a terminal. A nil progressBar shows nothing.
type progressBar struct {
	progress *mpb.Progress
	bar      *mpb.Bar
	p        *cliout.Printer
	stderr   io.Writer // the original standard error, restored by stop
}

// progressInterval is the time between progress lines when there is no terminal.
const progressInterval = 10 * time.Second

// startProgressBar sets cfg.Progress to update a bar, or a spinner if the size of the input is unknown, and routes
// p.Err through the bar until stop. Without a terminal it makes cfg.Progress print a line periodically instead, and
// returns nil. If progress is turned off, it does nothing and returns nil.
func startProgressBar(p *cliout.Printer, input *rowInput, cfg *migrate.Config) *progressBar {
	var rate rateTracker
	if p.Quiet || p.NoProgress {
		return nil
	}
	if !cliout.IsTerminal(p.Err) {
		next := time.Now().Add(progressInterval)
		cfg.Progress = func(c journal.Checkpoint) {
			rate.add(time.Now(), c, input.progress(c.Rows))
			if time.Now().Before(next) {
				return
			}
			next = time.Now().Add(progressInterval)
			fmt.Fprintln(p.Err, progressLine(input, c, cfg.Regions, &rate))
		}
		return nil
	}
	var state atomic.Pointer[string]
	state.Store(new(string))
	b := &progressBar{
		progress: mpb.New(mpb.WithOutput(os.Stderr), mpb.WithWidth(40), mpb.WithRefreshRate(cliout.ProgressRefreshInterval)), p: p,
		stderr: p.Err,
	}
	p.Err = b.progress // other messages appear above the bar
	options := []mpb.BarOption{
		mpb.BarRemoveOnComplete(),
		mpb.PrependDecorators(decor.Name("rows ")),
		mpb.AppendDecorators(decor.Any(func(decor.Statistics) string { return *state.Load() })),
	}
	if input.size == 0 {
		b.bar = b.progress.AddSpinner(0, options...)
	} else {
		b.bar = b.progress.AddBar(input.size, options...)
	}
	cfg.Progress = func(c journal.Checkpoint) {
		rate.add(time.Now(), c, input.progress(c.Rows))
		text := "  " + strings.TrimPrefix(progressLine(input, c, cfg.Regions, &rate), "rows ")
		state.Store(&text)
		if input.size > 0 {
			b.bar.SetCurrent(min(input.read.Load(), input.size-1))
		}
	}
	return b
}

// progressLine describes a run's progress and rate in one line.
func progressLine(input *rowInput, c journal.Checkpoint, regions []migrate.TrafficSource, rate *rateTracker) string {
	parts := []string{"rows " + cliout.FormatNumber(uint64(c.Rows))}
	if input.size > 0 {
		parts = append(parts, fmt.Sprintf("%d %% of the input", 100*input.read.Load()/input.size))
	}
	if text := rate.text(input.size); text != "" {
		parts = append(parts, text)
	}
	parts = append(
		parts, "failed "+cliout.FormatNumber(uint64(c.Counts.Failed)),
		"throttled "+cliout.FormatNumber(uint64(countThrottled(regions))),
	)
	return strings.Join(parts, ", ")
}

// countThrottled returns how many calls the regions have throttled since this process started.
func countThrottled(regions []migrate.TrafficSource) (times int64) {
	for _, r := range regions {
		times += r.Traffic().Throttled
	}
	return times
}

// stop removes the bar and restores the printer's standard error.
func (b *progressBar) stop() {
	if b == nil {
		return
	}
	b.bar.Abort(true)
	b.progress.Wait()
	b.p.Err = b.stderr
}
