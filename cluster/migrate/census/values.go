package census

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"

	"meridian/cluster/migrate/embedded"
	"meridian/cluster/migrate/rowfile"
	"meridian/cluster/migrate/table"
)

// AddValue counts the blobs in a value of a column that mostly holds other data, and returns their number. Unlike with
// [Census.Add], a value without a match is no row and is not unknown, unless it is an archive or a dump, or has
// compressed data that cannot be searched to its end.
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
	var cause error
	if rowfile.IsCompressed(value) {
		cause = cmp.Or(c.values.Search(ctx, rowfile.DecompressBounded(bytes.NewReader(value))), c.values.Err())
		switch {
		case cause == nil:
			isArchive = c.values.WasContainer()
		case !isPacked(cause):
			return 0, cause
		case errors.Is(cause, rowfile.ErrExpansion), c.values.Err() != nil:
			isArchive = true
		}
		// The rest may be stored without compression, or the first bytes matched by chance. Nor is a header or a skippable
		// frame part of the content.
		if cause != nil || c.blobs == before {
			c.values.ScanValue(value[magicSkipBytes:])
		}
	} else {
		c.values.ScanValue(value)
	}
	switch {
	case isArchive, c.values.Err() != nil:
		c.countArchiveValue(cmp.Or(cause, c.values.Err()))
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
