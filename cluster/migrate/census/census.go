package census

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"maps"
	"slices"
	"strings"

	"meridian/cluster/migrate/embedded"
	"meridian/cluster/migrate/rowfile"
	"meridian/cluster/migrate/table"
	"meridian/cluster/migrate/undo"
	"meridian/crypto"
)

// Count is the number of blobs whose header names one version of a key.
type Count struct {
	Column  string `json:"column,omitempty"` // the column that has the blobs, in a census of a whole database
	Region  string `json:"region"`           // the region that made the blobs; for a replicated key, several with commas
	Key     string `json:"key"`
	Version string `json:"version"`
	Blobs   int64  `json:"blobs"`
	// Rows counts the rows or files with these blobs, and names the first.
	Rows Listing `json:"rows"`
	// UndoFiles names those of them that are the undo files of migrations.
	UndoFiles []string `json:"undo_files,omitempty"`

	header  crypto.Header    // of the first blob
	regions map[string]int64 // the blobs of each region
	lastRow int64            // the value of Census.Rows at the last blob
}

// Headers returns a header for each region that has made some of the blobs, with their number.
func (n Count) Headers() iter.Seq2[crypto.Header, int64] {
	return func(yield func(crypto.Header, int64) bool) {
		for region, blobs := range n.regions {
			n.header.Region = region
			if !yield(n.header, blobs) {
				return
			}
		}
	}
}

// RegionCount is the number of blobs that one region made.
type RegionCount struct {
	Region string `json:"region"`
	Blobs  int64  `json:"blobs"`
}

// Census counts blobs by the key version in their headers, also inside other formats. It calls no region and decrypts
// nothing, so it trusts the headers.
type Census struct {
	Rows    int64   `json:"rows"`
	Unknown int64   `json:"not_blobs"` // rows that may need any key, because their value shows no blob or is unreadable
	Counts  []Count `json:"counts"`    // sorted by column, region, key and version
	// Regions has the totals, sorted by region.
	Regions []RegionCount `json:"regions,omitempty"`
	// Unreadable is the part of Unknown that could not be parsed. FirstError says why the first such row is unreadable.
	Unreadable int64  `json:"unreadable,omitempty"`
	FirstError string `json:"fault,omitempty"`
	// Envelopes counts the rows whose blobs are inside a larger value. A migration cannot move those.
	Envelopes int64 `json:"envelopes,omitempty"`
	// FirstUnknown names the first of the unknown rows, by id if they have one.
	FirstUnknown []string `json:"first_unknown,omitempty"`
	// Kinds divides the unknown rows by the reason.
	Kinds UnknownRows `json:"unknown,omitzero"`

	// ListsAll lifts the limits on the number of names, so memory grows with the rows.
	ListsAll bool `json:"-"`
	// SearchesWholeRows also counts each key version that appears only outside a row's ciphertext field.
	SearchesWholeRows bool `json:"-"`
	// Prefix precedes the names of the rows that Add counts next.
	Prefix string `json:"-"`

	row     *rowfile.Row         // the row that is being counted
	column  string               // the column of the value that AddValue is counting
	rowName func() table.RowName // names the row of that value; nil in Add
	blobs   int64
	counts  map[keyVersion]*Count
	stream  bufio.Reader
	values  *embedded.Scanner
	// lines searches the lines without a value. It ends only with a file, because a malformed row can span several lines.
	lines *embedded.Scanner
}

// keyVersion identifies a version of a key in all regions that hold it. Each column has its own counts.
type keyVersion struct {
	column  string
	key     crypto.KeyID
	version crypto.VersionID
}

// Add counts the rows of a file, except those marked Skip. If every row lacks the ciphertext field, they all count as
// unreadable. After an error the census is incomplete.
func (c *Census) Add(ctx context.Context, rows rowfile.Format) error {
	c.begin("", nil)
	if format, ok := rows.(rowfile.HeaderFormat); ok { // sorting a file can put rows above its header
		c.row = &rowfile.Row{ID: "above the header"}
		c.lines.Scan(format.Header())
	}
	defer c.lines.End()
	wholeRows := embedded.NewScanner(c.countOncePerRow)
	before := c.Rows
	absent := int64(0)
	reason := ""
	for {
		row, err := rows.Next()
		if err == io.EOF {
			break
		}
		if long, ok := err.(*rowfile.LongLineError); ok {
			row = long.Row()
		} else if err != nil {
			return err
		}
		unknown := c.Unknown
		if err := c.countRow(ctx, row); err != nil {
			return err
		}
		if c.SearchesWholeRows {
			c.row = row
			wholeRows.ScanValue(row.Text())
			if err := wholeRows.Err(); err != nil && c.Unknown == unknown {
				c.countPacked(row, err)
			}
		}
		if row.Absent {
			absent++
			reason = row.Err.Reason
		}
	}
	if absent > 0 && absent == c.Rows-before { // a file without any ciphertext must use another field name
		c.Unreadable += absent
		c.FirstError = cmp.Or(c.FirstError, "every row of a file: "+reason+"; name the field with --col-ciphertext")
	}
	return nil
}

// begin prepares the census for the rows of a file, or for one value of a column.
func (c *Census) begin(column string, rowName func() table.RowName) {
	c.column = column
	c.rowName = rowName
	if c.counts == nil {
		c.counts = map[keyVersion]*Count{}
		c.values = embedded.NewScanner(c.countBlob)
		c.lines = embedded.NewScanner(c.countBlob)
	}
}

// countRow counts a row and the blobs in its value.
func (c *Census) countRow(ctx context.Context, row *rowfile.Row) error {
	if row.Skip { // the row has no value at all
		return nil
	}
	c.Rows++
	c.row = row
	c.values.Reset()
	blob, err := crypto.ParseBlob(row.Blob)
	startsWithBlob := err == nil
	if startsWithBlob && blob.PlaintextBytes() < crypto.BlobBytes("", 0) { // no second blob fits
		c.countBlob(blob.Header)
		return nil
	}
	before := c.blobs
	err = cmp.Or(c.search(ctx, row, startsWithBlob), c.values.Err())
	found := c.blobs - before
	switch rowErr, isRowErr := err.(*rowfile.RowError); {
	case isRowErr:
		c.countUnreadable(row, rowErr)
		c.Kinds.Unreadable.add(c.name(), c.limit(maxNamedArchives))
	case err != nil && !isPacked(err):
		return err
	case err != nil:
		c.countPacked(row, err)
	case startsWithBlob && found == 0: // only the search requires that the ids are UUIDs
		c.countBlob(blob.Header)
	case startsWithBlob && found == 1:
	case found > 0 && !c.values.WasText() && !c.values.WasEnvelope(): // a compressed or encrypted part may have more
		c.countUnknown(row)
		c.Kinds.Archives.add(cmp.Or(gitDirectory(c.name()), c.name()), c.limit(maxNamedArchives))
	case found > 0 && !c.values.WasContainer():
		c.Envelopes++
	default:
		c.countWithoutBlob(row)
	}
	return nil
}

// search counts the blobs in a row's value.
func (c *Census) search(ctx context.Context, row *rowfile.Row, startsWithBlob bool) error {
	source, isStreamed := row.Source.(rowfile.ValueOpener)
	isDecoded := startsWithBlob && row.HasOneEncodedValue() && !bytes.Equal(row.Blob, row.Value())
	if !isStreamed && !isDecoded && row.Text() == nil {
		source = smallValue(row.Value())
	}
	switch {
	case source != nil:
		err := searchValue(ctx, source, c.searchStream)
		if isPacked(err) && row.Line == 0 { // the rest may be stored without compression; a line cannot be read twice
			return cmp.Or(searchValue(ctx, source, c.searchRaw), err)
		}
		return err
	case isDecoded: // it was decoded at the right alignment, which saves the others
		c.values.ScanValue(row.Blob)
	default:
		c.values.ScanValue(row.Value())
	}
	return nil
}

// smallValue is a table's value that was read with its row. Like a large one, it may be binary or compressed.
type smallValue []byte

func (v smallValue) OpenValue() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(v)), nil }

func searchValue(ctx context.Context, source rowfile.ValueOpener, search func(context.Context, io.Reader) error) error {
	value, err := source.OpenValue()
	if err != nil {
		return err
	}
	return cmp.Or(search(ctx, value), value.Close())
}

// searchStream searches a value, or its content if it is compressed.
func (c *Census) searchStream(ctx context.Context, value io.Reader) error {
	c.stream.Reset(value)
	start, err := c.stream.Peek(4)
	switch {
	case err != nil && err != io.EOF:
		return err
	case rowfile.IsCompressed(start):
		return c.values.Search(ctx, rowfile.DecompressBounded(&c.stream))
	}
	return c.values.Search(ctx, &c.stream)
}

// magicSkipBytes is the part of a compressed value's magic number that its second search skips. Otherwise the scanner
// would decompress the value again.
const magicSkipBytes = 1

// searchRaw searches a compressed value as it is.
func (c *Census) searchRaw(ctx context.Context, value io.Reader) error {
	if _, err := io.CopyN(io.Discard, value, magicSkipBytes); err != nil {
		return err
	}
	return c.values.Search(ctx, value)
}

// isPacked reports whether an error means that a compressed value could not be searched to its end.
func isPacked(err error) bool {
	return errors.Is(err, rowfile.ErrInputCorrupt) || errors.Is(err, rowfile.ErrExpansion) ||
		errors.Is(err, rowfile.ErrNoText)
}

// countPacked counts a row whose compressed data could not be searched to its end.
func (c *Census) countPacked(row *rowfile.Row, err error) {
	c.countUnreadable(row, rowfile.RowErrorf(rowfile.CodeNoBlob, "%v", err))
	c.Kinds.Archives.add(fmt.Sprintf("%s (%v)", c.name(), err), c.limit(maxNamedArchives))
}

// countWithoutBlob counts a row whose value may hide a blob. If the row has no value, the blobs elsewhere in its line
// count, so that neither a syntax error nor a wrong field name hides them.
func (c *Census) countWithoutBlob(row *rowfile.Row) {
	if row.Value() == nil {
		c.lines.Scan(row.Text())
	}
	_, isStreamed := row.Source.(rowfile.ValueOpener)
	isWhole := isStreamed && row.Line == 0 // a file or a table's value, and not a line that was too long to parse
	isText := isWhole && c.values.WasText() && !c.values.WasContainer()
	isInvalid := row.Err != nil && row.Blob == nil && !row.Empty
	if isInvalid && !isText {
		c.countUnreadable(row, row.Err)
	} else {
		c.countUnknown(row)
	}
	switch repository := gitDirectory(c.name()); {
	case isWhole && repository != "":
		c.Kinds.Archives.add(repository, c.limit(maxNamedArchives))
	case c.values.WasContainer():
		c.Kinds.Archives.add(c.name(), c.limit(maxNamedArchives))
	case isText:
		c.Kinds.Text.add(c.name(), c.limit(maxNamedRows))
	case isInvalid && !isWhole:
		c.Kinds.Unreadable.add(c.name(), c.limit(maxNamedRows))
	default:
		c.Kinds.Other.add(c.name(), c.limit(maxNamedRows))
	}
}

func (c *Census) countUnknown(row *rowfile.Row) {
	c.Unknown++
	if c.Unknown <= maxNamedRows {
		c.FirstUnknown = append(c.FirstUnknown, cmp.Or(row.ID, fmt.Sprint("row ", row.Number)))
	}
}

func (c *Census) countUnreadable(row *rowfile.Row, cause *rowfile.RowError) {
	c.countUnknown(row)
	c.Unreadable++
	if c.Unreadable == 1 {
		c.FirstError = fmt.Sprintf("row %d: %s", row.Number, cause.Reason)
	}
}

// countOncePerRow counts a blob unless the current row is already known to need its version.
func (c *Census) countOncePerRow(h crypto.Header) {
	if n := c.counts[keyVersion{c.column, h.KeyID, h.VersionID}]; n == nil || n.lastRow != c.Rows {
		c.countBlob(h)
	}
}

func (c *Census) countBlob(h crypto.Header) {
	id := keyVersion{c.column, h.KeyID, h.VersionID}
	n := c.counts[id]
	if n == nil {
		n = &Count{
			Column: id.column, Key: id.key.String(), Version: id.version.String(),
			header: h, regions: map[string]int64{}, lastRow: -1,
		}
		c.counts[id] = n
	}
	n.regions[h.Region]++
	n.Blobs++
	c.blobs++
	if n.lastRow == c.Rows {
		return
	}
	n.lastRow = c.Rows
	if n.Rows.Omitted == 0 {
		n.Rows.addRow(c.fullName(), c.limit(maxNamedRows))
	} else { // the list is full, and a name would cost an allocation for each row
		n.Rows.Count++
		n.Rows.Omitted++
	}
	if undo.IsLog(c.values.Start()) {
		n.UndoFiles = append(n.UndoFiles, c.name())
	}
}

// Finish fills Counts and Regions. It sorts all counts, so call it once, after the last row or value.
func (c *Census) Finish() {
	c.Counts = make([]Count, 0, len(c.counts))
	totals := map[string]int64{}
	for _, n := range c.counts {
		n.Region = strings.Join(slices.Sorted(maps.Keys(n.regions)), ",")
		c.Counts = append(c.Counts, *n)
		for region, blobs := range n.regions {
			totals[region] += blobs
		}
	}
	slices.SortFunc(c.Counts, func(a, b Count) int {
		return cmp.Or(
			cmp.Compare(a.Column, b.Column), cmp.Compare(a.Region, b.Region), cmp.Compare(a.Key, b.Key),
			cmp.Compare(a.Version, b.Version),
		)
	})
	c.Regions = nil
	for _, region := range slices.Sorted(maps.Keys(totals)) {
		c.Regions = append(c.Regions, RegionCount{Region: region, Blobs: totals[region]})
	}
}
