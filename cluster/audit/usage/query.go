package usage

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"time"

	"meridian/cluster/node"
	"meridian/crypto"
	"meridian/store"
)

// Topic is the peer query topic that [Counter.HandleQuery] serves.
const Topic node.Topic = "usage"

// MaxRows is the maximum number of versions, and of principal-key pairs, in a response. The most recently used are
// kept.
const MaxRows = 2000

// maxScannedPairs is the maximum number of pairs from which those rows are chosen.
const maxScannedPairs = 10 * MaxRows

// Query asks for the uses of one key or, if Key is nil, for the uses by the principals in Who. It is sent to other
// nodes as JSON.
type Query struct {
	Key *crypto.KeyID `json:",omitempty"`
	Who []string      `json:",omitempty"`
	// Keys asks only for the last use of each of these keys. Key and Who must then be empty.
	Keys []crypto.KeyID `json:",omitempty"`
	// WithDays also asks for the calls on each day. It needs Key.
	WithDays bool `json:",omitempty"`
}

// KeyUsage says how often a principal has used a key in the last [Days] days, and when it last did.
type KeyUsage struct {
	Who   string
	Key   crypto.KeyID
	Calls uint64
	Last  int64 // Unix seconds
}

// versionUse is the last use of a key version. It is kept even when it is older than [Days] days.
type versionUse struct {
	Version []byte
	Last    int64
}

// queryResponse is one node's JSON response to a [Query].
type queryResponse struct {
	Since, Left int64  // metadata.since and metadata.removedAt
	Removed     uint64 // metadata.removedNodes
	Uses        []KeyUsage
	Versions    []versionUse
	Truncated   bool
	LastUses    []int64   `json:",omitempty"` // for each of Query.Keys, in Unix seconds; 0 if no use is known
	ByDay       *dayTable `json:",omitempty"` // only for Query.WithDays
}

// isValidFor reports whether the response has the data that q needs.
func (r *queryResponse) isValidFor(q Query) bool {
	return len(r.LastUses) == len(q.Keys) && (!q.WithDays || r.ByDay != nil && r.ByDay.hasRows(len(r.Uses)))
}

type principalKey struct {
	who string
	key crypto.KeyID
}

// aggregator adds up the uses that match a query.
type aggregator struct {
	pairs     map[principalKey]useStats
	versions  statsRows              // by version id
	truncated bool                   // some pairs were dropped
	lastUses  map[crypto.KeyID]int64 // has an entry for each of Query.Keys, and no others
	days      callsByDay             // nil without Query.WithDays
}

func newAggregator(q Query) *aggregator {
	s := &aggregator{pairs: map[principalKey]useStats{}, versions: statsRows{}, lastUses: map[crypto.KeyID]int64{}}
	for _, key := range q.Keys {
		s.lastUses[key] = 0
	}
	if q.WithDays {
		s.days = callsByDay{}
	}
	return s
}

// addLastUse notes a use of a key at a time in Unix seconds, if the key is one of Query.Keys.
func (s *aggregator) addLastUse(key crypto.KeyID, at int64) {
	if last, wanted := s.lastUses[key]; wanted {
		s.lastUses[key] = max(last, at)
	}
}

// addOnDay is like add for the uses of one day.
func (s *aggregator) addOnDay(p principalKey, day uint32, t useStats) (added bool) {
	added = s.add(p, t)
	if added && s.days != nil {
		s.days.add(p.who, day, t.calls)
	}
	return added
}

// add adds t to a pair's total. If the pair is new and maxScannedPairs is reached, it drops the pair and returns false.
func (s *aggregator) add(p principalKey, t useStats) (added bool) {
	if _, known := s.pairs[p]; !known && len(s.pairs) >= maxScannedPairs {
		s.truncated = true
		return false
	}
	s.pairs[p] = s.pairs[p].plus(t)
	return true
}

// sortedUses returns the totals, most recently used first.
func (s *aggregator) sortedUses() (all []KeyUsage) {
	for p, t := range s.pairs {
		all = append(all, KeyUsage{p.who, p.key, t.calls, t.last})
	}
	slices.SortFunc(all, func(a, b KeyUsage) int {
		return cmp.Or(cmp.Compare(b.Last, a.Last), cmp.Compare(a.Who, b.Who), slices.Compare(a.Key[:], b.Key[:]))
	})
	return all
}

// HandleQuery serves a JSON [Query] from this node's saved and unsaved counts, with at most MaxRows versions and
// MaxRows pairs. It fails if the node cannot read the replicated state.
func (c *Counter) HandleQuery(ctx context.Context, request []byte) ([]byte, error) {
	var q Query
	if err := json.Unmarshal(request, &q); err != nil {
		return nil, err
	}
	var removed uint64
	err := c.cfg.State.ReadWith(ctx, node.ReadOptions{}, func(v *store.View) (err error) {
		removed, err = countRemovedNodes(v)
		return err
	})
	if err != nil {
		return nil, err
	}
	var resp queryResponse
	s := newAggregator(q)
	firstDay := oldestKeptDay(c.cfg.Now())
	err = c.runExclusive(ctx, func() error {
		c.observeRemovedNodes(removed)
		err := c.view(func(tx *fileTx) error { return s.addSaved(tx, q, firstDay) })
		c.logError(err)
		if err != nil && isTransient(err) { // for a corrupt file, meta.since reports the gap
			return err
		}
		s.addUnsaved(c.unsaved, q, firstDay)
		resp.Since = c.meta.since
		resp.Left = c.meta.removedAt
		resp.Removed = c.meta.removedNodes
		return nil
	})
	if err != nil {
		return nil, err
	}
	for version, t := range s.versions {
		resp.Versions = append(resp.Versions, versionUse{[]byte(version), t.last})
	}
	slices.SortFunc(resp.Versions, func(resp, b versionUse) int { return cmp.Compare(b.Last, resp.Last) })
	if len(resp.Versions) > MaxRows {
		// Move Since past the last use of the dropped versions, so that they do not appear to be unused.
		resp.Since = max(resp.Since, time.Unix(resp.Versions[MaxRows].Last+1, 0).UnixMilli())
		resp.Versions = resp.Versions[:MaxRows]
	}
	resp.Uses = s.sortedUses()[:min(len(s.pairs), MaxRows)]
	resp.Truncated = s.truncated || len(s.pairs) > MaxRows
	for _, key := range q.Keys {
		resp.LastUses = append(resp.LastUses, s.lastUses[key])
	}
	if q.WithDays {
		resp.ByDay = s.days.table(resp.Uses)
	}
	return json.Marshal(resp)
}

// addSaved adds the matching uses from the file. Uses by principal count from firstDay on.
func (s *aggregator) addSaved(tx *fileTx, q Query, firstDay uint32) error {
	if len(q.Keys) > 0 {
		return s.addSavedLastUses(tx)
	}
	if q.Key == nil {
		return tx.forEachDay(firstDay, func(_ uint32, day table) (err error) {
			for _, who := range q.Who {
				add := func(key []byte, t useStats) bool { return s.add(principalKey{who, crypto.KeyID(key)}, t) }
				err = cmp.Or(err, day.scanPrefix(byUserPrefix+who+"\x00", add))
			}
			return err
		})
	}
	key := string(q.Key[:])
	addVersion := func(version []byte, t useStats) bool {
		s.versions.add(string(version), t)
		return true
	}
	return cmp.Or(
		tx.versions.scanPrefix(key, addVersion),
		tx.forEachDay(firstDay, func(number uint32, day table) error {
			return day.scanPrefix(byKeyPrefix+key, func(who []byte, t useStats) bool {
				return s.addOnDay(principalKey{string(who), *q.Key}, number, t)
			})
		}))
}

// addSavedLastUses adds the last use of each of Query.Keys from the file.
func (s *aggregator) addSavedLastUses(tx *fileTx) error {
	for key := range s.lastUses {
		err := tx.versions.scanPrefix(string(key[:]), func(_ []byte, t useStats) bool {
			s.addLastUse(key, t.last)
			return true
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// addUnsaved adds the matching uses that are not in the file yet.
func (s *aggregator) addUnsaved(unsaved statsByCounter, q Query, firstDay uint32) {
	wanted := map[string]bool{}
	for _, who := range q.Who {
		wanted[who] = true
	}
	for counter, t := range unsaved {
		s.addLastUse(counter.key, t.last)
		matchesKey := q.Key != nil && counter.key == *q.Key
		if matchesKey {
			s.versions.add(string(counter.version[:]), t)
		}
		if counter.day >= firstDay && (matchesKey || wanted[counter.who]) {
			s.addOnDay(principalKey{counter.who, counter.key}, counter.day, t)
		}
	}
}
