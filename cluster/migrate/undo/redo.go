package undo

import (
	"bytes"
	"context"
	"errors"
	"hash/maphash"
	"io"
	"maps"
	"slices"

	"meridian/cluster/migrate/journal"
)

// redoPlan selects the changes of a log that a redo applies again: at most one for each row, and none that the run has
// withdrawn or reported as failed.
type redoPlan struct {
	failed map[string]bool // by [journal.RowName]
	seed   maphash.Seed
	// recurring has the hashes of the keys with several entries in the log, and chosen the change for each such key.
	recurring map[uint64]bool
	chosen    []Change

	skipped  int64 // changes that were withdrawn or have failed
	repeated int64 // other changes of the chosen rows
}

// Reversed returns a view of the log for a redo. [EachBatch] yields its changes with Before and After exchanged, so that
// [RollBack] puts the run's new blobs back in the rows that hold the old ones. Reversed only reads the store. It needs 8
// bytes of memory for each change, and more for those of failed rows and of rows that were recorded twice.
func (f File) Reversed(ctx context.Context, store Restorer) (File, error) {
	plan := &redoPlan{failed: map[string]bool{}, seed: maphash.MakeSeed(), recurring: map[uint64]bool{}}
	if f.Journal != "" {
		_, _, err := journal.EachFailure(f.Journal, func(failure journal.Failure) error {
			plan.failed[failure.RowName()] = true
			return nil
		})
		if err != nil {
			return f, err
		}
	}
	if err := plan.findRecurring(f); err != nil {
		return f, err
	}
	candidates, err := plan.collectCandidates(f)
	if err != nil {
		return f, err
	}
	for keys := range slices.Chunk(slices.Sorted(maps.Keys(candidates)), batchSize) {
		rows := make([][]Change, len(keys))
		for i, key := range keys {
			rows[i] = candidates[key]
			plan.repeated += int64(len(rows[i]) - 1)
		}
		if err := plan.choose(ctx, store, rows); err != nil {
			return f, err
		}
	}
	f.redo = plan
	return f, nil
}

func (p *redoPlan) hash(c Change) uint64 { return maphash.String(p.seed, c.Key) }

func (p *redoPlan) hasFailed(c Change) bool { return p.failed[journal.RowName(c.Row, c.Key)] }

// findRecurring sets p.recurring. A collision of hashes only makes two keys take the slower path.
func (p *redoPlan) findRecurring(f File) error {
	var hashes []uint64
	err := eachEntry(f, func(c Change) { hashes = append(hashes, p.hash(c)) })
	slices.Sort(hashes)
	for i := 1; i < len(hashes); i++ {
		if hashes[i] == hashes[i-1] {
			p.recurring[hashes[i]] = true
		}
	}
	return err
}

// collectCandidates counts the skipped changes, and returns the other changes of each recurring key. If a later change
// has superseded or replaced the new blob of a candidate, the candidate gets the blob of that change.
func (p *redoPlan) collectCandidates(f File) (map[string][]Change, error) {
	candidates := map[string][]Change{}
	err := eachEntry(f, func(c Change) {
		earlier := candidates[c.Key]
		switch {
		case c.Withdrawn:
			p.skipped += int64(len(earlier))
			delete(candidates, c.Key)
		case p.hasFailed(c):
			p.skipped += int64(len(earlier)) + 1
			delete(candidates, c.Key)
		case p.recurring[p.hash(c)]:
			for i, e := range earlier {
				if bytes.Equal(c.Before, e.Before) || bytes.Equal(c.Before, e.After) {
					earlier[i].After = c.After
				}
			}
			candidates[c.Key] = append(earlier, c)
		}
	})
	return candidates, err
}

// choose selects, for each row, the first of its changes whose old or new blob it holds, or else the last. It has to
// read the rows, because changes with different old blobs may be for different data keys. Each round reads all rows
// that still have a choice, and compares them with their first remaining change.
func (p *redoPlan) choose(ctx context.Context, store Restorer, rows [][]Change) error {
	for {
		var open [][]Change
		var first []Change
		for _, changes := range rows {
			if len(changes) == 1 {
				p.chosen = append(p.chosen, changes[0].Reversed())
				continue
			}
			open = append(open, changes)
			first = append(first, changes[0])
		}
		if len(open) == 0 {
			return nil
		}
		found, err := store.Restore(ctx, first, true)
		if err != nil {
			return err
		}
		for i, state := range found {
			if state == StateBefore || state == StateAfter {
				open[i] = open[i][:1]
			} else {
				open[i] = open[i][1:]
			}
		}
		rows = open
	}
}

// eachBatch is [EachBatch] for the selected changes.
func (p *redoPlan) eachBatch(r *Reader, do func([]Change) error, corrupt func(error)) error {
	err := r.eachBatch(func(batch []Change) error {
		var selected []Change
		for _, c := range batch {
			if !p.recurring[p.hash(c)] && !p.hasFailed(c) {
				selected = append(selected, c.Reversed())
			}
		}
		if len(selected) == 0 {
			return nil
		}
		return do(selected)
	}, corrupt)
	if err != nil {
		return err
	}
	for batch := range slices.Chunk(p.chosen, batchSize) {
		if err := do(batch); err != nil {
			return err
		}
	}
	return nil
}

// eachEntry calls do for each change and withdrawal of a log. It passes over corrupt lines.
func eachEntry(f File, do func(Change)) error {
	r, err := OpenReader(f)
	if err != nil {
		return err
	}
	defer r.Close()
	for {
		switch c, err := r.Next(); {
		case err == nil:
			do(c)
		case err == io.EOF:
			return nil
		case !errors.Is(err, ErrCorrupt):
			return err
		}
	}
}
