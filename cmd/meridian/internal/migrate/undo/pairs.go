package undo

import (
	"cmp"
	"context"

	"meridian/cmd/meridian/internal/migrate/rowfile"
)

// Pairs iterates over the rows that a run has changed in place. It takes the old blobs from the undo log and compares
// them with the rows' current state.
type Pairs struct {
	changes    *Reader
	lookup     func(context.Context, []Change) ([]CurrentRow, error)
	read       []Change     // read from the log but not yet returned
	found      []CurrentRow // current state of the first len(found) of these changes
	err        error        // returned once found is exhausted
	changed    map[string]bool
	notApplied int64
}

// CurrentRow is the current state of a row that a run has changed. Before and After are set only if State is
// [StateAfter].
type CurrentRow struct {
	State         RowState
	Before, After *rowfile.Row
}

// OpenPairs opens an undo log for verification. lookup must return the current state of the changed rows in order, or
// on failure the states that it found before the error. It may be called with no changes.
func OpenPairs(file File, lookup func(context.Context, []Change) ([]CurrentRow, error)) (*Pairs, error) {
	changes, err := OpenReader(file)
	if err != nil {
		return nil, err
	}
	return &Pairs{changes: changes, lookup: lookup, changed: map[string]bool{}}, nil
}

// Next returns the next row before and after its change, or [io.EOF] after the last. It skips and counts rows that
// another writer has since changed or deleted, and changes that were never applied or were rolled back. Any error ends
// the iteration, even a single corrupt line.
func (p *Pairs) Next(ctx context.Context) (before, after *rowfile.Row, err error) {
	for {
		for len(p.found) > 0 {
			key := p.read[0].Key
			r := p.found[0]
			p.read = p.read[1:]
			p.found = p.found[1:]
			switch r.State {
			case StateAfter:
				delete(p.changed, key)
				return r.Before, r.After, nil
			case StateBefore:
				delete(p.changed, key)
				p.notApplied++
			default: // a later change of the same key may still match
				p.changed[key] = true
			}
		}
		if p.err != nil {
			return nil, nil, p.err
		}
		p.fill(ctx)
	}
}

// fill reads the next batch of changes and looks up their rows. It stores an error, including [io.EOF], in p.err.
func (p *Pairs) fill(ctx context.Context) {
	p.read = nil
	for p.err == nil && len(p.read) < restoreBatchSize {
		var c Change
		c, p.err = p.changes.Next()
		if p.err == nil {
			p.read = append(p.read, c)
		}
	}
	var err error
	p.found, err = p.lookup(ctx, p.read)
	p.err = cmp.Or(err, p.err)
}

// Changed returns the number of rows that another writer has changed or deleted since the run moved them. The number is
// final only after Next has returned [io.EOF].
func (p *Pairs) Changed() int64 { return int64(len(p.changed)) }

// NotApplied returns the number of changes that were never applied or were rolled back.
func (p *Pairs) NotApplied() int64 { return p.notApplied }

// Close closes the undo log.
func (p *Pairs) Close() error { return p.changes.Close() }
