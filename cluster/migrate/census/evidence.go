package census

import (
	"fmt"
	"path/filepath"
	"slices"

	"meridian/cluster/migrate/rowdir"
	"meridian/cluster/migrate/table"
)

// Evidence collects the censuses of all places where ciphertexts are stored, and decides whether they can show that a
// key is not needed. Its JSON is the statement of what was searched.
type Evidence struct {
	Began  string  `json:"began"`
	Places []Place `json:"places"`
	// Exclude has the patterns of --exclude. The places that they match are in the database's coverage.
	Exclude         []string `json:"exclude,omitempty"`
	AllowUnreadable bool     `json:"allow_unreadable"`
	NotCovered      []string `json:"not_covered"` // by any search
	Repeat          string   `json:"repeat"`      // the command that repeats the check

	Totals Totals             `json:"-"`
	counts map[string][]Count // by key
}

// Totals sums up all places.
type Totals struct {
	Rows         int64
	UnknownRows  int64         // the rows that may need any key
	UnreadPlaces int64         // the directories, files, tables and columns that could not be read
	Unknown      []UnknownRows // of each place that has any
	HasEnvelopes bool          // some ciphertexts are inside another format
	rowdir.Omissions
}

// Unreadable counts the rows and the places about which the censuses say nothing.
func (t *Totals) Unreadable() int64 { return t.UnknownRows + t.UnreadPlaces }

// NotCovered lists what no search can see.
var NotCovered = []string{
	"other files and databases, backups, queues and caches",
	"ciphertexts inside encrypted data, or compressed in another way than with zlib, gzip or zstd",
	"compressed data inside PNG or PDF, or that was then escaped or written as Latin-1 text",
	"ciphertexts in any other encoding than Base64, hexadecimal, lists of decimal numbers, backslash escapes " +
		"and Latin-1 text",
	"ciphertexts in a database's schema, such as in a column's default, a view or a function",
	"ciphertexts that were written, or moved to another table, after the search began",
}

// PlaceKind says what a [Place] is.
type PlaceKind string

// The kinds of places.
const (
	KindFile      PlaceKind = "file"
	KindDirectory PlaceKind = "directory"
	KindColumn    PlaceKind = "column"
	KindDatabase  PlaceKind = "database"
)

// Place is the source of one census, with its filters and counts.
type Place struct {
	Kind   PlaceKind `json:"kind"`
	Name   string    `json:"name"` // a path, or a database's URL without user, password and parameters
	Glob   string    `json:"glob,omitempty"`
	Table  string    `json:"table,omitempty"`
	Column string    `json:"column,omitempty"`
	Where  string    `json:"where,omitempty"`

	Rows        int64 `json:"rows"`        // in a database, only those with a ciphertext or an archive
	Ciphertexts int64 `json:"ciphertexts"` // under any key
	Unknown     int64 `json:"unknown"`     // rows
	rowdir.Omissions
	Coverage *table.Coverage `json:"coverage,omitempty"`

	// Label names the place as the command line has named it, whereas a path in Name is absolute.
	Label string `json:"-"`
}

// String names the place briefly.
func (p Place) String() string {
	switch {
	case p.Kind == KindDirectory:
		return p.Name + " (" + p.Glob + ")"
	case p.Kind == KindDatabase:
		return "database " + p.Name
	case p.Kind == KindColumn && p.Where != "":
		return fmt.Sprintf("table %s where %s (column %s)", p.Table, p.Where, p.Column)
	case p.Kind == KindColumn:
		return fmt.Sprintf("table %s (column %s)", p.Table, p.Column)
	}
	return p.Name
}

// Add finishes the census of a place, and adds both. It fills the place's counts and its label.
func (e *Evidence) Add(p Place, c *Census) {
	c.Finish()
	p.Label = p.String()
	if path, err := filepath.Abs(p.Name); err == nil && p.Name != "-" && (p.Kind == KindFile || p.Kind == KindDirectory) {
		p.Name = path
	}
	p.Rows = c.Rows
	p.Unknown = c.Unknown
	if e.counts == nil {
		e.counts = map[string][]Count{}
	}
	for _, n := range c.Counts {
		p.Ciphertexts += n.Blobs
		e.counts[n.Key] = append(e.counts[n.Key], n)
	}
	e.Places = append(e.Places, p)
	e.Totals.add(p, c)
}

func (t *Totals) add(p Place, c *Census) {
	t.Rows += c.Rows
	t.UnknownRows += c.Unknown
	if c.Unknown > 0 {
		t.Unknown = append(t.Unknown, c.Kinds)
	}
	t.HasEnvelopes = t.HasEnvelopes || c.Envelopes > 0
	t.Unmatched += p.Unmatched
	t.PassedOver = append(t.PassedOver, p.PassedOver...)
	for _, passed := range p.PassedOver {
		if !passed.IsRow {
			t.UnreadPlaces++
		}
	}
	if p.Coverage != nil {
		t.UnreadPlaces += int64(len(p.Coverage.Hidden))
	}
}

// Under returns the counts of a key's versions, for each place.
func (e *Evidence) Under(key string) []Count { return e.counts[key] }

// Hidden returns the places of the database that could not be read.
func (e *Evidence) Hidden() []table.HiddenPlace {
	if i := slices.IndexFunc(e.Places, func(p Place) bool { return p.Coverage != nil }); i >= 0 {
		return e.Places[i].Coverage.Hidden
	}
	return nil
}

// Empty describes each place that is no evidence, because it shows nothing. A wrong pattern or the wrong database would
// otherwise let every key pass.
func (e *Evidence) Empty() (reasons []string) {
	hasColumn := slices.ContainsFunc(e.Places, func(p Place) bool { return p.Kind == KindColumn })
	for _, p := range e.Places {
		switch {
		case p.Kind == KindDatabase && hasColumn: // that column is the evidence
		case (p.Kind == KindDatabase || p.Kind == KindColumn) && p.Ciphertexts == 0:
			reasons = append(reasons, p.Label+": no ciphertext found")
		case p.Rows == 0:
			reasons = append(reasons, p.Label+": no rows found")
		}
	}
	return reasons
}

// Gap is a reason why a key may be needed although no census has found a ciphertext of it.
type Gap int

// The gaps, in the order in which [Evidence.Gap] looks for them.
const (
	NoGap         Gap = iota
	HiddenPlaces      // see [Evidence.Hidden]
	EmptyPlaces       // see [Evidence.Empty]
	UnknownValues     // see [Totals.Unreadable]
)

// Gap returns the first gap in the evidence. AllowUnreadable waives all but EmptyPlaces.
func (e *Evidence) Gap() Gap {
	switch {
	case len(e.Hidden()) > 0 && !e.AllowUnreadable:
		return HiddenPlaces
	case len(e.Empty()) > 0:
		return EmptyPlaces
	case e.Totals.Unreadable() > 0 && !e.AllowUnreadable:
		return UnknownValues
	}
	return NoGap
}
