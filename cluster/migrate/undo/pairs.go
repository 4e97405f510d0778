package undo

import (
	"cmp"
	"context"
	"io"

	"meridian/cluster/migrate/journal"
	"meridian/cluster/migrate/rowfile"
)

// Pairs iterates over the rows that a run has moved in place. It takes the old blobs from the undo log and compares
// them with the rows' current state.
//
// The rows that hold their new blob come first. The others follow after the end of the log, because a later change of
// the same key may still match. Memory use grows only with the number of these other rows.
type Pairs struct {
	Counts
	file       File
	rolledBack bool
	changes    *Reader
	lookup     Lookup
	read       []Change     // looked up but not yet returned
	found      []CurrentRow // current state of the first len(found) of these changes
	err        error        // returned once found is exhausted

	differing map[string]leftRow // by key: rows that match the new blob of none of their changes
	logEnded  bool
	rest      []string // after the end of the log: the keys of differing that are not looked up yet
}

// Counts counts the moved rows by their current state. The numbers are final once [Pairs.Next] has returned [io.EOF],
// and Reverted already once it has returned a row that differs.
type Counts struct {
	Intact     int64 // hold the new blob
	Reverted   int64 // hold the old blob, although the run was not rolled back
	RolledBack int64 // hold the old blob after a rollback; a row that was written twice counts twice
	Replaced   int64 // hold another value
	Deleted    int64 // are deleted, NULL or empty
}

// Total returns the number of moved rows that are accounted for.
func (c Counts) Total() int64 { return c.Intact + c.Reverted + c.RolledBack + c.Replaced + c.Deleted }

// CurrentRow is the current state of a row that a run has changed.
type CurrentRow struct {
	State RowState
	// Now is the row as it is, or nil for [StateMissing]. Its Skip is set if it no longer meets the run's condition.
	Now *rowfile.Row
	// Before is the row with its old blob. It is set only for [StateAfter].
	Before *rowfile.Row
	// IsMisencoded is the result of [IsMisencoded]. It counts only for [StateOther].
	IsMisencoded bool
}

// Lookup returns the current state of the changed rows in order, or on failure the states that it found before the
// error. A change without blobs matches no row. The list of changes may be empty.
type Lookup func(context.Context, []Change) ([]CurrentRow, error)

// OpenPairs opens an undo log for comparison.
func OpenPairs(file File, lookup Lookup) (*Pairs, error) {
	status, err := file.Status()
	if err != nil {
		return nil, err
	}
	changes, err := OpenReader(file)
	if err != nil {
		return nil, err
	}
	return &Pairs{
		file: file, rolledBack: status.Begun, changes: changes, lookup: lookup, differing: map[string]leftRow{},
	}, nil
}

// Next returns the next row before its change and as it is now, or [io.EOF] after the last. If the row holds its old
// blob again, after has the error [rowfile.CodeReverted]. If another writer has replaced the blob, before is nil, and
// after has an error if the value is not in the row's encoding.
//
// Next passes over deleted rows, rows that were rolled back or withdrawn, and rows that the journal lists as failed.
// Any error ends the iteration, even a single corrupt line.
func (p *Pairs) Next(ctx context.Context) (before, after *rowfile.Row, err error) {
	for {
		for len(p.found) > 0 {
			c := p.read[0]
			r := p.found[0]
			p.read = p.read[1:]
			p.found = p.found[1:]
			if p.logEnded {
				before, after = p.pairDiffering(c, r)
			} else {
				before, after = p.pairLogged(c, r)
			}
			if after != nil {
				return before, after, nil
			}
		}
		if p.err == io.EOF && !p.logEnded {
			p.err = p.endLog()
		}
		if p.err != nil {
			return nil, nil, p.err
		}
		p.fill(ctx)
	}
}

// pairLogged returns the pair for a change of the log if the row holds the new blob. It sets any other row aside.
func (p *Pairs) pairLogged(c Change, r CurrentRow) (before, after *rowfile.Row) {
	switch {
	case c.Withdrawn:
		delete(p.differing, c.Key)
	case r.State == StateAfter:
		delete(p.differing, c.Key)
		p.Intact++
		return r.Before, r.Now
	case r.State == StateBefore && p.rolledBack:
		delete(p.differing, c.Key)
		p.RolledBack++
	case r.State == StateBefore || p.differing[c.Key].found != StateBefore:
		p.differing[c.Key] = leftRow{number: c.Row, found: r.State, isMisencoded: r.IsMisencoded}
	}
	return nil, nil
}

// endLog drops the rows that the run reported as failed, and queues the other rows that differ.
func (p *Pairs) endLog() error {
	p.logEnded = true
	if p.file.Journal != "" && len(p.differing) > 0 {
		keys := make(map[string]string, len(p.differing))
		for key, row := range p.differing {
			keys[journal.RowName(row.number, key)] = key
		}
		_, _, err := journal.EachFailure(p.file.Journal, func(f journal.Failure) error {
			if key, ok := keys[f.RowName()]; ok {
				delete(p.differing, key)
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	for _, row := range p.differing {
		if row.found == StateBefore {
			p.Reverted++
		}
	}
	p.rest = sortedByRow(p.differing)
	return nil
}

// pairDiffering returns the pair for a row that was set aside, or nil if the row is deleted.
func (p *Pairs) pairDiffering(c Change, r CurrentRow) (before, after *rowfile.Row) {
	isReverted := p.differing[c.Key].found == StateBefore
	switch {
	case r.Now == nil && isReverted: // deleted only now, and already counted
		return nil, nil
	case r.Now == nil:
		p.Deleted++
		return nil, nil
	case !isReverted:
		p.Replaced++
		if p.differing[c.Key].isMisencoded {
			r.Now.Reject(rowfile.CodeNoBlob, "the value is not in the encoding that the run has written")
		}
		return nil, r.Now
	}
	r.Now.Skip = false // the row met the condition when it was moved
	reverted := *r.Now
	reverted.Err = rowfile.RowErrorf(rowfile.CodeReverted, "the row holds its old ciphertext, not the new one")
	return r.Now, &reverted
}

// fill takes the next batch of changes and looks up their rows. It stores an error, including [io.EOF], in p.err.
func (p *Pairs) fill(ctx context.Context) {
	p.read = nil
	end := p.changes.offset + batchBytes
	for p.err == nil && len(p.read) < batchSize && p.changes.offset < end {
		var c Change
		c, p.err = p.nextChange()
		if p.err == nil {
			p.read = append(p.read, c)
		}
	}
	var err error
	p.found, err = p.lookup(ctx, p.read)
	p.err = cmp.Or(err, p.err)
}

// nextChange returns the next change of the log. After the log it returns one without blobs for each row that differs.
func (p *Pairs) nextChange() (Change, error) {
	if !p.logEnded {
		return p.changes.Next()
	}
	if len(p.rest) == 0 {
		return Change{}, io.EOF
	}
	key := p.rest[0]
	p.rest = p.rest[1:]
	return Change{Row: p.differing[key].number, Key: key}, nil
}

// EachRestorable passes the rows that a rollback would restore to do, in batches, with their old blobs. Like a rollback
// and unlike [Pairs.Next], it passes over corrupt lines. If screen is not nil, it also passes over the rows that screen
// rejects, and does not look them up.
func (p *Pairs) EachRestorable(ctx context.Context, screen Restorer, do func([]*rowfile.Row) error) error {
	return EachBatch(p.file, func(batch []Change) error {
		restorable := batch
		if screen != nil {
			states, err := screen.Restore(ctx, batch, true)
			if err != nil {
				return err
			}
			restorable = nil
			for i, c := range batch {
				if states[i] == StateAfter {
					restorable = append(restorable, c)
				}
			}
		}
		found, err := p.lookup(ctx, restorable)
		if err != nil {
			return err
		}
		var rows []*rowfile.Row
		for _, r := range found {
			if r.State == StateAfter {
				rows = append(rows, r.Before)
			}
		}
		return do(rows)
	}, nil)
}

// Close closes the undo log.
func (p *Pairs) Close() error { return p.changes.Close() }
