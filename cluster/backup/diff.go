package backup

import (
	"cmp"
	"io"

	"meridian/store"
)

// Difference is an item that differs between a backup and the live region.
type Difference struct {
	Kind string `json:"kind"` // such as key, version, alias, user, access key, policy, trusted region or CA
	Name string `json:"name"` // for a version: KEY/VERSION
	// Backup and Region are the item's value on each side, or empty if that side lacks the item. Examples are the state
	// of a key or user, "there" for a version, the key of an alias, the user of an access key, the default version of a
	// policy, and a digest.
	Backup string `json:"backup"`
	Region string `json:"region"`
}

// RecordReader yields the records of a state in order, and then io.EOF. [Reader] implements it.
type RecordReader interface{ Next() (store.Record, error) }

// CheckSameCluster returns an error unless the backup is of the same cluster as the region.
func CheckSameCluster(backup, region Origin) error {
	if backup.ClusterID != region.ClusterID {
		return clusterMismatchError(backup, "the responding node", region)
	}
	return nil
}

// Diff compares an earlier backup with a current backup of the region. It merges the two sorted streams, and keeps only
// the records that differ in memory.
func Diff(backup, region RecordReader) ([]Difference, error) {
	sides := [2]diffSide{{from: backup, consumed: true}, {from: region, consumed: true}}
	a, b := &sides[0], &sides[1]
	for {
		if err := cmp.Or(a.advance(), b.advance()); err != nil {
			return nil, err
		}
		if a.ended && b.ended {
			return compareItems(a.items, b.items), nil
		}
		order := a.record.Compare(b.record)
		a.consumed = !a.ended && (b.ended || order <= 0)
		b.consumed = !b.ended && (a.ended || order >= 0)
		if a.consumed && b.consumed && a.record.Equal(b.record) {
			continue
		}
		if err := cmp.Or(a.collect(), b.collect()); err != nil {
			return nil, err
		}
	}
}

// diffSide is one input of Diff.
type diffSide struct {
	from            RecordReader
	record          store.Record
	consumed, ended bool   // record is used up; the input is exhausted
	items           []Item // from the records that the other side lacks or has with another value
}

// advance reads the next record if the current one is consumed.
func (s *diffSide) advance() (err error) {
	if s.consumed {
		s.record, err = s.from.Next()
	}
	if err == io.EOF {
		s.ended = true
		err = nil
	}
	return err
}

// collect adds the items of the current record if it was consumed in this step.
func (s *diffSide) collect() error {
	if !s.consumed {
		return nil
	}
	decoded, err := s.record.Decode()
	s.items = append(append(s.items, keyItems(decoded)...), inventoryItems(decoded)...)
	return err
}
