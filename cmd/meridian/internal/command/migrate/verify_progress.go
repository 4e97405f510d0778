package migrate

import (
	"context"
	"time"

	"meridian/cluster/migrate"
	"meridian/cluster/migrate/journal"
	"meridian/cluster/migrate/rowfile"
	"meridian/cmd/meridian/internal/cli/cliout"
)

// showProgress returns pairs that show how far they have been read, and the bar that the caller must stop.
func (f *verifyFlags) showProgress(p *cliout.Printer, pairs migrate.Pairs) (migrate.Pairs, *cliout.RowBar) {
	input := &rowInput{}
	switch {
	case f.before != nil && f.before.size > 0:
		input = f.before
	case f.recorded == nil: // the total is unknown
	case f.out == "": // an undo log has only the moved rows
		input.countRows(f.recorded.Counts.Moved)
	default:
		input.countRows(f.recorded.Counts.InShard())
	}
	update, bar := startProgress(p, input, func(c journal.Checkpoint, rate *rateTracker) string {
		return describeProgress(input, c.Rows, rate)
	})
	if update == nil {
		return pairs, nil
	}
	return &progressPairs{pairs: pairs, update: update}, bar
}

// progressPairs periodically reports the number of pairs that have been read.
type progressPairs struct {
	pairs  migrate.Pairs
	update func(journal.Checkpoint)
	rows   int64
	last   time.Time // of the last update
}

func (p *progressPairs) Next(ctx context.Context) (before, after *rowfile.Row, err error) {
	if time.Since(p.last) >= cliout.ProgressRefreshInterval {
		p.last = time.Now()
		p.update(journal.Checkpoint{Rows: p.rows})
	}
	p.rows++
	return p.pairs.Next(ctx)
}
