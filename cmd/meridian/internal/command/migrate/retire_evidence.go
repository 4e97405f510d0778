package migrate

import (
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"meridian/cluster/migrate/rowdir"
	"meridian/cluster/migrate/table"
	"meridian/cmd/meridian/internal/cli/cliout"
)

// evidence is the part of a statement that says what was searched. It is the same for one key and for several.
type evidence struct {
	Began  string  `json:"began"`
	Places []place `json:"places"`
	// Exclude has the patterns of --exclude. The places that they match are in the database's coverage.
	Exclude         []string `json:"exclude,omitempty"`
	AllowUnreadable bool     `json:"allow_unreadable"`
	NotCovered      []string `json:"not_covered"` // by any search
	Repeat          string   `json:"repeat"`      // the command that repeats the check
}

type placeKind string

const (
	kindFile      placeKind = "file"
	kindDirectory placeKind = "directory"
	kindColumn    placeKind = "column"
	kindDatabase  placeKind = "database"
)

// place is one source of a census, with its filters and counts.
type place struct {
	Kind   placeKind `json:"kind"`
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
}

// notCovered lists what no search can see.
var notCovered = []string{
	"other files and databases, backups, queues and caches",
	"ciphertexts inside encrypted data, or compressed in another way than a whole file or value in gzip or zstd",
	"ciphertexts in a database's schema, such as in a column's default, a view or a function",
	"ciphertexts that were written, or moved to another table, after the search began",
}

// String names the place briefly, as the command line has named it.
func (p place) String() string {
	switch {
	case p.Kind == kindDirectory:
		return p.Name + " (" + p.Glob + ")"
	case p.Kind == kindDatabase:
		return "database " + p.Name
	case p.Kind == kindColumn && p.Where != "":
		return fmt.Sprintf("table %s where %s (column %s)", p.Table, p.Where, p.Column)
	case p.Kind == kindColumn:
		return fmt.Sprintf("table %s (column %s)", p.Table, p.Column)
	}
	return p.Name
}

// withCounts returns the place with the results of its census, and with an absolute path if one is known.
func (p place) withCounts(census *censusView) place {
	if path, err := filepath.Abs(p.Name); err == nil && p.Name != "-" && (p.Kind == kindFile || p.Kind == kindDirectory) {
		p.Name = path
	}
	p.Rows = census.Rows
	p.Unknown = census.Unknown
	p.Omissions = census.Omissions
	for _, n := range census.Counts {
		p.Ciphertexts += n.Blobs
	}
	if census.Database != nil {
		p.Coverage = &census.Database.Coverage
	}
	return p
}

// hidden returns the places of the database that could not be read.
func (e *evidence) hidden() []table.HiddenPlace {
	if i := slices.IndexFunc(e.Places, func(p place) bool { return p.Coverage != nil }); i >= 0 {
		return e.Places[i].Coverage.Hidden
	}
	return nil
}

// repeatedFlags decide which keys and ciphertexts a retirement checks, and whether it passes. None can hold a secret.
var repeatedFlags = []string{
	"region", "tag", "version", "format", "col-ciphertext", "dir", "glob", "db", "table", "key", "column", "where",
	"exclude", "allow-unreadable", "pending-days",
}

// repeatCommand returns the command line that checks the same keys in the same places, and changes nothing.
func repeatCommand(c *cobra.Command, keys, files []string) string {
	words := slices.Concat([]string{"meridian", "key", "retire"}, keys, []string{"--dry-run"})
	for _, file := range files {
		words = append(words, "--census", file)
	}
	words = append(words, changedFlags(c, func(name string) bool { return slices.Contains(repeatedFlags, name) })...)
	return shellWords(words...)
}

// write prints the evidence, after the given label and value pairs.
func (e *evidence) write(w io.Writer, summary string, fields ...string) {
	fields = append(fields, "  checked", e.Began, "  census", summary)
	add := func(label string, values []string) {
		for _, value := range values {
			fields = append(fields, label, value)
			label = ""
		}
	}
	var searched, excluded, unread []string
	for _, p := range e.Places {
		searched = append(searched, p.describe()...)
		for _, passed := range p.PassedOver {
			unread = append(unread, filepath.Join(p.Name, passed.Path)+": "+passed.Reason)
		}
		if p.Coverage != nil {
			excluded = append(excluded, p.Coverage.Excluded...)
		}
	}
	for _, h := range e.hidden() {
		unread = append(unread, h.Name+": "+h.Reason)
	}
	if slices.Contains(e.Exclude, excludeAll) {
		excluded = []string{"all other columns and tables of the database"}
	}
	add("  searched", searched)
	add("  excluded", excluded)
	add("  not read", unread)
	add("  not covered", e.NotCovered)
	add("  to repeat", []string{e.Repeat})
	cliout.Fields(w, fields...)
}

// describe returns a line with the place and its counts, and a line for each table of a database.
func (p place) describe() []string {
	counts := formatCiphertexts(p.Ciphertexts)
	if p.Unknown > 0 {
		counts += ", " + formatNumber(p.Unknown) + " unknown"
	}
	switch p.Kind {
	case kindColumn:
		return []string{fmt.Sprintf("%s in %s: %s, %s", p, p.Name, formatRows(p.Rows), counts)}
	case kindDatabase:
		lines := []string{fmt.Sprintf("%s as %s: %s, %s", p, p.Coverage.User, describeTables(p.Coverage.Tables), counts)}
		for _, t := range p.Coverage.Tables {
			lines = append(lines, fmt.Sprintf("  %s (%s): %s", t.Name, strings.Join(t.Columns, ", "), formatRows(t.Rows)))
		}
		return lines
	}
	return []string{fmt.Sprintf("%s: %s, %s", p, formatRows(p.Rows), counts)}
}

func describeTables(tables []*table.SearchedTable) string {
	var rows int64
	for _, t := range tables {
		rows += t.Rows
	}
	return formatRows(rows) + " in " + formatTables(len(tables))
}

// describeHidden lists the places that cannot be read, and the grants that help. It adds advice if no grant helps with
// some.
func describeHidden(hidden []table.HiddenPlace, advice string) string {
	var places, grants []string
	for _, h := range hidden {
		places = append(places, h.Name+" ("+h.Reason+")")
		if h.Grant != "" {
			grants = append(grants, h.Grant)
		}
	}
	text := strings.Join(places, ", ")
	if len(grants) < len(places) && advice != "" {
		text += ". " + advice
	}
	if len(grants) > 0 {
		text += ". To search them, have the database's owner run: " + strings.Join(slices.Compact(grants), " ")
	}
	return text
}
