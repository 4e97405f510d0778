package migrate

import (
	"cmp"
	"context"

	"meridian/cluster/migrate/rowfile"
)

// UndoPairs reads what a run has changed in place: blobs as they were, of its undo file, and as they are.
type UndoPairs struct {
	changes *UndoReader
	look    func(context.Context, []Change) ([]Replaced, error)
	read    []Change   // and not returned yet
	found   []Replaced // at the first of these
	err     error      // behind them
	changed map[string]bool
	back    int64
}

// Replaced is what is now where a run made a change. Where that is what the run put there, it has the row before and after.
type Replaced struct {
	Found         Found
	Before, After *rowfile.Row
}

// PairUndo begins to read an undo file. look says what is where changes were made, in their order, up to an error.
func PairUndo(undo UndoFile, look func(context.Context, []Change) ([]Replaced, error)) (*UndoPairs, error) {
	changes, err := ReadUndo(undo)
	if err != nil {
		return nil, err
	}
	return &UndoPairs{changes: changes, look: look, changed: map[string]bool{}}, nil
}

// Next returns the next row as it was and as it is; [io.EOF] after the last. Rows that others have changed or deleted since
// are left out and counted, and so are changes that were never made or were taken back.
func (p *UndoPairs) Next(ctx context.Context) (before, after *rowfile.Row, err error) {
	for {
		for len(p.found) > 0 {
			key := p.read[0].Key
			r := p.found[0]
			p.read = p.read[1:]
			p.found = p.found[1:]
			switch r.Found {
			case FoundAfter:
				delete(p.changed, key)
				return r.Before, r.After, nil
			case FoundBefore:
				delete(p.changed, key)
				p.back++
			default: // unless a later change of this key explains what is there
				p.changed[key] = true
			}
		}
		if p.err != nil {
			return nil, nil, p.err
		}
		p.fill(ctx)
	}
}

// fill reads the next changes.
func (p *UndoPairs) fill(ctx context.Context) {
	p.read = nil
	for p.err == nil && len(p.read) < restoreBatch {
		var c Change
		c, p.err = p.changes.Next()
		if p.err == nil {
			p.read = append(p.read, c)
		}
	}
	var err error
	p.found, err = p.look(ctx, p.read)
	p.err = cmp.Or(err, p.err)
}

// Changed is how many rows others have changed or deleted since the run moved them.
func (p *UndoPairs) Changed() int64 { return int64(len(p.changed)) }

// NotMade is how many changes were never made, or were taken back.
func (p *UndoPairs) NotMade() int64 { return p.back }

// Close closes the undo file.
func (p *UndoPairs) Close() error { return p.changes.Close() }
