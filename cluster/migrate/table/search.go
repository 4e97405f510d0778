package table

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"meridian/crypto"
)

// minValueBytes is the length of the shortest value that can hold a ciphertext.
var minValueBytes = crypto.BlobBytes("a", 0)

// Search reads every column of a database that could hold a ciphertext. It reads each table in one statement, because
// pages by position would miss a row that an update moves. It uses one connection, and writes nothing.
type Search struct {
	Coverage
	// OnProgress, if not nil, is called after about each MiB, with the table that is being read.
	OnProgress func(table int)

	db *sqlDatabase
}

// Coverage says which parts of a database a [Search] reads.
type Coverage struct {
	Database string           `json:"database"` // its URL, without user, password and parameters
	User     string           `json:"user"`
	Bytes    int64            `json:"bytes"` // its size; -1 if the server does not tell
	Tables   []*SearchedTable `json:"tables"`
	Excluded []string         `json:"excluded,omitempty"` // the tables and columns that a pattern has left out
	Hidden   []HiddenPlace    `json:"unreadable,omitempty"`
	// Changed names the tables that were dropped, emptied or rewritten before they were read, even in a repeated search.
	// Rows that left them meanwhile may have been missed.
	Changed []string `json:"changed,omitempty"`
}

// SearchedTable is a table, with those of its columns that are read.
type SearchedTable struct {
	Name    string   `json:"table"` // with its schema
	Columns []string `json:"columns"`
	Rows    int64    `json:"rows"` // read so far

	Spec   Spec `json:"-"` // Table and, if the table has a primary key that the user may read, Key
	IsView bool `json:"-"` // a materialized view, which no run can write

	quoted string
	query  string // selects Columns, and then the key
}

// HiddenPlace is a table or column that a search cannot read, or only in part.
type HiddenPlace struct {
	Name   string `json:"name"`
	Reason string `json:"reason"`
	Grant  string `json:"grant,omitempty"` // the SQL that makes it readable, if there is any
	// Exclude is the pattern that leaves out just this table or column. It is empty if a part of the place can be read.
	Exclude string `json:"-"`
}

const (
	reasonDenied      = "this user may not read it"
	reasonRowSecurity = "row-level security hides rows from this user, who lacks BYPASSRLS"
)

// searcher is the part of a dialect that reads a whole database.
type searcher interface {
	// readCatalog lists the tables that store rows, and sets the user and the size. MySQL also lists the schema of named,
	// which may be nil.
	readCatalog(ctx context.Context, c *Coverage, named *layout) ([]catalogTable, error)
	// scan runs a table's query without a time limit. The values are valid only during the call of do.
	scan(ctx context.Context, t *SearchedTable, do func(values [][]byte) error) error
}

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
}

type catalogColumn struct {
	name                     string
	value, text              string // the SQL for its bytes, and for its part of a row's name
	isKey, isShort, isDenied bool
}

// OpenSearch connects and lists the places to read. It leaves out the tables and columns that match a pattern of
// exclude, and returns [ErrPattern] if a pattern matches none. If named is not nil and has no condition, it also
// leaves out the ciphertext column of that table, which the caller reads itself.
func OpenSearch(ctx context.Context, source *Source, exclude []string, named *Table) (*Search, error) {
	db, err := newSQLDatabase(source.withoutReadTimeout(), Spec{})
	if err != nil {
		return nil, err
	}
	var namedLayout *layout
	if named != nil {
		namedLayout = &named.layout
	}
	s := &Search{db: db, Coverage: Coverage{Database: source.String()}}
	tables, err := retry(ctx, db, retryPolicy{timeout: openTimeout}, func(ctx context.Context) ([]catalogTable, error) {
		return db.readCatalog(ctx, &s.Coverage, namedLayout)
	})
	if err != nil {
		db.close()
		return nil, wrapError(db, "listing the tables", err)
	}
	excluded, err := matchPatterns(exclude, tables)
	if err != nil {
		db.close()
		return nil, err
	}
	for _, t := range tables {
		s.addTable(t, excluded, named)
	}
	return s, nil
}

// addTable divides a table's columns into those that are read, excluded and hidden.
func (s *Search) addTable(t catalogTable, excluded map[string]bool, named *Table) {
	name := t.schema + "." + t.name
	if excluded[name] {
		s.Excluded = append(s.Excluded, name)
		return
	}
	isNamed := named != nil && named.spec.Where == "" &&
		(t.quoted == named.layout.name || slices.Contains(named.layout.children, t.alias))
	searched := &SearchedTable{Name: name, IsView: t.isView, quoted: t.quoted}
	var values, denied []string
	for _, c := range t.columns {
		switch place := name + "." + c.name; {
		case isNamed && c.name == named.spec.Blob, c.isShort:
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
		if t.columns == nil {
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
		s.Hidden = append(s.Hidden, HiddenPlace{Name: place, Reason: reasonDenied, Grant: t.grant, Exclude: literalPattern(place)})
	}
	if len(values) == 0 {
		return
	}
	key, texts := t.key()
	quote := s.db.syntax().quote
	searched.Spec = Spec{Table: spellName(t.schema, quote) + "." + spellName(t.name, quote), Key: strings.Join(key, ",")}
	searched.query = "SELECT " + strings.Join(append(values, texts...), ", ") + " FROM " + t.from
	s.Tables = append(s.Tables, searched)
}

// key returns the names and the SQL of the primary key's columns, or nothing unless the user may read them all.
func (t catalogTable) key() (names, texts []string) {
	for _, c := range t.columns {
		if c.isKey && c.isDenied {
			return nil, nil
		}
		if c.isKey {
			names = append(names, c.name)
			texts = append(texts, c.text)
		}
	}
	return names, texts
}

// Visitor receives a value that is long enough for a ciphertext. The value and rowName are valid only during the call.
type Visitor func(t *SearchedTable, column int, value []byte, rowName func() string) error

// Run reads all tables. A table that the server refuses to read becomes a hidden place. An outage, a lock or a canceled
// statement is an error instead, because another attempt may read that table.
func (s *Search) Run(ctx context.Context, visit Visitor) error {
	for i, t := range s.Tables {
		err := s.searchTable(ctx, i, visit)
		if err == nil {
			continue
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if class := s.db.classify(err); class.isTransient() || class == classFatal {
			return &Error{Op: "searching " + t.Name, Transient: class.isTransient(), err: err}
		}
		hidden := HiddenPlace{Name: t.Name, Reason: err.Error()}
		if errors.Is(err, errRowSecurity) {
			hidden.Reason = reasonRowSecurity
		}
		if !slices.Contains(s.Hidden, hidden) {
			s.Hidden = append(s.Hidden, hidden)
		}
	}
	return nil
}

func (s *Search) searchTable(ctx context.Context, index int, visit Visitor) error {
	const progressBytes = 1 << 20
	t := s.Tables[index]
	var key [][]byte
	rowName := func() string {
		if len(key) == 0 {
			return fmt.Sprint("row ", t.Rows)
		}
		return string(bytes.Join(key, []byte(",")))
	}
	unreported := progressBytes
	return s.db.scan(ctx, t, func(values [][]byte) error {
		t.Rows++
		key = values[len(t.Columns):]
		for i, value := range values[:len(t.Columns)] {
			unreported += len(value) + 1
			if len(value) < minValueBytes {
				continue
			}
			if err := visit(t, i, value, rowName); err != nil {
				return err
			}
		}
		if unreported >= progressBytes && s.OnProgress != nil {
			unreported = 0
			s.OnProgress(index)
		}
		return nil
	})
}

// Close closes the connection.
func (s *Search) Close() { s.db.close() }
