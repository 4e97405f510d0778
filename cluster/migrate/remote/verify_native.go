package remote

import (
	"context"

	"meridian/cluster/migrate"
	"meridian/cluster/migrate/rowfile"
	wire "meridian/cluster/protocol/rows"
	"meridian/crypto"
)

// Verify has both regions compute tags of the data keys under a key that only they know, and compares the tags. No data
// key leaves either region.
func (n *Native) Verify(
	ctx context.Context, pairs migrate.Pairs, choose func() bool, workers int,
) (*Verification, error) {
	v := &verifyCollector{sideOf: n.sideOf, decrypt: n.decrypt}
	return v.compareInChunks(ctx, pairs, choose, workers, (*pairChunk).fits, n.compareChunk)
}

// isBlob reports whether a row holds a well-formed Meridian blob. Anything else might be too long for a request.
func isBlob(row *rowfile.Row) bool {
	_, err := crypto.ParseBlob(row.Blob)
	return err == nil
}

// pairChunk holds the pairs that are verified with one call to each region.
type pairChunk struct {
	before, after []*rowfile.Row
	bytes         int // upper estimate for the larger request
}

func (c *pairChunk) fits(before, after *rowfile.Row) bool {
	return len(c.before) == 0 || len(c.before) < wire.MaxRows && c.bytes+max(
		rowBytes(before), rowBytes(after),
	) <= maxChunkBytes
}

func (c *pairChunk) add(before, after *rowfile.Row) {
	c.before = append(c.before, before)
	c.after = append(c.after, after)
	c.bytes += max(rowBytes(before), rowBytes(after))
}

// compareChunk returns an error for each pair of a chunk, or nil where the tags of its data keys match.
func (n *Native) compareChunk(ctx context.Context, c pairChunk) ([]*rowfile.RowError, error) {
	found := make([]*rowfile.RowError, len(c.before))
	var blobs pairChunk
	var sent []int
	for i, before := range c.before {
		if isBlob(before) && isBlob(c.after[i]) {
			blobs.add(before, c.after[i])
			sent = append(sent, i)
		} else {
			found[i] = rowfile.RowErrorf(rowfile.CodeNoBlob, "the old or the new value is not a Meridian ciphertext")
		}
	}
	if len(sent) == 0 {
		return found, nil
	}
	return found, n.importer.withTransportKey(ctx, func(t nativeTransport) error {
		compared, err := n.compareTags(ctx, t, blobs)
		for at, rowErr := range compared {
			found[sent[at]] = rowErr
		}
		return err
	})
}

// compareTags returns an error for each pair of a chunk, or nil where the tags match.
func (n *Native) compareTags(ctx context.Context, transport nativeTransport, c pairChunk) ([]*rowfile.RowError, error) {
	message, tags, found, err := n.sourceTags(ctx, transport, c.before)
	if err != nil {
		return nil, err
	}
	var sent []int
	var rows []*rowfile.Row
	for i, tag := range tags {
		if tag != nil {
			sent = append(sent, i)
			rows = append(rows, c.after[i])
		}
	}
	if len(sent) == 0 {
		return found, nil
	}
	newTags, rejected, err := n.importer.tags(ctx, transport, message, rows)
	if err != nil {
		return nil, err
	}
	for at, i := range sent {
		found[i] = rejected[at]
		if rejected[at] == nil && string(newTags[at]) != string(tags[i]) {
			found[i] = errDiffers()
		}
	}
	return found, nil
}

// sourceTags has the source compute a tag or an error for each row. message carries the tag key to the destination.
func (n *Native) sourceTags(
	ctx context.Context, transport nativeTransport, rows []*rowfile.Row,
) (message []byte, tags [][]byte, rejected []*rowfile.RowError, err error) {
	results := make([]*rowfile.Outcome, len(rows))
	for i := range results {
		results[i] = &rowfile.Outcome{}
	}
	message, tags, err = n.export(ctx, transport, rows, results, carriesTags)
	for _, result := range results {
		rejected = append(rejected, result.Err)
	}
	return message, tags, rejected, err
}

// decrypt has one of the two regions decrypt rows, by asking for their tags. It returns an error or nil for each row.
func (n *Native) decrypt(
	ctx context.Context, s side, rows []*rowfile.Row,
) (rejected []*rowfile.RowError, err error) {
	err = n.importer.withTransportKey(ctx, func(t nativeTransport) error {
		if s == sideSource {
			_, _, rejected, err = n.sourceTags(ctx, t, rows)
			return err
		}
		message, _, _, err := n.sourceTags(ctx, t, nil)
		if err != nil {
			return err
		}
		_, rejected, err = n.importer.tags(ctx, t, message, rows)
		return err
	})
	if err != nil {
		return nil, err
	}
	return rejected, nil
}
