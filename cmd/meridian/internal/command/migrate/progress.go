package migrate

import (
	"fmt"
	"strings"
	"time"

	"meridian/cluster/migrate"
	"meridian/cluster/migrate/journal"
	"meridian/cmd/meridian/internal/cli/cliout"
)

// progressInterval is the time between progress lines when there is no terminal.
const progressInterval = 10 * time.Second

// startProgressBar sets cfg.Progress to show the progress of a run, followed by ofAll unless that is nil.
func startProgressBar(
	p *cliout.Printer, input *rowInput, cfg *migrate.Config, ofAll func(moved int64) string,
) (bar *cliout.RowBar) {
	cfg.Progress, bar = startProgress(p, input, func(c journal.Checkpoint, rate *rateTracker) string {
		line := progressLine(input, c, cfg.Regions, rate)
		if ofAll != nil {
			line += "; " + ofAll(c.Counts.Moved)
		}
		return line
	})
	return bar
}

// startProgress returns a function that updates a bar, or a spinner if the size of the input is unknown, and routes
// p.Err through the bar until Stop. Without a terminal the function prints a line periodically instead, and the bar is
// nil. If progress is turned off, both are nil.
func startProgress(
	p *cliout.Printer, input *rowInput, line func(journal.Checkpoint, *rateTracker) string,
) (update func(journal.Checkpoint), bar *cliout.RowBar) {
	var rate rateTracker
	if p.Quiet || p.NoProgress {
		return nil, nil
	}
	if !cliout.IsTerminal(p.Err) {
		next := time.Now().Add(progressInterval)
		update = func(c journal.Checkpoint) {
			rate.add(time.Now(), c, input.progress(c.Rows))
			if time.Now().Before(next) {
				return
			}
			next = time.Now().Add(progressInterval)
			fmt.Fprintln(p.Err, line(c, &rate))
		}
		return update, nil
	}
	bar = cliout.StartRowBar(p, input.size)
	update = func(c journal.Checkpoint) {
		rate.add(time.Now(), c, input.progress(c.Rows))
		var read int64
		if input.size > 0 {
			read = input.read.Load()
		}
		bar.Update(read, strings.TrimPrefix(line(c, &rate), "rows "))
	}
	return update, bar
}

// progressLine describes a run's progress and rate in one line.
func progressLine(input *rowInput, c journal.Checkpoint, regions []migrate.TrafficSource, rate *rateTracker) string {
	return fmt.Sprintf(
		"%s, failed %s, throttled %s", describeProgress(input, c.Rows, rate), formatNumber(c.Counts.Failed),
		formatNumber(countThrottled(regions)),
	)
}

// describeProgress says how much of the input is done, at which rate, and how long the rest will take.
func describeProgress(input *rowInput, rows int64, rate *rateTracker) string {
	parts := []string{"rows " + formatNumber(rows)}
	if input.size > 0 {
		parts = append(parts, fmt.Sprintf("%d %% of the input", 100*input.read.Load()/input.size))
	}
	if text := rate.text(input.size); text != "" {
		parts = append(parts, text)
	}
	return strings.Join(parts, ", ")
}

// countThrottled returns how many calls the regions have throttled since this process started.
func countThrottled(regions []migrate.TrafficSource) (times int64) {
	for _, r := range regions {
		times += r.Traffic().Throttled
	}
	return times
}
