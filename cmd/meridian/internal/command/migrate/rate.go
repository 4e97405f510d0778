package migrate

import (
	"fmt"
	"time"

	"meridian/cluster/migrate/journal"
	"meridian/cmd/meridian/internal/cli/cliout"
)

// rateWindow is the period over which the rate is averaged. It is short so that the rate soon reflects a resume or
// throttling.
const rateWindow = 20 * time.Second

// rateTracker computes a run's recent rate from its checkpoints.
type rateTracker struct {
	points []ratePoint // oldest first
}

// ratePoint is a run's progress at one checkpoint.
type ratePoint struct {
	at    time.Time
	rows  int64
	input int64 // in the unit of the input's size
}

// add records a checkpoint and drops points that have left the window.
func (r *rateTracker) add(at time.Time, c journal.Checkpoint, input int64) {
	r.points = append(r.points, ratePoint{at, c.Rows, input})
	for len(r.points) > 2 && at.Sub(r.points[1].at) >= rateWindow {
		r.points = r.points[1:]
	}
}

// text formats the rate, and the remaining time if size is known. It is empty until there are two checkpoints.
func (r *rateTracker) text(size int64) string {
	if len(r.points) < 2 || !r.points[len(r.points)-1].at.After(r.points[0].at) {
		return ""
	}
	first := r.points[0]
	last := r.points[len(r.points)-1]
	took := last.at.Sub(first.at)
	text := cliout.FormatNumber(uint64(float64(last.rows-first.rows)/took.Seconds())) + "/s"
	if size > 0 && last.input != first.input {
		perByte := float64(took) / float64(last.input-first.input)
		text += fmt.Sprintf(", %s left", time.Duration(perByte*float64(max(size-last.input, 0))).Round(time.Second))
	}
	return text
}
