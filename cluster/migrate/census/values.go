package census

import (
	"bytes"
	"context"
	"fmt"

	"meridian/cluster/migrate/embedded"
	"meridian/cluster/migrate/rowfile"
	"meridian/cluster/migrate/table"
)

// AddValue counts the blobs in a value of a column that mostly holds other data, and returns their number. Unlike with
// [Census.Add], a value without a match is no row and is not unknown, unless it is an archive or a dump.
//
// The value must be valid only during the call. AddValue calls rowName only if a listing needs the name. It allocates
// nothing for an uncompressed value without a match, so the caller should reuse one function for all rows.
func (c *Census) AddValue(
	ctx context.Context, column string, value []byte, rowName func() table.RowName,
) (blobs int64, err error) {
	if len(value) < embedded.MinHeaderBytes {
		return 0, nil
	}
	c.begin(column, rowName)
	c.Rows++
	before := c.blobs
	isArchive := embedded.IsContainer(value)
	isCompressed := rowfile.IsCompressed(value)
	if isCompressed {
		err = c.values.Search(ctx, rowfile.DecompressBounded(bytes.NewReader(value)))
	}
	switch {
	case isCompressed && err == nil:
		isArchive = c.values.WasContainer()
		if c.blobs == before { // a header or a skippable frame is not part of the content
			c.values.Reset()
			c.values.Scan(value)
		}
	case err == nil, isPacked(err): // the rest may be stored without compression, or the first bytes matched by chance
		c.values.Reset()
		c.values.Scan(value)
	default:
		return 0, err
	}
	switch {
	case isArchive:
		c.countArchiveValue(err)
	case c.blobs == before:
		c.Rows--
	}
	return c.blobs - before, nil
}

// countArchiveValue counts a value that may hide blobs. The cause, if any, says why its search ended early.
func (c *Census) countArchiveValue(cause error) {
	name := c.fullName()
	c.countUnknown(&rowfile.Row{ID: name.Whole})
	if cause != nil {
		name.Whole = fmt.Sprintf("%s (%v)", name.Whole, cause)
		name.Short = fmt.Sprintf("%s (%v)", name.Short, cause)
	}
	c.Kinds.Archives.addRow(name, c.limit(maxNamedArchives))
}
