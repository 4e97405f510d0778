package audit

import (
	"context"
	"slices"
	"sync"

	"meridian/cluster/audit/auditlog"
)

const (
	// maxDoubts bounds the writes whose outcome is looked for, and doubtLooks how often the region says that it has none.
	maxDoubts  = 4096
	doubtLooks = 3
)

// doubts are the writes that have ended as unknown. Whoever hangs up behind a request must not keep its outcome out of the trail.
type doubts struct {
	mu   sync.Mutex
	open []unfinished
}

func (d *doubts) add(more ...unfinished) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.open = append(d.open, more[:min(len(more), maxDoubts-len(d.open))]...)
}

func (d *doubts) take() (open []unfinished) {
	d.mu.Lock()
	defer d.mu.Unlock()
	open, d.open = d.open, nil
	return open
}

// doubt takes a record that was described.
func (r *Recorder) doubt(record *Record) {
	r.doubts.add(unfinished{
		Action: record.Action, Who: record.Who, Command: record.command.id, Change: record.command.change, rest: behindEvent(record.line, EventEnded),
	})
}

// settle gives a line to the doubts that the region has a result of.
func (r *Recorder) settle(ctx context.Context) {
	open := r.doubts.take()
	if len(open) == 0 {
		return
	}
	results, err := r.results(ctx, open)
	for i := range results {
		open[i].looks++
		if results[i] != nil {
			r.complain(r.trail.Owe(auditlog.Changes, open[i].line(EventSettled, results[i])))
			open[i].looks = doubtLooks
		}
	}
	if err == nil { // else there is no leader yet
		open = slices.DeleteFunc(open, func(u unfinished) bool { return u.looks >= doubtLooks })
	}
	r.doubts.add(open...)
}
