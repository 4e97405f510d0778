package migrate

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"

	"meridian/cluster/migrate/journal"
	"meridian/cluster/migrate/rowfile"
	"meridian/cluster/migrate/undo"
)

// A run that replaces rows in place ends with a check, because an acknowledged write can disappear: a database fails
// over to a replica that was behind, or the application saves a row that it loaded before the run. People delete the
// old key once a run is done, so the run is done only after a check that found no such row.

// inPlaceStore is a RowStore that can replace its rows in place, and then keeps an undo log next to the journal.
type inPlaceStore interface {
	RowStore
	writeBatcher
	IsInPlace() bool
	// Rewind makes Next start again with the first row. It reports whether Next is sure to return every moved row.
	Rewind() (complete bool)
	// Pairs compares the undo log with the rows. Write accepts the current rows that it returns.
	Pairs(undo.File) (*undo.Pairs, error)
	// Outages counts how often the store has lost its connection, and with it possibly some writes.
	Outages() int64
}

// Check is the result of the final check of a run in place.
type Check struct {
	// MovedAgain counts the moved rows that had fallen back to the source key, and that this start has moved again.
	MovedAgain int64
	// NeedSource counts the rows of the run's selection that are under a key of the source at the end. They have
	// failed, or were written by the application after the run had passed them.
	NeedSource int64
}

// SourceCounter counts the rows whose blobs are under a key of the source.
type SourceCounter func(ctx context.Context, rows []*rowfile.Row) (int64, error)

// CountAll calls next until [io.EOF], and counts the rows of a shard that need the source.
func (count SourceCounter) CountAll(
	ctx context.Context, next func() (*rowfile.Row, error), shard Shard,
) (total int64, err error) {
	const batchRows = 500
	for ended := false; !ended; {
		var rows []*rowfile.Row
		for !ended && len(rows) < batchRows {
			row, err := next()
			ended = err == io.EOF
			if err != nil && !ended {
				return total, err
			}
			if !ended && shard.Has(row) {
				rows = append(rows, row)
			}
		}
		n, err := count(ctx, rows)
		if err != nil {
			return total, err
		}
		total += n
	}
	return total, nil
}

// finishInPlace checks a run whose rows have all been processed, and then records it as done.
func (r *runner) finishInPlace(ctx context.Context) error {
	if _, err := r.check(ctx); err != nil {
		return err
	}
	return r.checkpoint(true)
}

// checkFinished checks a run that an earlier start has finished, unless its undo log has since been deleted.
func (r *runner) checkFinished(ctx context.Context, h journal.History) (Check, error) {
	if _, err := os.Stat(undo.Path(r.cfg.Journal)); errors.Is(err, fs.ErrNotExist) {
		return Check{}, nil
	}
	if err := r.cfg.Store.Begin(ctx, h); err != nil {
		return Check{}, err
	}
	return r.check(ctx)
}

// check reads the rows back and moves those again that have fallen back, until a pass without an outage finds none.
func (r *runner) check(ctx context.Context) (result Check, err error) {
	var previous, pass checkPass
	outages := int64(0)
	mayHaveLost := r.resumed
	for range undo.MaxChecks {
		mayHaveLost = mayHaveLost || r.inPlace.Outages() > outages
		outages = r.inPlace.Outages()
		previous = pass
		pass, err = r.checkOnce(ctx, mayHaveLost)
		if err != nil {
			return result, err
		}
		mayHaveLost = false
		result.MovedAgain += pass.moved
		result.NeedSource = pass.needSource
		if pass.moved == 0 && pass.reverted == 0 && !pass.locked && r.inPlace.Outages() == outages {
			if r.cfg.Checked != nil {
				r.cfg.Checked(result)
			}
			return result, nil
		}
		if pass.moved == 0 && pass.reverted > 0 && pass.reverted == previous.reverted {
			break
		}
	}
	if f := pass.failure; f != nil && pass.reverted > 0 {
		return result, fmt.Errorf(
			"%w: %d moved rows hold their old ciphertext and cannot be moved again; the first is %q (%s: %s)",
			undo.ErrNotKept, pass.reverted, f.ID, f.Code, f.Reason,
		)
	}
	return result, fmt.Errorf(
		"%w: the application keeps saving old ciphertexts, or the database keeps losing writes or connections",
		undo.ErrNotKept,
	)
}

// checkPass is the result of one pass of the check.
type checkPass struct {
	needSource int64
	reverted   int64            // moved rows that held their old blob
	moved      int64            // rows that were moved again
	locked     bool             // a row stayed locked, so the next pass finds its change unapplied
	failure    *journal.Failure // the first row that could not be moved again
}

// checkOnce counts the rows that need the source. If a moved row can be among them, it compares the undo log with the
// store and moves rows again.
func (r *runner) checkOnce(ctx context.Context, mayHaveLost bool) (pass checkPass, err error) {
	if delayed, ok := r.inPlace.(undo.DelayedStore); ok {
		if err := delayed.AwaitDurable(ctx); err != nil {
			return pass, err
		}
	}
	complete := r.inPlace.Rewind()
	if r.cfg.CountNeedSource != nil {
		next := func() (*rowfile.Row, error) { return r.nextUnskipped(ctx) }
		pass.needSource, err = r.cfg.CountNeedSource.CountAll(ctx, next, r.cfg.Shard)
		if err != nil || complete && pass.needSource == 0 {
			return pass, err
		}
	}
	pairs, err := r.inPlace.Pairs(undo.File{
		Path: undo.Path(r.cfg.Journal), Input: r.cfg.Header.Input, Covered: r.last.Output, Journal: r.cfg.Journal,
	})
	if err != nil {
		return pass, err
	}
	last, err := Run(ctx, Config{
		Store:  &fallenRows{inPlaceStore: r.inPlace, pairs: pairs, mayHaveLost: mayHaveLost, wait: r.cfg.BeforeBatch},
		Method: r.cfg.Method, Rules: r.cfg.Rules, Parallel: r.cfg.Parallel, Regions: r.cfg.Regions,
		Failed: func(failures []journal.Failure) {
			if pass.failure == nil {
				pass.failure = new(failures[0])
			}
			pass.locked = pass.locked || slices.ContainsFunc(failures, func(f journal.Failure) bool {
				return f.Code == rowfile.CodeLocked
			})
		},
	})
	pass.moved = last.Counts.Moved
	pass.reverted = pairs.Reverted
	return pass, err
}

// nextUnskipped returns the next row that the rules do not exclude from the run.
func (r *runner) nextUnskipped(ctx context.Context) (*rowfile.Row, error) {
	for {
		row, err := r.inPlace.Next(ctx)
		if err != nil || !r.cfg.Rules.skips(row.Blob) {
			return row, err
		}
	}
}

// fallenRows is the RowStore for moving rows again. It reads the moved rows that hold their old blob, and writes to the
// store of the run.
//
// A moved row with any other value normally holds a later write of the application, and is left alone. But a failover
// can also bring back a value from before the run. So these rows are included if writes may have been lost.
type fallenRows struct {
	inPlaceStore
	pairs       *undo.Pairs
	mayHaveLost bool
	wait        func(context.Context) error // if not nil, blocks while the run must not write
}

func (f *fallenRows) Begin(context.Context, journal.History) error { return nil }
func (f *fallenRows) Position() journal.Position                   { return journal.Position{} }
func (f *fallenRows) Close() error                                 { return f.pairs.Close() }

func (f *fallenRows) Next(ctx context.Context) (*rowfile.Row, error) {
	row, err := f.nextFallen(ctx)
	if err == nil && f.wait != nil {
		err = f.wait(ctx)
	}
	return row, err
}

func (f *fallenRows) nextFallen(ctx context.Context) (*rowfile.Row, error) {
	for {
		before, after, err := f.pairs.Next(ctx)
		switch {
		case err != nil:
			return nil, err
		case before == nil && after.Err == nil && (f.mayHaveLost || f.pairs.Reverted > 0):
			return after, nil
		case after.Err != nil && after.Err.Code == rowfile.CodeReverted:
			return before, nil
		}
	}
}
