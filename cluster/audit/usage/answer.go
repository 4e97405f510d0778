package usage

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"time"

	"go.etcd.io/bbolt"

	"meridian/cluster"
	"meridian/crypto"
	"meridian/store"
)

// Topic is what a node's counter answers under.
const Topic cluster.Topic = "usage"

// MaxRows bounds the versions of an answer, and its pairs of user and key. Those that were used last are kept.
const MaxRows = 2000

// maxScanned bounds the pairs among which those are chosen.
const maxScanned = 10 * MaxRows

// Question asks for the uses of one key, or else for those by some principals.
type Question struct {
	Key *crypto.KeyID `json:",omitempty"`
	Who []string      `json:",omitempty"`
}

// Use is how often somebody has used a key in the last [Days] days, and when last.
type Use struct {
	Who   string
	Key   crypto.KeyID
	Calls uint64
	Last  int64 // Unix s
}

// lastUse is that of a version, however long ago.
type lastUse struct {
	Version []byte
	Last    int64
}

// answer is what one node knows.
type answer struct {
	Since, Left int64 // as in head
	Removed     uint64
	Uses        []Use
	Versions    []lastUse
	Truncated   bool
}

type pair struct {
	who string
	key crypto.KeyID
}

// sums are uses that are being added up.
type sums struct {
	pairs     map[pair]tally
	versions  rows
	truncated bool
}

func newSums() *sums { return &sums{pairs: map[pair]tally{}, versions: rows{}} }

func (s *sums) add(p pair, t tally) (room bool) {
	if _, known := s.pairs[p]; !known && len(s.pairs) >= maxScanned {
		s.truncated = true
		return false
	}
	s.pairs[p] = s.pairs[p].plus(t)
	return true
}

// uses has the latest first.
func (s *sums) uses() (all []Use) {
	for p, t := range s.pairs {
		all = append(all, Use{p.who, p.key, t.calls, t.last})
	}
	slices.SortFunc(all, func(a, b Use) int {
		return cmp.Or(cmp.Compare(b.Last, a.Last), cmp.Compare(a.Who, b.Who), slices.Compare(a.Key[:], b.Key[:]))
	})
	return all
}

// Answer is a [cluster.Memory].
func (c *Counter) Answer(ctx context.Context, question []byte) ([]byte, error) {
	var q Question
	if err := json.Unmarshal(question, &q); err != nil {
		return nil, err
	}
	var removed uint64
	err := c.cfg.State.ReadWith(ctx, cluster.ReadOptions{}, func(v *store.View) (err error) {
		removed, err = countRemoved(v)
		return err
	})
	if err != nil {
		return nil, err
	}
	var a answer
	s := newSums()
	first := firstDay(c.cfg.Now())
	err = c.inTurn(ctx, func() error {
		c.noteRemoved(removed)
		err := c.read(func(tx *bbolt.Tx) error { return s.addSaved(tx, q, first) })
		c.complain(err)
		if err != nil && passes(err) { // else the gap says it
			return err
		}
		s.addUnsaved(c.unsaved, q, first)
		a.Since = c.head.since
		a.Left = c.head.left
		a.Removed = c.head.removed
		return nil
	})
	if err != nil {
		return nil, err
	}
	for version, t := range s.versions {
		a.Versions = append(a.Versions, lastUse{[]byte(version), t.last})
	}
	slices.SortFunc(a.Versions, func(a, b lastUse) int { return cmp.Compare(b.Last, a.Last) })
	if len(a.Versions) > MaxRows { // of the others it is only known that they were not used later
		a.Since = max(a.Since, time.Unix(a.Versions[MaxRows].Last+1, 0).UnixMilli())
		a.Versions = a.Versions[:MaxRows]
	}
	a.Uses = s.uses()[:min(len(s.pairs), MaxRows)]
	a.Truncated = s.truncated || len(s.pairs) > MaxRows
	return json.Marshal(a)
}

func (s *sums) addSaved(tx *bbolt.Tx, q Question, first uint32) error {
	if q.Key == nil {
		return eachDay(tx, first, func(day *bbolt.Bucket) (err error) {
			for _, who := range q.Who {
				err = cmp.Or(err, scan(day, byUser+who+"\x00", func(key []byte, t tally) bool { return s.add(pair{who, crypto.KeyID(key)}, t) }))
			}
			return err
		})
	}
	key := string(q.Key[:])
	return cmp.Or(
		scan(tx.Bucket(versionsBucket), key, func(version []byte, t tally) bool { s.versions.add(string(version), t); return true }),
		eachDay(tx, first, func(day *bbolt.Bucket) error {
			return scan(day, byKey+key, func(who []byte, t tally) bool { return s.add(pair{string(who), *q.Key}, t) })
		}))
}

func (s *sums) addUnsaved(unsaved counts, q Question, first uint32) {
	asked := map[string]bool{}
	for _, who := range q.Who {
		asked[who] = true
	}
	for at, t := range unsaved {
		ofKey := q.Key != nil && at.key == *q.Key
		if ofKey {
			s.versions.add(string(at.version[:]), t)
		}
		if at.day >= first && (ofKey || asked[at.who]) {
			s.add(pair{at.who, at.key}, t)
		}
	}
}
