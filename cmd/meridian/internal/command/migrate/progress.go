package migrate

import (
	"fmt"
	"strings"
	"time"

	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/cmd/meridian/internal/migrate"
	"meridian/cmd/meridian/internal/migrate/journal"
)

// progressInterval is the time between progress lines when there is no terminal.
const progressInterval = 10 * time.Second

// startProgressBar sets cfg.Progress to update a bar, or a spinner if the size of the input is unknown, and routes
// p.Err through the bar until Stop. Without a terminal it makes cfg.Progress print a line periodically instead, and
// returns nil. If progress is turned off, it does nothing and returns nil.
func startProgressBar(p *cliout.Printer, input *rowInput, cfg *migrate.Config) *cliout.RowBar {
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
	bar := cliout.StartRowBar(p, input.size)
	cfg.Progress = func(c journal.Checkpoint) {
		rate.add(time.Now(), c, input.progress(c.Rows))
		var read int64
		if input.size > 0 {
			read = input.read.Load()
		}
		bar.Update(read, strings.TrimPrefix(progressLine(input, c, cfg.Regions, &rate), "rows "))
	}
	return bar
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
