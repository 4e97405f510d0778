package migrate

import (
	"fmt"
	"time"

	"meridian/cluster/migrate/journal"
	"meridian/cmd/meridian/internal/cli"
)

// rateSpan is how far back the rate of a run looks: a run that goes on, or is throttled, soon shows what it does now.
const rateSpan = 20 * time.Second

// migrateRate is how fast a run has come forward of late.
type migrateRate struct {
	points []ratePoint // the oldest first
}

// ratePoint is where a run was at a checkpoint.
type ratePoint struct {
	at    time.Time
	rows  int64
	input int64 // bytes
}

// add notes a checkpoint, and where in the input it is.
func (r *migrateRate) add(at time.Time, c journal.Checkpoint, input int64) {
	r.points = append(r.points, ratePoint{at, c.Rows, input})
	for len(r.points) > 2 && at.Sub(r.points[1].at) >= rateSpan {
		r.points = r.points[1:]
	}
}

// text is the rate, and the time left where the size of the input is known; empty at the beginning.
func (r *migrateRate) text(size int64) string {
	if len(r.points) < 2 || !r.points[len(r.points)-1].at.After(r.points[0].at) {
		return ""
	}
	first := r.points[0]
	last := r.points[len(r.points)-1]
	took := last.at.Sub(first.at)
	text := cli.Grouped(uint64(float64(last.rows-first.rows)/took.Seconds())) + "/s"
	if size > 0 && last.input != first.input {
		perByte := float64(took) / float64(last.input-first.input)
		text += fmt.Sprintf(", %s left", time.Duration(perByte*float64(max(size-last.input, 0))).Round(time.Second))
	}
	return text
}
