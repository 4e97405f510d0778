package backup

import (
	"cmp"
	"io"

	"meridian/store"
)

// Difference is something that a backup and a region do not have alike.
type Difference struct {
	Kind string `json:"kind"` // such as key, version, alias, user, access key, policy, trusted region or CA
	Name string `json:"name"` // of a version: KEY/VERSION
	// What each side has, such as the state of a key or user, "there" for a version, the key of an alias, the user of an
	// access key, the default version of a policy, or a digest. Empty: the side lacks it.
	Backup string `json:"backup"`
	Region string `json:"region"`
}

// Records is a backup that is being read, such as a Reader.
type Records interface{ Next() (store.Record, error) }

// SameCluster refuses to compare a backup with another region than its own.
func SameCluster(backup, region Origin) error {
	if backup.ClusterID != region.ClusterID {
		return otherCluster(backup, "the node that answers", region)
	}
	return nil
}

// Diff reads an earlier backup and one of now side by side.
func Diff(backup, region Records) ([]Difference, error) {
	sides := [2]side{{from: backup, used: true}, {from: region, used: true}}
	for a, b := &sides[0], &sides[1]; ; {
		if err := cmp.Or(a.advance(), b.advance()); err != nil {
			return nil, err
		}
		if a.ended && b.ended {
			return compareItems(a.items, b.items), nil
		}
		order := a.record.Compare(b.record)
		a.used = !a.ended && (b.ended || order <= 0)
		b.used = !b.ended && (a.ended || order >= 0)
		if a.used && b.used && a.record.Equal(b.record) {
			continue
		}
		if err := cmp.Or(a.collect(), b.collect()); err != nil {
			return nil, err
		}
	}
}

type side struct {
	from        Records
	record      store.Record
	used, ended bool
	items       []Item // of the records that the other side does not have alike
}

func (s *side) advance() (err error) {
	if s.used {
		s.record, err = s.from.Next()
	}
	if err == io.EOF {
		s.ended = true
		err = nil
	}
	return err
}

func (s *side) collect() error {
	if !s.used {
		return nil
	}
	decoded, err := s.record.Decode()
	s.items = append(append(s.items, keyItems(decoded)...), inventoryItems(decoded)...)
	return err
}
