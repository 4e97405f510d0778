package table

import (
	"context"
	"slices"
	"strings"
)

const (
	reasonDenied      = "this user may not read it"
	reasonRowSecurity = "row-level security hides rows from this user, who lacks BYPASSRLS"
)

// catalogTable is a table as the catalog describes it.
type catalogTable struct {
	schema, name string
	quoted       string // like layout.name
	alias        string // like layout.children
	from         string // the SQL that selects all its own rows; empty if it is not to be read
	isView       bool
	hidden       string // why some or all rows cannot be read
	grant        string // the SQL that allows reading all its columns
	columns      []catalogColumn

	// storage identifies where its rows are stored. It changes if the table is replaced, emptied or rewritten.
	storage string
	// isVerifiedByScan is true if a scan notices every change of storage since the snapshot.
	isVerifiedByScan bool
	isPartitioned    bool // PostgreSQL only
	isLargeObjects   bool // PostgreSQL only
	locksWriters     bool // MySQL only: its engine has no transactions
}

type catalogColumn struct {
	name                     string
	value, text              string // the SQL for its bytes, and for its part of a row's name
	isKey, isShort, isDenied bool
	isNumber                 bool
}

// list reads the catalog, and replaces the search's places by those that it shows. All tables are then unread.
func (s *Search) list(ctx context.Context) ([]catalogTable, error) {
	tables, err := retry(ctx, s.db, retryPolicy{timeout: openTimeout}, func(ctx context.Context) ([]catalogTable, error) {
		return s.db.readCatalog(ctx, &s.Coverage, s.named)
	})
	if err != nil {
		return nil, wrapError(s.db, "listing the tables", err)
	}
	s.Tables = nil
	s.Excluded = nil
	s.Hidden = nil
	excluded := matchPatterns(s.exclude, tables)
	for _, t := range tables {
		s.addTable(t, excluded)
	}
	return tables, nil
}

// addTable divides a table's columns into those that are read, excluded and hidden.
func (s *Search) addTable(t catalogTable, excluded map[string]bool) {
	name := t.schema + "." + t.name
	if excluded[name] {
		s.Excluded = append(s.Excluded, name)
		return
	}
	isNamed := s.named != nil && (t.quoted == s.named.name || slices.Contains(s.named.children, t.alias))
	searched := &SearchedTable{Name: name, IsView: t.isView, IsLargeObjects: t.isLargeObjects, listed: t, key: t.key()}
	var values, denied []string
	for _, c := range t.columns {
		switch place := name + "." + c.name; {
		case isNamed && c.name == s.skipped, c.isShort:
		case excluded[place]:
			s.Excluded = append(s.Excluded, place)
		case c.isDenied:
			denied = append(denied, place)
		default:
			searched.Columns = append(searched.Columns, c.name)
			values = append(values, c.value)
		}
	}
	if t.hidden != "" && (len(values)+len(denied) > 0 || t.columns == nil) {
		hidden := HiddenPlace{Name: name, Reason: t.hidden}
		if t.columns == nil || t.isLargeObjects {
			hidden.Grant = t.grant
		}
		if t.from == "" && t.name != "*" {
			hidden.Exclude = literalPattern(name)
		}
		s.Hidden = append(s.Hidden, hidden)
	}
	if t.from == "" {
		return
	}
	if len(denied) > 0 && !slices.ContainsFunc(t.columns, func(c catalogColumn) bool { return !c.isDenied }) {
		denied = []string{name}
	}
	for _, place := range denied {
		hidden := HiddenPlace{Name: place, Reason: reasonDenied, Grant: t.grant, Exclude: literalPattern(place)}
		s.Hidden = append(s.Hidden, hidden)
	}
	if len(values) == 0 {
		return
	}
	var key []string
	for _, c := range searched.key {
		key = append(key, c.name)
		values = append(values, c.text)
	}
	quote := s.db.syntax().quote
	searched.Spec = Spec{Table: spellName(t.schema, quote) + "." + spellName(t.name, quote), Key: strings.Join(key, ",")}
	searched.selected = values
	s.Tables = append(s.Tables, searched)
}

// key returns the primary key's columns, or nothing unless the user may read them all.
func (t catalogTable) key() (key []catalogColumn) {
	for _, c := range t.columns {
		if c.isKey && c.isDenied {
			return nil
		}
		if c.isKey {
			key = append(key, c)
		}
	}
	return key
}
