package table

import (
	"bytes"
	"context"
	"encoding/base64"
	"time"

	"meridian/cluster/migrate/undo"
)

// database is the access to one table. It knows nothing about runs. [keyColumns] describes the keys.
type database interface {
	// page reads rows in key order. It returns [errMiscount] if they are not all the rows of their range.
	page(ctx context.Context, r pageRequest) (page, error)
	// find returns the row for each key, or nil if there is none. The database's collation decides which keys are
	// equal.
	find(ctx context.Context, keys []string) ([]*record, error)
	// part returns one part of a row's ciphertext column: see partLength. It is empty if the row has no such part.
	part(ctx context.Context, key string, index int64) ([]byte, error)
	// swap replaces Before with After in one transaction, and waits for no row. The changes have distinct keys. If
	// guarded is true, a row must also still meet the condition and name the same target key. After an error it is
	// unknown whether the transaction committed, except that an [*alteredError] means that it did not.
	swap(ctx context.Context, changes []change, guarded bool) ([]swapStatus, error)
	// checkWritable checks that the server and the user's privileges allow swap, without writing anything.
	checkWritable(ctx context.Context) error
	// classify returns the class of an error.
	classify(err error) errorClass
	// mayHaveTriggers reports whether an update may run code of the application. It can turn false after a write.
	mayHaveTriggers() bool
	// dropConnections closes the idle connections, which may lead to a server that has been replaced.
	dropConnections()
	close()
}

// pageRequest asks for the rows after a key that meet the condition.
type pageRequest struct {
	after *string // nil for the beginning
	rows  int     // the most rows to return
	// window, if not 0, is the most rows to examine, whether or not they meet the condition.
	window int
	// onlyKeys makes all other columns NULL.
	onlyKeys bool
}

// page holds all rows of a range of keys that meet the condition.
type page struct {
	records []record
	last    *string // the last key of the range; nil if the range reaches the end of the table
	cut     bool    // maxPageBytes ended the page early
}

// swapStatus is the result of a change within its transaction.
type swapStatus int

const (
	swapPassed    swapStatus = iota // the row is locked or missing
	swapUnchanged                   // the row did not match, or is withheld
	swapApplied
)

// change is an update of one row.
type change struct {
	undo.Change
	to string // the target key that the row named when it was read
	// withheld means that the row is only locked and read back, because an earlier attempt has altered it.
	withheld bool
	outer    int64 // see [record]
}

// record is a row as read from the database.
type record struct {
	key     string
	size    int64  // of the blob column in bytes; -1 for NULL
	blob    []byte // the column's raw content; empty if larger than maxColumnBytes
	context textValue
	to      textValue
	source  textValue   // the source key
	entries []textValue // as in [Spec.Entries]
	meets   bool        // the row meets the condition
	// With [Spec.Extract], outer is the length of the whole column, and rest its length without the blob. They count
	// characters, or bytes if the column has no limit. In a page, they may count the bytes of JSONB's binary form.
	outer, rest int64
	isMalformed bool // see errMalformed
	keyIndex    int  // index of the key by which find found it
}

// textValue is the content of a text column.
type textValue struct {
	size  int64   // in bytes; -1 for NULL
	value *string // nil for NULL, or if larger than maxColumnBytes
}

func (v textValue) isNull() bool  { return v.size < 0 }
func (v textValue) isEmpty() bool { return v.size == 0 }

func (v textValue) equals(w textValue) bool { return v.size == w.size && v.text() == w.text() }

// isTooLong reports whether the query has left out the value because of its size.
func (v textValue) isTooLong() bool { return v.size > maxColumnBytes }

// text returns the value, or "" if there is none.
func (v textValue) text() string {
	if v.value == nil {
		return ""
	}
	return *v.value
}

// bytes returns the number of bytes read for the row.
func (r *record) bytes() int {
	n := len(r.key) + len(r.blob) + len(r.context.text()) + len(r.to.text()) + len(r.source.text())
	for _, e := range r.entries {
		n += len(e.text())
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
	classReadOnly                     // the server accepts no writes, as during a failover
	classConflict                     // deadlock, serialization failure or lock timeout
	classCanceled                     // the statement timed out or was canceled on the server
	classRow                          // caused by the values of a row
	classDenied                       // authentication or privileges; triggers may raise it too
	classUnknown                      // may concern one row, as a trigger's own codes do, or all rows
)

// isTransient reports whether a retry may succeed.
func (t errorClass) isTransient() bool {
	return t == classConnection || t == classReadOnly || t == classConflict || t == classCanceled
}

// columnKind is the type of a column, as far as it matters here.
type columnKind int

const (
	kindInteger  columnKind = iota
	kindUnsigned            // MySQL only
	kindText
	kindBytes
	kindOther // such as a UUID or a date; only for keys
)

// layout holds the results of inspecting a table.
type layout struct {
	name        string // quoted, with its schema
	schema      string // MySQL only: as the server spells it
	key         keyColumns
	blobKind    columnKind // kindText or kindBytes
	maxBlobLen  int64      // capacity of the blob column in characters or bytes; 0 if unlimited
	rows        int64      // estimated row count; -1 if unknown
	partitioned bool
	versioned   bool // the database keeps the old versions of the rows
	// maxWriteBytes, if not 0, replaces maxPartBytes for writes.
	maxWriteBytes int64
	// flushDelay is how long after a commit the server may still lose it in a crash.
	flushDelay time.Duration
	children   []string // the tables that inherit from this one, directly or not
	// needsExtract is true if the ciphertext column is JSON or an array, and there is no [Spec.Extract].
	needsExtract bool
	// overwrites, if not nil, says which other columns a write would change, and which privilege prevents that.
	overwrites error
}

// columnValue returns the old or new blob of a change as the column stores it.
func (l *layout) columnValue(c undo.Change, blob []byte) string {
	if l.blobKind == kindText && !c.Text {
		return encode(blob)
	}
	return string(blob)
}

// holds reports whether a record's column equals columnValue. It allocates nothing for a blob of the usual size.
func (l *layout) holds(r *record, c undo.Change, blob []byte) bool {
	if l.blobKind == kindText && !c.Text {
		blob = base64.StdEncoding.AppendEncode(make([]byte, 0, 512), blob)
	}
	return bytes.Equal(r.blob, blob)
}

// encode returns a blob in standard Base64, as a text column stores it.
func encode(blob []byte) string { return base64.StdEncoding.EncodeToString(blob) }
