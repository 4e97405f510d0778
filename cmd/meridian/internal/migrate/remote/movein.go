package remote

import (
	"context"
	"crypto/subtle"
	"fmt"

	"meridian/cluster/api/protocol"
	"meridian/cmd/meridian/internal/migrate/rowfile"
)

// MoveIn transfers rows from an external [Source] to a Meridian region. The source decrypts a batch and the region
// encrypts it. The region then decrypts the new blobs, and a row counts as moved only if its plaintext is the same.
// The plaintexts are therefore in this process's memory. This package wipes its own buffers, but not the copies made by
// the runtime, HTTP, TLS and AWS's SDK.
type MoveIn struct {
	from    Source
	to      *Region
	mapping Mapping

	routes  boundedCache[sourceRouteKey, lookupResult[route]]
	sources lookupCache[string] // source key -> target name from the mapping; empty if no rule matches
	targets targetKeys
}

// sourceRouteKey holds the parts of a row that determine its route.
type sourceRouteKey struct {
	key SourceKey
	to  string
}

// NewMoveIn returns the method that moves rows from a source to a region, which must have been identified. It returns
// [ErrNotMeridian] if the region is another service.
func NewMoveIn(from Source, to *Region, mapping Mapping) (*MoveIn, error) {
	if !to.isMeridian {
		return nil, fmt.Errorf("%s: %w", to.ID, ErrNotMeridian)
	}
	return &MoveIn{from: from, to: to, mapping: mapping, targets: targetKeys{region: to}}, nil
}

// minBatchRows keeps the calls to the destination few, even if the source needs one for each row.
const minBatchRows = 100

// BatchSize returns the number of rows that are decrypted and encrypted together.
func (m *MoveIn) BatchSize() int {
	return m.from.Service().batchSize(max(m.from.RowsPerCall(), minBatchRows))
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
	blobs := make(Results, len(rows))
	var items []batchItem
	for i, row := range rows {
		if needsMove(routed[i]) {
			items = append(items, batchItem{routed[i].value.target, plaintexts[i].Data, row.TargetContext(), &blobs[i]})
		}
	}
	if err := m.encryptAndCompare(ctx, items); err != nil {
		return nil, err
	}
	outcomes := make([]rowfile.Outcome, len(rows))
	for i := range outcomes {
		outcomes[i] = m.outcome(routed[i], blobs[i])
	}
	return outcomes, nil
}

// needsMove reports whether a row with this routing result is to be decrypted and encrypted again.
func needsMove(routed lookupResult[route]) bool { return routed.rowErr == nil && !routed.value.kept }

// outcome combines a row's route with the result of encrypting it.
func (m *MoveIn) outcome(routed lookupResult[route], blob Result) rowfile.Outcome {
	o := rowfile.Outcome{Status: rowfile.Failed, From: routed.value.source}
	switch {
	case routed.rowErr != nil:
		o.Err = routed.rowErr
	case routed.value.kept:
		o.Status = rowfile.Kept
	case blob.Err != nil:
		o.Err = blob.Err
	default:
		o.Err = m.to.checkBlobKey(blob.Data, routed.value.id)
		if o.Err == nil {
			o.Status = rowfile.Moved
			o.Blob = blob.Data
		}
	}
	return o
}

// decryptRouted has the source decrypt the rows that are to be moved, and returns one result for every row. It
// completes the routes with the keys that the source reveals, and stores the rows' errors in routed.
func (m *MoveIn) decryptRouted(ctx context.Context, rows []*rowfile.Row, routed []lookupResult[route]) (Results, error) {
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
		if err == nil && result.Err == nil && routed[i].value.foreign {
			routed[i], err = m.routeFromKey(ctx, result.Key, rows[i].To)
		}
		if routed[i].rowErr == nil {
			routed[i].rowErr = checkPlaintext(result)
		}
	}
	return results, err
}

// checkPlaintext returns the error of a row that was not decrypted, or whose plaintext no region accepts.
func checkPlaintext(r Result) *rowfile.RowError {
	switch {
	case r.Err != nil:
		return r.Err
	case len(r.Data) == 0:
		return rowfile.RowErrorf(rowfile.CodeEmpty, "the plaintext is empty, and Meridian encrypts at least one byte")
	case len(r.Data) > protocol.MaxPlaintextBytes:
		return ErrTooLarge()
	}
	return nil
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

// encryptAndCompare has the destination encrypt the items, and decrypt the new blobs again. An item gets an error
// unless its blob holds its plaintext.
func (m *MoveIn) encryptAndCompare(ctx context.Context, items []batchItem) error {
	if err := m.to.callBatches(ctx, items, encryptItems); err != nil {
		return err
	}
	plaintexts := make(Results, len(items))
	defer plaintexts.Wipe()
	checks := make([]batchItem, 0, len(items))
	for i, item := range items {
		if item.result.Err == nil {
			checks = append(checks, batchItem{data: item.result.Data, context: item.context, result: &plaintexts[i]})
		}
	}
	if err := m.to.callBatches(ctx, checks, decryptItems); err != nil {
		return err
	}
	for i, item := range items {
		switch rowErr := plaintexts[i].Err; {
		case item.result.Err != nil:
		case rowErr != nil:
			item.result.Err = rowfile.RowErrorf(rowErr.Code, "the new ciphertext could not be checked: %s", rowErr.Reason)
		case subtle.ConstantTimeCompare(item.data, plaintexts[i].Data) != 1:
			item.result.Err = errDiffers()
		}
	}
	return nil
}
