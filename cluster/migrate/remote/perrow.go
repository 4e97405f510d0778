package remote

import (
	"context"

	"meridian/cluster/migrate/rowfile"
	"meridian/crypto"
)

// The standard and plaintext methods transfer rows one at a time: the source exports the data key in a form that the
// destination accepts, and the destination wraps it under the target key.

// exportedKey is the source region's response for one blob.
type exportedKey struct {
	exported     string        // standard method: Base64, encrypted under the destination's transport key
	plaintext    crypto.Secret // plaintext method: the decrypted data key
	key, version string        // of the old blob according to the source; another service may omit them
}

// wrappedKey is the destination region's response for one data key.
type wrappedKey struct {
	blob         []byte
	key, version string // of the new blob according to the destination; another service may omit them
}

// rowTransferer is a transfer method that makes one call to each region per row. Both methods return a RowError if only
// this row failed, and an error if the run must stop.
type rowTransferer interface {
	exportKey(ctx context.Context, row *rowfile.Row) (exportedKey, *rowfile.RowError, error)
	wrapKey(ctx context.Context, row *rowfile.Row, target string, o exportedKey) (wrappedKey, *rowfile.RowError, error)
}

// moveEach transfers the rows one after another and returns an outcome for each.
func moveEach(ctx context.Context, rows []*rowfile.Row, router *router, m rowTransferer) ([]rowfile.Outcome, error) {
	outcomes := make([]rowfile.Outcome, len(rows))
	for i, row := range rows {
		o, rowErr, err := moveOne(ctx, row, router, m)
		if err != nil {
			return nil, err
		}
		if rowErr != nil {
			o.Status = rowfile.Failed
			o.Err = rowErr
		}
		outcomes[i] = o
	}
	return outcomes, nil
}

// moveOne finds a row's route, has the source export its data key, and has the destination wrap it, all within
// rowTimeout. A row that is already under its target key is kept without these two calls. If the row fails, only From
// is set in the outcome.
func moveOne(
	ctx context.Context, row *rowfile.Row, router *router, m rowTransferer,
) (o rowfile.Outcome, rowErr *rowfile.RowError, err error) {
	ctx, cancel := context.WithTimeout(ctx, rowTimeout)
	defer cancel()
	rt, rowErr, err := router.route(ctx, row)
	o.From = rt.source
	switch {
	case rowErr != nil || err != nil:
		return o, rowErr, err
	case rt.kept:
		o.Status = rowfile.Kept
		return o, nil, nil
	}
	if err := router.from.AwaitRate(ctx, 1); err != nil {
		return o, nil, err
	}
	exported, rowErr, err := m.exportKey(ctx, row)
	defer exported.plaintext.Wipe()
	if rowErr != nil || err != nil {
		return o, rowErr, err
	}
	// The source's response may reveal which key a foreign blob is under, so the route is resolved again.
	ref := reportedKeyRef(router.from.ID, exported.key, exported.version)
	if rt.foreign && (ref.key != "" || rt.target == "") {
		rt, rowErr, err = router.routeFromKey(ctx, row, ref)
		o.From = rt.source
		if rowErr != nil || err != nil {
			return o, rowErr, err
		}
	}
	wrapped, rowErr, err := m.wrapKey(ctx, row, rt.target, exported)
	if err == nil && rowErr == nil {
		rowErr = router.checkNewBlob(wrapped.blob, rt)
	}
	if err == nil && rowErr == nil {
		o.Status = rowfile.Moved
		o.Blob = wrapped.blob
		if !router.to.isMeridian {
			o.To = reportedKeyRef(router.to.ID, wrapped.key, wrapped.version).name()
		}
	}
	return o, rowErr, err
}

// maxReportedIDBytes limits the key and version ids that another service reports, because they are stored.
const maxReportedIDBytes = 128

// reportedKeyRef returns the key version that a service reported for a blob. It drops both ids if either is too long.
func reportedKeyRef(region, key, version string) keyRef {
	if len(key) > maxReportedIDBytes || len(version) > maxReportedIDBytes {
		return keyRef{region: region}
	}
	return keyRef{region, key, version}
}
