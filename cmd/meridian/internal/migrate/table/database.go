package table

import (
	"context"

	"meridian/cmd/meridian/internal/migrate/undo"
)

// database is the SQL access to one table. It knows nothing about runs. Keys are strings that the database can parse
// again: integers in decimal, UUIDs, text as is, and bytes in hex.
type database interface {
	// page returns up to the given number of rows, in key order, starting after a key or at the beginning if after is
	// nil. cut is true if maxPageBytes ended the page early.
	page(ctx context.Context, after *string, rows int) (page []record, cut bool, err error)
	// find returns the row for each key, or nil if there is none. The database's collation decides which keys are
	// equal.
	find(ctx context.Context, keys []string) ([]*record, error)
	// swap replaces Before with After in one transaction, and reports which changes were applied. The changes have
	// distinct keys. If guarded is true, a row must also still meet the condition and name the same target key. After
	// an error it is unknown whether the transaction committed, except that [errAltered] means that it did not.
	swap(ctx context.Context, changes []change, guarded bool) ([]bool, error)
	// checkWritable checks that the server and the user's privileges allow swap, without writing anything.
	checkWritable(ctx context.Context) error
	// classify returns the class of an error.
	classify(err error) errorClass
	close() error
}

// change is an update of one row.
type change struct {
	undo.Change
	to string // the target key that the row named when it was read
}

// record is a row as read from the database.
type record struct {
	key      string
	size     int64  // of the blob column in bytes; -1 for NULL
	blob     []byte // the column's raw content; empty if larger than maxColumnBytes
	context  textValue
	to       textValue
	meets    bool // the row meets the condition
	keyIndex int  // index of the key by which find found it
}

// textValue is the content of a text column.
type textValue struct {
	size  int64   // in bytes; -1 for NULL
	value *string // nil for NULL, or if larger than maxColumnBytes
}

// bytes returns the number of bytes read for the row.
func (r *record) bytes() int {
	n := len(r.key) + len(r.blob)
	for _, t := range []textValue{r.context, r.to} {
		if t.value != nil {
			n += len(*t.value)
		}
	}
	return n
}

// maxPageBytes limits the size of a page. A larger row forms a page by itself.
const maxPageBytes = 4 << 20

// maxColumnBytes limits how much of a column is read. It is more than any blob or context needs.
const maxColumnBytes = 64 << 10

// errorClass classifies a database error, to decide whether to retry, fail a row, or stop the run.
type errorClass int

const (
	classFatal      errorClass = iota // stops the run
	classConnection                   // the connection or the server is temporarily unavailable
	classConflict                     // deadlock, serialization failure or lock timeout
	classCanceled                     // the statement timed out or was canceled on the server
	classRow                          // caused by the values of a row
	classDenied                       // authentication or privileges; triggers may raise it too
	classUnknown                      // may concern one row, as a trigger's own codes do, or all rows
)

// isTransient reports whether a retry may succeed.
func (t errorClass) isTransient() bool {
	return t == classConnection || t == classConflict || t == classCanceled
}

// columnKind is the type of a column, as far as it matters here.
type columnKind int

const (
	kindInteger  columnKind = iota
	kindUnsigned            // MySQL only
	kindUUID
	kindText
	kindBytes
)

// layout holds the results of inspecting a table.
type layout struct {
	name       string // quoted, with its schema
	keyKind    columnKind
	order      string     // describes the key order: the type, and the collation for text
	blobKind   columnKind // kindText for encoded blobs, kindBytes for raw blobs
	maxBlobLen int64      // capacity of the blob column in characters or bytes; 0 if unlimited
	rows       int64      // estimated row count; -1 if unknown
}
