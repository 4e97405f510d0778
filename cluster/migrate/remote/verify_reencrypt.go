package remote

import (
	"bytes"
	"cmp"
	"context"
	"slices"

	"meridian/cluster/api/client"
	"meridian/cluster/migrate"
	"meridian/cluster/migrate/rowfile"
)

// Verify decrypts the old and the new blobs with BatchDecrypt, and compares the plaintexts in this process.
func (m *ReEncrypt) Verify(
	ctx context.Context, pairs migrate.Pairs, choose func() bool, workers int,
) (*Verification, error) {
	v := &verifyCollector{sideOf: m.sideOf, decrypt: m.decrypt}
	return v.compareInChunks(ctx, pairs, choose, workers, (*pairChunk).fits, m.compareChunk)
}

// sideOf assigns a current row to the destination, and the region's other rows to the source.
func (m *ReEncrypt) sideOf(ctx context.Context, row *rowfile.Row) (side, *rowfile.RowError, error) {
	rt, rowErr, err := m.router.Load().route(ctx, row)
	switch {
	case rowErr != nil && rowErr.Code == rowfile.CodeRegion:
		return sideNeither, nil, err
	case rt.kept:
		return sideDestination, nil, err
	}
	return sideSource, nil, err
}

func (m *ReEncrypt) compareChunk(ctx context.Context, c pairChunk) ([]*rowfile.RowError, error) {
	results, err := m.plaintexts(ctx, slices.Concat(c.before, c.after))
	defer results.Wipe()
	if err != nil {
		return nil, err
	}
	found := make([]*rowfile.RowError, len(c.before))
	for i := range found {
		before, after := results[i], results[len(found)+i]
		found[i] = cmp.Or(before.Err, after.Err)
		if found[i] == nil && !bytes.Equal(before.Data, after.Data) {
			found[i] = errDiffers()
		}
	}
	return found, nil
}

func (m *ReEncrypt) decrypt(ctx context.Context, _ side, rows []*rowfile.Row) (found []*rowfile.RowError, err error) {
	results, err := m.plaintexts(ctx, rows)
	results.Wipe()
	for _, result := range results {
		found = append(found, result.Err)
	}
	return found, err
}

// plaintexts returns a result for each row. The caller must wipe them, also after an error.
func (m *ReEncrypt) plaintexts(ctx context.Context, rows []*rowfile.Row) (Results, error) {
	results := make(Results, len(rows))
	var items []batchItem
	for i, row := range rows {
		if isBlob(row) {
			items = append(items, batchItem{index: i, row: row})
		} else {
			results[i].Err = rowfile.RowErrorf(rowfile.CodeNoBlob, "the value is not a Meridian ciphertext")
		}
	}
	err := m.region.callBatches(ctx, items, sendDecrypt)
	for _, item := range items {
		results[item.index] = Result{Data: item.result, Err: item.rowErr}
	}
	return results, err
}

// sendDecrypt is the sendFunc of BatchDecrypt.
func sendDecrypt(ctx context.Context, c *client.Client, items []*batchItem) (string, error) {
	var request client.BatchDecryptRequest
	for _, item := range items {
		request.Items = append(request.Items,
			client.DecryptRequest{
				CiphertextBlob:    item.row.Blob,
				EncryptionContext: rowfile.ContextMap(item.row.Context),
			})
	}
	resp, err := c.BatchDecrypt(ctx, request)
	if err != nil {
		return "", err
	}
	storeResults(items, resp, func(r *client.DecryptResponse) []byte { return r.Plaintext })
	return resp.RequestID, nil
}
