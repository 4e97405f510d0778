package migrate

import (
	"context"
	"crypto/sha256"
	"fmt"
	"io"

	"meridian/cluster/migrate/rowfile"
	"meridian/crypto"
)

// numberedPairs pairs the rows of two files. The second file is in a different order and records each row's number in
// the first.
type numberedPairs struct {
	before, after pairSide
	// malformed matches up malformed rows, which have no number in the output. It maps the digest of a row's text to
	// its count in the input minus its count in the output. An entry is deleted when it reaches zero.
	malformed map[string]int64
}

// pairSide is one of the two files, with the rows whose partners have not been read yet.
type pairSide struct {
	format rowfile.Format
	rows   map[int64]*rowfile.Row // by row number in the input
	read   int64
	ended  bool
}

// maxUnpaired limits the rows that wait for a partner. A run never reorders rows that far.
const maxUnpaired = 2 * maxAhead

// PairNumbered pairs an input with the output of a run that used [Config.Unordered]. Both formats must be opened with
// [rowfile.Columns.Numbered]. A malformed input row has no number in the output and is paired with itself.
func PairNumbered(before, after rowfile.Format) Pairs {
	return &numberedPairs{
		before:    pairSide{format: before, rows: map[int64]*rowfile.Row{}},
		after:     pairSide{format: after, rows: map[int64]*rowfile.Row{}},
		malformed: map[string]int64{},
	}
}

// Next returns the pairs in the order in which they become complete. A malformed row is paired with itself. A row
// without a partner, or with a partner of another id, is ErrRowMismatch.
func (p *numberedPairs) Next(context.Context) (before, after *rowfile.Row, err error) {
	for !p.before.ended || !p.after.ended {
		side := &p.before
		other := &p.after
		if p.before.ended || !p.after.ended && p.after.read < p.before.read {
			side, other = other, side
		}
		row, err := side.next()
		switch {
		case err != nil:
			return nil, nil, err
		case row == nil:
			continue
		case side == &p.before && !row.WellFormed():
			return row, row, p.countMalformed(row, 1)
		case side == &p.after && (row.InputRow == 0 || len(p.malformed) > 0 && p.malformed[textDigest(row)] > 0):
			// The digest is checked because the output's extra columns may make a malformed row parse.
			if err := p.countMalformed(row, -1); err != nil {
				return nil, nil, err
			}
			continue
		}
		number := row.Number
		if side == &p.after {
			number = row.InputRow
		}
		held := other.rows[number]
		if held == nil {
			if err := side.hold(number, row); err != nil {
				return nil, nil, err
			}
			continue
		}
		delete(other.rows, number)
		if side == &p.before {
			before = row
			after = held
		} else {
			before = held
			after = row
		}
		if before.ID != after.ID {
			return nil, nil, fmt.Errorf("%w: row %d has a different id in the output", ErrRowMismatch, number)
		}
		return before, after, nil
	}
	return nil, nil, p.checkEnd()
}

// next reads a row. It returns nil and no error at the end of the file. It replaces a Blob that is too long to be valid
// with its SHA-256.
func (h *pairSide) next() (*rowfile.Row, error) {
	row, err := h.format.Next()
	if err == io.EOF {
		h.ended = true
		return nil, nil
	}
	h.read++
	// not a valid blob; keep only a digest to bound memory
	if err == nil && len(row.Blob) > crypto.MaxBlobBytes {
		sum := sha256.Sum256(row.Blob)
		row.Blob = sum[:]
	}
	return row, err
}

// hold stores a row until its partner is read. It returns [ErrRowMismatch] if a row with that number is already stored,
// or if more than maxUnpaired rows are.
func (h *pairSide) hold(number int64, row *rowfile.Row) error {
	if h.rows[number] != nil {
		return fmt.Errorf("%w: row %d is in the output twice", ErrRowMismatch, number)
	}
	h.rows[number] = row.Detach() // drop the parts that pairing does not need
	if len(h.rows) > maxUnpaired {
		return fmt.Errorf(
			"%w: from row %d on, the rows are further out of order than a run allows", ErrRowMismatch,
			h.firstUnpaired(),
		)
	}
	return nil
}

// firstUnpaired returns the lowest number of a stored row, or 0 if there is none.
func (h *pairSide) firstUnpaired() int64 {
	first := int64(0)
	for number := range h.rows {
		if first == 0 || number < first {
			first = number
		}
	}
	return first
}

// checkEnd returns [io.EOF] if every row has found its partner, and [ErrRowMismatch] otherwise.
func (p *numberedPairs) checkEnd() error {
	switch before, after := p.before.firstUnpaired(), p.after.firstUnpaired(); {
	case before > 0:
		return fmt.Errorf("%w: row %d is not in the output", ErrRowMismatch, before)
	case after > 0:
		return fmt.Errorf("%w: row %d of the output is not in the input, or is a duplicate", ErrRowMismatch, after)
	case len(p.malformed) > 0:
		return fmt.Errorf("%w: %d unreadable rows are in only one of them", ErrRowMismatch, len(p.malformed))
	}
	return io.EOF
}

// countMalformed counts a malformed row. side is 1 for the input and -1 for the output. It returns [ErrRowMismatch] if
// more than maxUnpaired different texts have no partner.
func (p *numberedPairs) countMalformed(row *rowfile.Row, side int64) error {
	key := textDigest(row)
	p.malformed[key] += side
	if p.malformed[key] == 0 {
		delete(p.malformed, key)
	}
	if len(p.malformed) > maxUnpaired {
		return fmt.Errorf("%w: %d unreadable rows so far are in only one of them", ErrRowMismatch, maxUnpaired)
	}
	return nil
}

// textDigest returns the SHA-256 of a row's text, as a map key.
func textDigest(row *rowfile.Row) string {
	sum := sha256.Sum256(row.Text())
	return string(sum[:])
}
