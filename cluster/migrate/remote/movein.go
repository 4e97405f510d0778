package remote

import (
	"context"
	"encoding/base64"
	"errors"
	"strings"
	"sync/atomic"

	"meridian/cluster/api/client"
	"meridian/cluster/migrate/rowfile"
	"meridian/cluster/protocol"
	"meridian/crypto"
)

// MoveIn transfers rows from an external [Source] to a Meridian region. The source decrypts a batch, and the region
// imports and checks the plaintexts as it does for [Native], so a run needs no permission to decrypt there. The
// plaintexts are in this process's memory in between. This package wipes its own buffers, but not the copies made by
// the runtime, HTTP, TLS and AWS's SDK.
type MoveIn struct {
	from     Source
	to       *Region
	importer *importer
	mapping  Mapping

	routes        boundedCache[sourceRouteKey, lookupResult[route]]
	sources       lookupCache[string] // source key -> target name from the mapping
	targets       targetKeys
	acceptedBytes atomic.Int64 // a size of plaintext that the destination's Encrypt has accepted
}

// sourceRouteKey holds the parts of a row that determine its route.
type sourceRouteKey struct {
	key SourceKey
	to  string
}

// NewMoveIn returns the method that moves rows from a source to a region. Its errors are those of [NewNative].
func NewMoveIn(ctx context.Context, from Source, to *Region, mapping Mapping) (*MoveIn, error) {
	kind, _, _ := strings.Cut(from.Realm(), ":")
	im, err := newImporter(ctx, kind, to)
	return &MoveIn{from: from, to: to, importer: im, mapping: mapping, targets: targetKeys{region: to}}, err
}

// These keep the calls to the destination few, although the source takes fewer rows in a call, or only one.
const (
	minBatchRows        = 100
	sourceCallsPerBatch = 3
)

// BatchSize returns the number of rows that are decrypted and encrypted together.
func (m *MoveIn) BatchSize() int {
	return m.from.Service().batchSize(max(sourceCallsPerBatch*m.from.RowsPerCall(), minBatchRows))
}

// Move transfers the rows and returns an outcome for each.
func (m *MoveIn) Move(ctx context.Context, rows []*rowfile.Row) ([]rowfile.Outcome, error) {
	routed, err := m.routeAll(ctx, rows)
	if err != nil {
		return nil, err
	}
	plaintexts, err := m.decryptRouted(ctx, rows, routed)
	defer plaintexts.Wipe()
	if err != nil {
		return nil, err
	}
	return m.importer.importRows(ctx, rows, routed, func(c *chunk, t nativeTransport) ([]byte, [][]byte, error) {
		dataKeys := make([]crypto.Secret, len(c.indexes))
		for at, i := range c.indexes {
			dataKeys[at] = plaintexts[i].Data
		}
		return m.importer.seal(t, crypto.CarriesDataKeys, dataKeys)
	})
}

// needsMove reports whether a row with this routing result is to be decrypted and encrypted again.
func needsMove(routed lookupResult[route]) bool { return routed.rowErr == nil && !routed.value.kept }

// decryptRouted has the source decrypt the rows that are to be moved, and returns one result for every row. It
// completes the routes with the keys that the source reveals, and stores the rows' errors in routed.
func (m *MoveIn) decryptRouted(
	ctx context.Context, rows []*rowfile.Row, routed []lookupResult[route],
) (Results, error) {
	var sent []*rowfile.Row
	var indexes []int
	for i, row := range rows {
		if needsMove(routed[i]) {
			sent = append(sent, row)
			indexes = append(indexes, i)
		}
	}
	decrypted, err := m.from.Decrypt(ctx, sent)
	results := make(Results, len(rows))
	for at, result := range decrypted {
		i := indexes[at]
		results[i] = result
		if err == nil {
			routed[i], err = m.routeDecrypted(ctx, rows[i], routed[i].value, result)
		}
	}
	return results, err
}

// routeDecrypted completes the route of a row that the source has processed, and checks the row's plaintext.
func (m *MoveIn) routeDecrypted(
	ctx context.Context, row *rowfile.Row, rt route, decrypted Result,
) (a lookupResult[route], err error) {
	a = lookupResult[route]{rt, decrypted.Err}
	if a.rowErr == nil && rt.foreign {
		a, err = m.routeFromKey(ctx, decrypted.Key, row.To)
	}
	if a.rowErr == nil && err == nil {
		a.rowErr, err = m.checkSize(ctx, row, a.value, len(decrypted.Data))
	}
	return a, err
}

// checkSize rejects a plaintext that the application could not encrypt again. The import accepts more than Encrypt
// does by default, so a dry run with as many zeros asks about a larger plaintext.
func (m *MoveIn) checkSize(ctx context.Context, row *rowfile.Row, rt route, size int) (*rowfile.RowError, error) {
	switch {
	case size == 0:
		return rowfile.RowErrorf(rowfile.CodeEmpty, "the plaintext is empty, and Meridian encrypts at least one byte"), nil
	case size <= max(protocol.DefaultMaxPlaintextBytes, int(m.acceptedBytes.Load())):
		return nil, nil
	case size > protocol.MaxPlaintextBytes:
		return ErrTooLarge(), nil
	}
	zeros := base64.StdEncoding.EncodeToString(make([]byte, size))
	err := m.to.dryRun(ctx, protocol.ActionEncrypt, encryptParams(row, rt.target, zeros))
	if apiErr, ok := errors.AsType[*client.Error](err); ok && apiErr.Details.Parameter == "Plaintext" {
		return ErrTooLarge(), nil
	}
	if err == nil {
		m.acceptedBytes.Store(int64(size))
	}
	return SplitRowError(err)
}

// ErrTooLarge returns the error of a row whose plaintext the destination does not accept.
func ErrTooLarge() *rowfile.RowError {
	return rowfile.RowErrorf(
		rowfile.CodeTooLarge,
		"the plaintext is larger than the destination's limits.plaintext (%d bytes by default, at most %d); encrypt it "+
			"under a data key instead",
		protocol.DefaultMaxPlaintextBytes, protocol.MaxPlaintextBytes,
	)
}
