package remote

import (
	"context"

	"meridian/cluster/migrate"
	"meridian/cluster/migrate/rowfile"
	"meridian/crypto"
)

// Verify has the source decrypt the old ciphertexts, and compares the tags of the plaintexts with the tags that the
// destination computes by decrypting the new ones.
func (m *MoveIn) Verify(
	ctx context.Context, pairs migrate.Pairs, choose func() bool, workers int,
) (*Verification, error) {
	v := &verifyCollector{sideOf: m.sideOf, decrypt: m.decrypt}
	fits := func(c *pairChunk, before, after *rowfile.Row) bool {
		return len(c.before) < m.BatchSize() && c.fits(before, after)
	}
	return v.compareInChunks(ctx, pairs, choose, workers, fits, m.compareChunk)
}

// compareChunk returns an error for each pair of a chunk, or nil where the plaintexts are equal.
func (m *MoveIn) compareChunk(ctx context.Context, c pairChunk) ([]*rowfile.RowError, error) {
	plaintexts, err := m.from.Decrypt(ctx, c.before)
	defer plaintexts.Wipe()
	if err != nil {
		return nil, err
	}
	found := make([]*rowfile.RowError, len(plaintexts))
	var sent []int
	var rows []*rowfile.Row
	var dataKeys []crypto.Secret
	for i, plaintext := range plaintexts {
		switch {
		case plaintext.Err != nil:
			found[i] = plaintext.Err
		case !isBlob(c.after[i]):
			found[i] = rowfile.RowErrorf(rowfile.CodeNoBlob, "the new value is not a Meridian ciphertext")
		default:
			sent = append(sent, i)
			rows = append(rows, c.after[i])
			dataKeys = append(dataKeys, plaintext.Data)
		}
	}
	compared, err := m.compareTags(ctx, rows, dataKeys)
	for at, rowErr := range compared {
		found[sent[at]] = rowErr
	}
	return found, err
}

// compareTags has the destination decrypt blobs, and returns an error or nil for each. Unless dataKeys is nil, a blob
// must also hold the data key at its index.
func (m *MoveIn) compareTags(
	ctx context.Context, rows []*rowfile.Row, dataKeys []crypto.Secret,
) (found []*rowfile.RowError, err error) {
	if len(rows) == 0 {
		return nil, nil
	}
	err = m.importer.withTransportKey(ctx, func(t nativeTransport) error {
		message, want, err := m.importer.seal(t, crypto.CarriesTagKey, dataKeys)
		if err != nil {
			return err
		}
		got, rejected, err := m.importer.tags(ctx, t, message, rows)
		if err != nil {
			return err
		}
		found = rejected
		for i := range want {
			if found[i] == nil && string(got[i]) != string(want[i]) {
				found[i] = errDiffers()
			}
		}
		return nil
	})
	return found, err
}

// decrypt has one side decrypt rows that [MoveIn.sideOf] has assigned to it, and returns an error or nil for each.
func (m *MoveIn) decrypt(ctx context.Context, s side, rows []*rowfile.Row) ([]*rowfile.RowError, error) {
	if s == sideDestination {
		return m.compareTags(ctx, rows, nil)
	}
	results, err := m.from.Decrypt(ctx, rows)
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
