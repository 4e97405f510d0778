package store

import (
	"bytes"
	"crypto/sha256"
	"slices"

	"meridian/store/internal/record"
)

// walk finds one page of a list: of the rows of a bucket that begin with a
// prefix and pass a filter. It moves a mark.
type walk struct {
	mark
	view   *View
	table  table
	prefix []byte
	filter KeyFilter
	looked uint64 // rows
}

// pageOf returns what item makes of limit rows after the first offset, and how
// many rows there are in all.
func pageOf[T any](v *View, bucket record.Bucket, prefix []byte, filter *KeyFilter, offset, limit int, item func(row []byte) (T, error)) (page []T, total int, err error) {
	w := walk{mark: mark{list: listName{bucket: bucket, prefix: string(prefix)}}, view: v, prefix: prefix}
	if filter != nil {
		w.filter, w.list.filter = *filter, filter.digest()
	}
	err = guarded(func() error {
		return w.page(max(offset, 0), limit, func(row []byte) error {
			found, err := item(row)
			page = append(page, found)
			return err
		})
	})
	v.memos.rowsListed.Add(w.looked)
	if err != nil {
		return nil, 0, err
	}
	return page, w.total, nil
}

func (w *walk) page(offset, limit int, f func(row []byte) error) (err error) {
	w.table, err = w.view.table(w.list.bucket)
	if err != nil {
		return err
	}
	if !w.resume(offset) {
		if err := w.begin(); err != nil {
			return err
		}
	}
	if rows := min(limit, w.total-offset); rows > 0 {
		if err := w.back(offset); err != nil {
			return err
		}
		if err := w.forward(offset, offset+rows, f); err != nil {
			return err
		}
	}
	if w.total > limit || w.filtered() { // else there is nothing to spare
		w.index = w.view.Index()
		w.view.memos.marks.keep(w.mark, offset)
	}
	return nil
}

// resume takes the nearest mark over, if there is one.
func (w *walk) resume(offset int) bool {
	memos := w.view.memos
	for {
		m := memos.marks.nearest(w.list, w.filter.Now, offset)
		if m == nil {
			return false
		}
		if changes, known := memos.changes.between(m.index, w.view.Index()); known {
			w.mark = *m
			w.catchUp(changes)
			return true
		}
		if m.index > w.view.Index() { // it is the view that is too old
			return false
		}
		memos.marks.forget(m.index)
	}
}

// catchUp makes the mark's numbers those of the view.
func (w *walk) catchUp(changes []rowChange) {
	for _, c := range changes {
		if c.bucket != w.list.bucket || !bytes.HasPrefix(c.row, w.prefix) || !w.passes(c.traits) {
			continue
		}
		if c.index > w.view.Index() { // the mark is of a later state
			c.by = -c.by
		}
		w.total += c.by
		if bytes.Compare(c.row, w.at) < 0 {
			w.before += c.by
		}
	}
}

// begin puts the mark before the first row, and counts the rows unless the
// state does.
func (w *walk) begin() error {
	w.at = w.prefix
	switch w.list {
	case listName{bucket: record.Created}:
		w.total = int(w.view.state.Keys)
		return nil
	case listName{bucket: record.Aliases}:
		w.total = int(w.view.state.Aliases)
		return nil
	}
	return w.table.scan(w.prefix, func(row, _ []byte) (bool, error) {
		listed, err := w.lists(row)
		if listed {
			w.total++
		}
		return true, err
	})
}

// back moves the mark until at most offset rows are before it.
func (w *walk) back(offset int) error {
	if offset < w.before-offset { // the beginning is nearer
		w.at = w.prefix
		w.before = 0
	}
	for w.before > offset {
		row, err := w.table.before(w.at)
		if err != nil {
			return err
		}
		if row == nil || !bytes.HasPrefix(row, w.prefix) {
			return w.errShort()
		}
		listed, err := w.lists(row)
		if err != nil {
			return err
		}
		w.at = row
		if listed {
			w.before--
		}
	}
	return nil
}

// forward moves the mark until end rows are before it, and gives f those after
// the first offset.
func (w *walk) forward(offset, end int, f func(row []byte) error) error {
	err := w.table.scanFrom(w.at, w.prefix, func(row, _ []byte) (bool, error) {
		listed, err := w.lists(row)
		if err != nil || !listed {
			return true, err
		}
		w.at, w.before = row, w.before+1
		if w.before > offset {
			err = f(row)
		}
		return w.before < end, err
	})
	if err == nil && w.before < end {
		return w.errShort()
	}
	w.at = slices.Concat(w.at, []byte{0}) // right behind the row, and outlasting the view
	return err
}

func (w *walk) errShort() error {
	return damaged("a list of %s has fewer rows than the %d that were counted", w.list.bucket.Name(), w.total)
}

func (w *walk) filtered() bool { return w.list.filter != [sha256.Size]byte{} }

// lists reports whether a row is one of the list.
func (w *walk) lists(row []byte) (bool, error) {
	w.looked++
	if !w.filtered() {
		return true, nil
	}
	k, err := w.view.createdKey(row)
	return err == nil && w.passes(traitsOf(k)), err
}

// passes asks the filter, and notes for how long its answer holds.
func (w *walk) passes(t traits) bool {
	if !w.filtered() {
		return true
	}
	w.narrow(w.filter.Now, t.materialExpires)
	state := (&Key{State: t.state, MaterialExpires: t.materialExpires}).StateAt(w.filter.Now)
	return among(w.filter.States, state.String()) && among(w.filter.Specs, t.spec) &&
		among(w.filter.Usages, t.usage) && among(w.filter.ProtectionLevels, t.protectionLevel)
}

func among(values []string, value string) bool {
	return values == nil || slices.Contains(values, value)
}
