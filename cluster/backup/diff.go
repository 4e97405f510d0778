package backup

import (
	"cmp"
	"fmt"
	"io"
	"slices"

	"meridian/store"
	"meridian/store/storepb"
)

// Difference is something that a backup and a region do not have alike.
type Difference struct {
	Kind string `json:"kind"` // key, version, alias, user, access key or policy
	Name string `json:"name"` // of a version: KEY/VERSION
	// What each side has: the state of a key or user, "there" for a version, the key of an alias, the user of an access key, the
	// default version of a policy. Empty: it lacks it.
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
	all := []Difference{}
	sides := [2]side{{from: backup, used: true}, {from: region, used: true}}
	for a, b := &sides[0], &sides[1]; ; {
		if err := cmp.Or(a.advance(), b.advance()); err != nil || a.ended && b.ended {
			return paired(all), err
		}
		order := a.record.Compare(b.record)
		a.used, b.used = !a.ended && (b.ended || order <= 0), !b.ended && (a.ended || order >= 0)
		if a.record.Equal(b.record) {
			continue
		}
		var d Difference
		if err := cmp.Or(a.describe(&d, &d.Backup), b.describe(&d, &d.Region)); err != nil {
			return nil, err
		}
		if d.Backup != d.Region {
			all = append(all, d)
		}
	}
}

// paired makes one of the two differences of what is deleted on one side only, and so lies in another place there.
func paired(all []Difference) []Difference {
	first := make(map[[2]string]*Difference)
	for i, d := range all {
		name := [2]string{d.Kind, d.Name}
		if other := first[name]; other != nil {
			all[i].Backup, all[i].Region = cmp.Or(d.Backup, other.Backup), cmp.Or(d.Region, other.Region)
			*other = Difference{}
		} else {
			first[name] = &all[i]
		}
	}
	return slices.DeleteFunc(all, func(d Difference) bool { return d.Backup == d.Region })
}

type side struct {
	from        Records
	record      store.Record
	used, ended bool
}

func (s *side) advance() (err error) {
	if s.used {
		s.record, err = s.from.Next()
	}
	if err == io.EOF {
		s.ended, err = true, nil
	}
	return err
}

func (s *side) describe(d *Difference, has *string) error {
	if !s.used {
		return nil
	}
	decoded, err := s.record.Decode()
	if err != nil {
		return err
	}
	switch it := decoded.(type) {
	case *store.Key:
		d.Kind, d.Name, *has = "key", it.ID.String(), it.State.String()
	case *store.Version:
		d.Kind, d.Name, *has = "version", it.KeyID.String()+"/"+it.ID.String(), "there"
	case store.Alias:
		d.Kind, d.Name, *has = "alias", it.Name, it.KeyID.String()
	case *storepb.User:
		if d.Kind, d.Name, *has = "user", it.Name, "Enabled"; it.Disabled {
			*has = "Disabled"
		}
	case store.Ownership:
		d.Kind, d.Name, *has = "access key", it.AccessKeyID, it.User
	case *storepb.NamedPolicy:
		d.Kind, d.Name, *has = "policy", it.Name, fmt.Sprint("v", it.DefaultVersion)
	}
	return nil
}
