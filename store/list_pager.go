package store

import (
	"bytes"
	"crypto/sha256"
	"slices"

	"meridian/store/internal/record"
)

// A pager reads one page of a list by moving a listCursor. The list consists of the rows of a bucket that start with a
// prefix and match a filter.
type pager struct {
	listCursor
	view     *View
	table    table
	prefix   []byte
	filter   KeyFilter
	rowsRead uint64 // the cost of the page
}

// listPage returns up to limit rows of a list after skipping offset rows, each converted by decodeRow, and the total
// number of rows in the list. filter may be nil.
func listPage[T any](
	v *View, bucket record.Bucket, prefix []byte, filter *KeyFilter, offset, limit int,
	decodeRow func(row []byte) (T, error),
) (page []T, total int, err error) {
	p := pager{listCursor: listCursor{list: listID{bucket: bucket, prefix: string(prefix)}}, view: v, prefix: prefix}
	if filter != nil {
		p.filter = *filter
		p.list.filter = filter.digest()
	}
	err = catchCorruption(func() error {
		return p.readPage(max(offset, 0), limit, func(row []byte) error {
			found, err := decodeRow(row)
			page = append(page, found)
			return err
		})
	})
	v.caches.rowsListed.Add(p.rowsRead)
	if err != nil {
		return nil, 0, err
	}
	return page, p.total, nil
}

// readPage calls f for each row of the page. It starts from a cached cursor if possible, and caches the final cursor
// for the next page.
func (p *pager) readPage(offset, limit int, f func(row []byte) error) (err error) {
	p.table, err = p.view.table(p.list.bucket)
	if err != nil {
		return err
	}
	if !p.resume(offset) {
		if err := p.startAtFirstRow(); err != nil {
			return err
		}
	}
	if rows := min(limit, p.total-offset); rows > 0 {
		if err := p.skipToEnd(offset); err != nil {
			return err
		}
		if err := p.seekBack(offset); err != nil {
			return err
		}
		if err := p.readForward(offset, offset+rows, f); err != nil {
			return err
		}
	}
	if p.total > limit || p.hasFilter() { // a cursor saves nothing for an unfiltered list of one page
		p.index = p.view.Index()
		p.view.caches.cursors.add(p.listCursor, offset)
	}
	return nil
}

// resume starts from the nearest cached cursor, adjusted to the pager's view. It reports whether it found a usable
// cursor, and evicts cursors that are older than the change log.
func (p *pager) resume(offset int) bool {
	caches := p.view.caches
	for {
		cursor := caches.cursors.nearest(p.list, p.filter.Now, offset)
		if cursor == nil {
			return false
		}
		if changes, known := caches.changes.between(cursor.index, p.view.Index()); known {
			p.listCursor = *cursor
			p.catchUp(changes)
			return true
		}
		if cursor.index > p.view.Index() { // the view, not the cursor, is older than the change log
			return false
		}
		caches.cursors.dropThrough(cursor.index)
	}
}

// catchUp adjusts the cursor's counts to the view, given the row changes between the cursor's index and the view's.
func (p *pager) catchUp(changes []rowChange) {
	for _, c := range changes {
		if c.bucket != p.list.bucket || !bytes.HasPrefix(c.row, p.prefix) || !p.matchesFilter(c.fields) {
			continue
		}
		if c.index > p.view.Index() { // the cursor is newer than the view, so undo the change
			c.delta = -c.delta
		}
		p.total += c.delta
		if bytes.Compare(c.row, p.position) < 0 {
			p.rowsBefore += c.delta
		}
	}
}

// startAtFirstRow places the cursor before the first row and determines the total. It scans the list unless the state
// record has a counter for it.
func (p *pager) startAtFirstRow() error {
	p.position = p.prefix
	switch p.list {
	case listID{bucket: record.Created}:
		p.total = int(p.view.state.Keys)
		return nil
	case listID{bucket: record.Aliases}:
		p.total = int(p.view.state.Aliases)
		return nil
	}
	return p.table.scan(p.prefix, func(row, _ []byte) (bool, error) {
		listed, err := p.includesRow(row)
		if listed {
			p.total++
		}
		return true, err
	})
}

// skipToEnd places the cursor after the last key if the page is nearer to the end of the list than to the cursor, so
// that the last page costs no more than the first.
func (p *pager) skipToEnd(offset int) (err error) {
	if p.list.bucket == record.Created && p.total-offset < offset-p.rowsBefore {
		p.position, err = p.table.afterLastKey()
		p.rowsBefore = p.total
	}
	return err
}

// seekBack moves the cursor backward until at most offset rows precede it.
func (p *pager) seekBack(offset int) error {
	if offset < p.rowsBefore-offset { // restarting from the first row is shorter
		p.position = p.prefix
		p.rowsBefore = 0
	}
	for p.rowsBefore > offset {
		row, err := p.table.previousKey(p.position)
		if err != nil {
			return err
		}
		if row == nil || !bytes.HasPrefix(row, p.prefix) {
			return p.missingRowsError()
		}
		listed, err := p.includesRow(row)
		if err != nil {
			return err
		}
		p.position = row
		if listed {
			p.rowsBefore--
		}
	}
	return nil
}

// readForward moves the cursor forward until end rows precede it, and calls f for each row after the first offset rows.
func (p *pager) readForward(offset, end int, f func(row []byte) error) error {
	err := p.table.scanFrom(p.position, p.prefix, func(row, _ []byte) (bool, error) {
		listed, err := p.includesRow(row)
		if err != nil || !listed {
			return true, err
		}
		p.position = row
		p.rowsBefore++
		if p.rowsBefore > offset {
			err = f(row)
		}
		return p.rowsBefore < end, err
	})
	if err == nil && p.rowsBefore < end {
		return p.missingRowsError()
	}
	// Move just past the last row. Concat also copies the key, which must outlive the view.
	p.position = slices.Concat(p.position, []byte{0})
	return err
}

func (p *pager) missingRowsError() error {
	return corruptf("a list of %s has fewer rows than the %d that were counted", p.list.bucket.Name(), p.total)
}

func (p *pager) hasFilter() bool { return p.list.filter != [sha256.Size]byte{} }

// includesRow reports whether a row matches the list's filter, and counts the row as read.
func (p *pager) includesRow(row []byte) (bool, error) {
	p.rowsRead++
	if !p.hasFilter() {
		return true, nil
	}
	k, err := p.view.keyForCreatedRow(row)
	return err == nil && p.matchesFilter(filterFieldsOf(k)), err
}

// matchesFilter reports whether a key matches the filter. It also narrows the cursor's validity to the period in which
// that result holds.
func (p *pager) matchesFilter(t filterFields) bool {
	if !p.hasFilter() {
		return true
	}
	p.narrowValidity(p.filter.Now, t.materialExpires)
	return p.filter.matches(t)
}

func (f *KeyFilter) matches(t filterFields) bool {
	state := (&Key{State: t.state, MaterialExpires: t.materialExpires}).StateAt(f.Now)
	return isSelected(f.States, state.String()) && isSelected(f.Specs, t.spec) &&
		isSelected(f.Usages, t.usage) && isSelected(f.ProtectionLevels, t.protectionLevel) &&
		(t.isPaired || !f.PairedOnly)
}

// isSelected reports whether one list of a KeyFilter admits value. A nil list admits every value.
func isSelected(values []string, value string) bool {
	return values == nil || slices.Contains(values, value)
}
