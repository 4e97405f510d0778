package table

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"

	"meridian/crypto"
)

// minValueBytes is the length of the shortest value that can hold a ciphertext.
var minValueBytes = crypto.BlobBytes("a", 0)

// Search reads every column of a database that could hold a ciphertext. It reads all tables in one snapshot, so it sees
// a row that moves between them, and each table in one statement. It writes nothing. A second connection, if it gets
// one, checks whether the search holds up the application.
type Search struct {
	Coverage
	// OnProgress, if not nil, is called after about each MiB, with the table that is being read.
	OnProgress func(table int)

	db      *sqlDatabase
	exclude []string
	named   *layout // the table that the caller has named, or nil
	// skipped is the column of named that the caller reads itself, or "".
	skipped string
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

	IsLargeObjects bool `json:"-"` // PostgreSQL's large objects, each as one row

	listed   catalogTable
	selected []string        // the SQL for Columns, and then for key
	key      []catalogColumn // empty if the rows have only numbers
	isRead   bool            // the server has sent all rows, or has refused to
	refusal  *HiddenPlace    // why the server has refused
}

func (t *SearchedTable) query() string {
	return "SELECT " + strings.Join(t.selected, ", ") + " FROM " + t.listed.from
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
	// maxListings is how often a search lists the tables again, to read those that have appeared or changed.
	maxListings = 3
	// maxYields is how often a search starts to read a table, and then releases it for a change of its schema.
	maxYields = 3
)

var (
	// errChanged means that a table's name no longer leads to the rows that it had in the snapshot.
	errChanged = errors.New("the table was dropped, renamed, emptied or rewritten")
	// errYielded means that the search has released a table, and with it the snapshot.
	errYielded = errors.New("a change of the schema was waiting for the search, and held up the application's queries")
	// errYieldedAll is errYielded if the table may be any that the search has read.
	errYieldedAll = fmt.Errorf("%w (with a binary log, MariaDB keeps every table locked from its read to the end of the "+
		"search, unless the user has the privilege BINLOG ADMIN)", errYielded)
)

// searcher is the part of a dialect that reads a whole database.
type searcher interface {
	// readCatalog lists the tables that store rows, and sets the user and the size. MySQL also lists the schema of named,
	// which may be nil.
	readCatalog(ctx context.Context, c *Coverage, named *layout) ([]catalogTable, error)
	// beginSearch starts a read-only transaction on conn. With isSnapshot, all its scans see one state of the database.
	// Otherwise each sees the latest.
	beginSearch(ctx context.Context, conn *sql.Conn, isSnapshot bool) (searchTx, error)
}

// searchTx is the transaction of a search. It ends with its connection.
type searchTx interface {
	// scan runs a table's query without a time limit, and then unlocks the table. The values are valid only during the
	// call of do. If ctx ends, scan closes the connection. It returns errChanged if the snapshot cannot show the table.
	scan(ctx context.Context, t *SearchedTable, do func(values [][]byte) error) error
	// checkQueue returns errYielded if a change of the schema has been waiting for the search for about a second. It
	// uses a connection of its own, and may be called during a scan.
	checkQueue(ctx context.Context) error
}

// OpenSearch connects and lists the places to read. It leaves out the tables and columns that match a pattern of
// exclude, and returns [ErrPattern] if a pattern matches none. If named is not nil and has no condition, the search
// also leaves out the ciphertext column of that table, which the caller reads itself, unless it has to start again.
func OpenSearch(ctx context.Context, source *Source, exclude []string, named *Table) (*Search, error) {
	db, err := newSQLDatabase(source.forSearch(), Spec{})
	if err != nil {
		return nil, err
	}
	db.limitConnections(2)
	s := &Search{db: db, exclude: exclude, Coverage: Coverage{Database: source.String()}}
	if named != nil {
		s.named = &named.layout
		if named.spec.Where == "" {
			s.skipped = named.spec.Blob
		}
	}
	tables, err := s.list(ctx)
	if err == nil {
		err = checkPatterns(exclude, tables)
	}
	if err != nil {
		db.close()
		return nil, err
	}
	return s, nil
}

// Visitor receives a value that is long enough for a ciphertext. The value and rowName are valid only during the call.
// A table can be read more than once. Each read has its own t, with the same name.
type Visitor func(t *SearchedTable, column int, value []byte, rowName func() RowName) error

// Run reads all tables. A table that the server refuses to read becomes a hidden place. An outage, a lock or a canceled
// statement is an error instead, because another attempt may read that table.
//
// If a table has changed before it was read, its rows may have gone to any other, so Run starts again, but only once.
// It also starts again after it has yielded a table, because only closing the connection releases a lock at once, and
// that ends the snapshot.
func (s *Search) Run(ctx context.Context, visit Visitor) error {
	yields := map[string]int{} // by table
	for isRepeat := false; ; {
		err := s.searchAll(ctx, visit, isRepeat)
		switch stopped, ok := errors.AsType[*Error](err); {
		case ok && errors.Is(err, errYielded):
			place := stopped.Op
			if errors.Is(err, errYieldedAll) {
				place = s.Database
			}
			yields[place]++
			if yields[place] == maxYields {
				return fmt.Errorf("%w, in each of %d tries. Repeat the command when the schema has stopped changing, "+
					"or search a copy of the database", err, maxYields)
			}
		case err == nil && len(s.Changed) > 0 && !isRepeat:
			isRepeat = true
		default:
			return err
		}
		s.Changed = nil
		s.skipped = "" // the rows may have gone there too
		if _, err := s.list(ctx); err != nil {
			return err
		}
	}
}

// searchAll reads the listed tables, and then those that further listings show as new or different. Unless isRepeat, it
// ends as soon as Changed has a table.
func (s *Search) searchAll(ctx context.Context, visit Visitor, isRepeat bool) error {
	read := map[string]*SearchedTable{} // the last complete read of each table
	for listing := 1; listing <= maxListings; listing++ {
		// The last attempt does without a snapshot, which cannot show a table that is rewritten again and again.
		if err := s.readTables(ctx, visit, listing < maxListings); err != nil {
			return err
		}
		if err := s.listAgain(ctx, read); err != nil {
			return err
		}
		isComplete := !slices.ContainsFunc(s.Tables, func(t *SearchedTable) bool { return !t.isRead })
		if isComplete || len(s.Changed) > 0 && !isRepeat {
			return nil
		}
	}
	var unread []string
	for _, t := range s.Tables {
		switch old := read[t.listed.quoted]; {
		case t.isRead:
		case old != nil && old.refusal == nil: // such as a scratch table that is emptied every few seconds
			t.Rows = old.Rows
			s.noteChanged(t.Name)
		case old != nil || !slices.Contains(s.Changed, t.Name):
			unread = append(unread, t.Name)
		}
	}
	if len(unread) == 0 {
		return nil
	}
	return &Error{Op: "searching " + s.Database, Transient: true, err: fmt.Errorf(
		"tables kept appearing, and after %d further listings these are still unread: %s. Repeat the command when "+
			"the schema has stopped changing, search a copy of the database, or exclude tables that hold no ciphertext",
		maxListings, strings.Join(unread, ", "),
	)}
}

// listAgain adds the tables that have been read to read, and lists the tables. Those that are still the same stay read.
func (s *Search) listAgain(ctx context.Context, read map[string]*SearchedTable) error {
	for _, t := range s.Tables {
		if t.isRead {
			read[t.listed.quoted] = t
		}
	}
	wasHidden := s.Hidden
	if _, err := s.list(ctx); err != nil {
		return err
	}
	for i, t := range s.Tables {
		switch old := read[t.listed.quoted]; {
		case old == nil:
		case old.listed.storage == t.listed.storage && old.query() == t.query():
			s.Tables[i] = old
			s.noteRefusal(old)
		case old.listed.storage != t.listed.storage && !t.listed.isVerifiedByScan: // that may have preceded the read
			s.noteChanged(t.Name)
		}
	}
	isHidden := map[string]bool{}
	for _, h := range s.Hidden {
		isHidden[h.Name] = true
	}
	for _, h := range wasHidden {
		if !isHidden[h.Name] { // it may be gone, without having been read
			s.noteChanged(h.Name)
		}
	}
	return nil
}

func (s *Search) noteChanged(name string) {
	if !slices.Contains(s.Changed, name) {
		s.Changed = append(s.Changed, name)
	}
}

func (s *Search) noteRefusal(t *SearchedTable) {
	if t.refusal != nil && !slices.Contains(s.Hidden, *t.refusal) {
		s.Hidden = append(s.Hidden, *t.refusal)
	}
}

// Close closes the connections.
func (s *Search) Close() { s.db.close() }
