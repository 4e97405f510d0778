package bench

import (
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/vbauerster/mpb/v8"
	"github.com/vbauerster/mpb/v8/decor"

	"meridian/cmd/meridian/internal/cli/cliout"
)

// progressBar shows the progress of a run on a terminal. Its methods do nothing on a nil receiver.
type progressBar struct {
	progress *mpb.Progress
	bar      *mpb.Bar
	end      chan struct{}
	ticking  sync.WaitGroup
}

// startBar starts a progress bar that runs up to count or, if that is zero, for duration. It returns nil if no bar is
// to be shown. done is the counter of completed calls; if it is nil, the caller advances the bar with step.
func (b *benchRun) startBar(name string, duration time.Duration, count int64, done *atomic.Int64) *progressBar {
	if b.Quiet || b.NoProgress || !cliout.IsTerminal(b.Err) {
		return nil
	}
	total := count
	if total == 0 {
		total = duration.Milliseconds()
	}
	bar := &progressBar{
		progress: mpb.New(mpb.WithOutput(os.Stderr), mpb.WithWidth(40), mpb.WithRefreshRate(cliout.ProgressRefreshInterval)),
		end:      make(chan struct{}),
	}
	start := time.Now()
	rate := func(decor.Statistics) string {
		if done == nil {
			return ""
		}
		return fmt.Sprintf("  %s/s", cliout.FormatNumber(uint64(float64(done.Load())/max(time.Since(start).Seconds(), 0.001))))
	}
	bar.bar = bar.progress.AddBar(total,
		mpb.BarRemoveOnComplete(),
		mpb.PrependDecorators(decor.Name(name+" ")),
		mpb.AppendDecorators(decor.Percentage(decor.WC{W: 5}), decor.Any(rate)),
	)
	if done == nil {
		return bar
	}
	bar.ticking.Go(func() {
		tick := time.NewTicker(cliout.ProgressRefreshInterval)
		defer tick.Stop()
		for {
			select {
			case <-tick.C:
				if count > 0 {
					bar.bar.SetCurrent(min(done.Load(), total-1))
				} else {
					bar.bar.SetCurrent(min(time.Since(start).Milliseconds(), total-1))
				}
			case <-bar.end:
				return
			}
		}
	})
	return bar
}

// step advances the bar by one.
func (b *progressBar) step() {
	if b != nil {
		b.bar.Increment()
	}
}

// stop removes the bar from the terminal.
func (b *progressBar) stop() {
	if b == nil {
		return
	}
	close(b.end)
	b.ticking.Wait()
	b.bar.Abort(true)
	b.progress.Wait()
}
