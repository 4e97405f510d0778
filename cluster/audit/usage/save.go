package usage

import (
	"bytes"
	"errors"
	"maps"
	"slices"

	"go.etcd.io/bbolt"

	"meridian/store/boltfile"
)

// countersPerStep is the number of counters that one transaction saves. bbolt holds every changed page in memory until
// the commit, and a counter changes up to three leaves.
const countersPerStep = 1000

// A saveStep is the counters of one transaction.
type saveStep struct {
	txID     int
	meta     metadata
	counters statsByCounter
}

// save adds the unsaved counts to the file and writes the metadata. After an error, the counts that the file lacks are
// kept for the next save.
func (c *Counter) save() error {
	if err := c.resolveFailedStep(); err != nil {
		return err
	}
	if len(c.unsaved) == 0 && c.savedMeta != nil && *c.savedMeta == c.meta {
		return nil
	}
	// Neighbours in this order share pages.
	rest := slices.SortedFunc(maps.Keys(c.unsaved), func(a, b counterKey) int {
		return bytes.Compare(a.key[:], b.key[:])
	})
	incomplete := c.meta
	incomplete.closedBy = 0
	for ; len(rest) > countersPerStep; rest = rest[countersPerStep:] {
		if err := c.saveCounters(rest[:countersPerStep], incomplete); err != nil {
			return err
		}
	}
	return c.saveCounters(rest, c.meta)
}

// saveCounters moves some unsaved counts to the file, in one transaction.
func (c *Counter) saveCounters(names []counterKey, meta metadata) error {
	step := &saveStep{meta: meta, counters: make(statsByCounter, len(names))}
	for _, name := range names {
		step.counters[name] = c.unsaved[name]
	}
	err := c.transact(true, func(tx *fileTx) error {
		c.failedStep = step // until it is known to have succeeded
		step.txID = tx.id
		value := encodeValue(metaKey, uint64(meta.since), uint64(meta.removedAt), meta.removedNodes, meta.closedBy)
		return errors.Join(step.counters.addTo(tx), tx.meta.bucket.Put(metaKey, value))
	})
	if err == nil {
		c.failedStep = nil
		c.savedMeta = &meta
		c.unsaved.subtract(step.counters)
	}
	return err
}

// resolveFailedStep finds out whether a failed commit has changed the file, as it does if only its last sync fails.
// Its counts are then no longer unsaved. It must precede every other use of the file.
func (c *Counter) resolveFailedStep() error {
	if c.failedStep == nil {
		return nil
	}
	err := boltfile.InspectRoot(c.cfg.Path, func(tx *bbolt.Tx, _ *boltfile.Pages) error {
		if tx.ID() == c.failedStep.txID {
			c.lastCommit = tx.ID()
			c.savedMeta = &c.failedStep.meta
			c.unsaved.subtract(c.failedStep.counters)
		}
		return nil
	})
	if err != nil && isTransient(err) { // transact deals with a corrupt or missing file
		return err
	}
	c.failedStep = nil
	return nil
}

// subtract removes the calls that were saved.
func (c statsByCounter) subtract(saved statsByCounter) {
	for name, t := range saved {
		rest := c[name]
		rest.calls -= t.calls
		if rest.calls == 0 {
			delete(c, name)
		} else {
			c[name] = rest
		}
	}
}

func (c statsByCounter) addTo(tx *fileTx) error {
	versionRows, rowsByDay := c.toRows()
	for day, rows := range rowsByDay {
		if _, err := tx.days.bucket.CreateBucketIfNotExists(dayBucketName(day)); err != nil {
			return err
		}
		if err := rows.addTo(tx.day(dayBucketName(day))); err != nil {
			return err
		}
	}
	return versionRows.addTo(tx.versions)
}

// statsRows maps a bucket's keys, or their suffixes, to statistics.
type statsRows map[string]useStats

func (r statsRows) add(key string, t useStats) { r[key] = r[key].plus(t) }

// toRows groups the counters into rows for the versions bucket and for each day's bucket.
func (c statsByCounter) toRows() (versionRows statsRows, rowsByDay map[uint32]statsRows) {
	versionRows = statsRows{}
	rowsByDay = map[uint32]statsRows{}
	for s, t := range c {
		if rowsByDay[s.day] == nil {
			rowsByDay[s.day] = statsRows{}
		}
		key := string(s.key[:])
		versionRows.add(key+string(s.version[:]), t)
		rowsByDay[s.day].add(byKeyPrefix+key+s.who, t)
		rowsByDay[s.day].add(byUserPrefix+s.who+"\x00"+key, t)
	}
	return versionRows, rowsByDay
}

// addTo adds the rows to the values in a table. It inserts in key order, because bbolt does not split pages before the
// commit, which makes random inserts slow.
func (r statsRows) addTo(to table) error {
	for _, name := range slices.Sorted(maps.Keys(r)) {
		key := []byte(name)
		t := r[name]
		value, err := to.get(key)
		if err != nil {
			return err
		}
		if value != nil {
			previous, err := decodeStats(key, value)
			if err != nil {
				return err
			}
			t = t.plus(previous)
		}
		if err := to.bucket.Put(key, encodeValue(key, t.calls, uint64(t.last))); err != nil {
			return err
		}
	}
	return nil
}
