package remote

import (
	"cmp"
	"context"
	"crypto/subtle"

	"meridian/cmd/meridian/internal/migrate"
	"meridian/cmd/meridian/internal/migrate/rowfile"
)

// Verify has the source decrypt the old ciphertexts and the destination the new ones, and compares the plaintexts.
func (m *MoveIn) Verify(
	ctx context.Context, pairs migrate.Pairs, choose func() bool, workers int,
) (*Verification, error) {
	v := &verifyCollector{sideOf: m.sideOf, decrypt: m.tryDecryptAll}
	fits := func(c *pairChunk, _, _ *rowfile.Row) bool {
		return len(c.before) < m.BatchSize() && c.bytes < migrate.MaxBatchBytes
	}
	return v.compareInChunks(ctx, pairs, choose, workers, fits, m.compareChunk)
}

// compareChunk returns an error for each pair of a chunk, or nil where the plaintexts are equal.
func (m *MoveIn) compareChunk(ctx context.Context, c pairChunk) ([]*rowfile.RowError, error) {
	before, err := m.decrypt(ctx, sideSource, c.before)
	defer before.Wipe()
	if err != nil {
		return nil, err
	}
	after, err := m.decrypt(ctx, sideDestination, c.after)
	defer after.Wipe()
	if err != nil {
		return nil, err
	}
	found := make([]*rowfile.RowError, len(before))
	for i := range found {
		found[i] = cmp.Or(before[i].Err, after[i].Err)
		if found[i] == nil && subtle.ConstantTimeCompare(before[i].Data, after[i].Data) != 1 {
			found[i] = errDiffers()
		}
	}
	return found, nil
}

// tryDecryptAll has one side decrypt rows, and returns an error or nil for each.
func (m *MoveIn) tryDecryptAll(ctx context.Context, s side, rows []*rowfile.Row) ([]*rowfile.RowError, error) {
	results, err := m.decrypt(ctx, s, rows)
	results.Wipe()
	if err != nil {
		return nil, err
	}
	found := make([]*rowfile.RowError, len(rows))
	for i, result := range results {
		found[i] = result.Err
	}
	return found, nil
}

// decrypt has one side decrypt rows of any content. The caller must wipe the results, also after an error.
func (m *MoveIn) decrypt(ctx context.Context, s side, rows []*rowfile.Row) (Results, error) {
	if s == sideSource {
		return m.from.Decrypt(ctx, rows)
	}
	results := make(Results, len(rows))
	var items []batchItem
	for i, row := range rows {
		if isBlob(row) {
			items = append(items, batchItem{data: row.Blob, context: row.Context, result: &results[i]})
		} else {
			results[i].Err = rowfile.RowErrorf(rowfile.CodeNoBlob, "the new value is not a Meridian ciphertext")
		}
	}
	return results, m.to.callBatches(ctx, items, decryptItems)
}
