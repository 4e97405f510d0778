package journal

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"meridian/cluster/migrate/rowfile"
	"meridian/crypto"
)

// Start records that a process started or resumed a run.
type Start struct {
	At       time.Time `json:"at"`
	Tool     string    `json:"tool,omitempty"` // version of the program
	Parallel int       `json:"parallel"`
	// Traffic counts this process's calls to the regions. It is filled in from the checkpoints.
	Traffic []Traffic `json:"traffic,omitempty"`
	// Last is the time of this process's last checkpoint, or zero if it wrote none.
	Last time.Time `json:"last,omitzero"`
}

// Delta holds the details of the rows processed since the previous checkpoint.
type Delta struct {
	At       time.Time    `json:"at,omitzero"` // of the checkpoint
	Failures []Failure    `json:"failed,omitempty"`
	Groups   []GroupCount `json:"groups,omitempty"`
	Traffic  []Traffic    `json:"traffic,omitempty"` // cumulative since the process started
}

// GroupCount counts the outcomes of the rows with one source key version and one target key version.
type GroupCount struct {
	Source string `json:"source"`           // REGION/KEYID/VERSION; empty for rows without a blob
	Target string `json:"target,omitempty"` // likewise for the new blobs; empty if there are none
	Counts
}

// MaxGroups limits the groups that a run or a plan distinguishes. A run counts the rows of further groups under
// otherGroups.
const (
	MaxGroups   = 10_000
	otherGroups = "others"
)

// groupKey identifies a GroupCount.
type groupKey struct{ source, target string }

// GroupCounter counts rows by source and target key version. The zero value is ready to use.
type GroupCounter struct {
	counts map[groupKey]*Counts
	known  map[groupKey]bool // every group seen, including those before the last Flush
	names  map[string]string // blob header -> REGION/KEYID/VERSION
}

// add adds to the counts of a group. A new group beyond MaxGroups is counted under otherGroups.
func (t *GroupCounter) add(g groupKey, rows Counts) {
	c := t.counts[g]
	if c == nil {
		c = t.counterFor(g)
	}
	c.Add(rows)
}

// counterFor returns the counter for a group that has none since the last Flush. Beyond MaxGroups that is the shared
// overflow counter.
func (t *GroupCounter) counterFor(g groupKey) *Counts {
	if t.counts == nil {
		t.counts = map[groupKey]*Counts{}
	}
	if t.known == nil {
		t.known = map[groupKey]bool{}
	}
	if !t.known[g] && len(t.known) >= MaxGroups {
		g = groupKey{source: otherGroups}
	} else {
		t.known[g] = true
	}
	if t.counts[g] == nil {
		t.counts[g] = &Counts{}
	}
	return t.counts[g]
}

// CountRow counts the outcome of one row.
func (t *GroupCounter) CountRow(row *rowfile.Row, o *rowfile.Outcome) {
	g := groupKey{source: o.From}
	if g.source == "" {
		g.source = t.versionName(row.Blob)
	}
	if o.Status == rowfile.Moved {
		g.target = o.To
		if g.target == "" {
			g.target = t.versionName(o.Blob)
		}
	}
	t.add(g, CountOf(o.Status))
}

// versionName is a cached [KeyVersionName].
func (t *GroupCounter) versionName(blob []byte) string {
	header, err := crypto.BlobHeader(blob)
	if err != nil {
		return ""
	}
	name, ok := t.names[string(header)]
	if !ok {
		name = KeyVersionName(blob)
		if t.names == nil || len(t.names) >= MaxGroups { // untrusted rows may all have different headers
			t.names = map[string]string{}
		}
		t.names[string(header)] = name
	}
	return name
}

// Add adds other counts to c.
func (c *Counts) Add(rows Counts) {
	c.Moved += rows.Moved
	c.Kept += rows.Kept
	c.Failed += rows.Failed
	c.Skipped += rows.Skipped
	c.Others += rows.Others
}

// CountOf returns the counts for a single row with the given status. An unknown status counts as failed.
func CountOf(s rowfile.Status) (c Counts) {
	switch s {
	case rowfile.Moved:
		c.Moved = 1
	case rowfile.Kept:
		c.Kept = 1
	case rowfile.Skipped:
		c.Skipped = 1
	default:
		c.Failed = 1
	}
	return c
}

// Flush returns the sorted counts and resets them. The groups seen so far still count toward MaxGroups.
func (t *GroupCounter) Flush() []GroupCount {
	list := t.list()
	t.counts = nil
	return list
}

// list returns the counts, sorted by source and target.
func (t *GroupCounter) list() []GroupCount {
	groups := slices.SortedFunc(maps.Keys(t.counts), func(a, b groupKey) int {
		return cmp.Or(cmp.Compare(a.source, b.source), cmp.Compare(a.target, b.target))
	})
	list := make([]GroupCount, 0, len(groups))
	for _, g := range groups {
		list = append(list, GroupCount{Source: g.source, Target: g.target, Counts: *t.counts[g]})
	}
	return list
}

// KeyVersionName returns REGION/KEYID/VERSION of a Meridian blob, or "" for any other input.
func KeyVersionName(text []byte) string {
	blob, err := crypto.ParseBlob(text)
	if err != nil {
		return ""
	}
	return blob.Region + "/" + blob.KeyID.String() + "/" + blob.VersionID.String()
}
