package remote

import (
	"context"
	"encoding/base64"
	"slices"
	"time"

	"meridian/cluster/api/client"
	"meridian/cluster/migrate"
	"meridian/cluster/migrate/rowfile"
	"meridian/cluster/protocol"
)

// batchItem is one row of BatchReEncrypt or BatchDecrypt, with its result.
type batchItem struct {
	index  int // of the row in the caller's list
	row    *rowfile.Row
	target string // key id; empty for BatchDecrypt

	result []byte
	rowErr *rowfile.RowError
}

// maxRequestBytes returns an upper bound of the item's size in a request, after JSON's escapes and percent-encoding.
func (item *batchItem) maxRequestBytes() int {
	const namesAndKey = 256
	contexts := len(item.row.Context.Canonical()) + len(item.row.TargetContext().Canonical())
	return namesAndKey + len("%2B")*base64.StdEncoding.EncodedLen(len(item.row.Blob)) + len("%5Cu0000")*contexts
}

// sendFunc sends items in one request, and stores their results in them.
type sendFunc func(context.Context, *client.Client, []*batchItem) (requestID string, err error)

// callBatches sends the items in as few requests as their size allows. There may be at most protocol.MaxBatchItems.
func (r *Region) callBatches(ctx context.Context, items []batchItem, send sendFunc) error {
	const space = protocol.MaxBatchBytes / 2 // the rest is for the defaults and the signature
	next := make([]*batchItem, 0, len(items))
	size := 0
	for i := range items {
		next = append(next, &items[i])
		size += items[i].maxRequestBytes()
		if i+1 < len(items) && size+items[i+1].maxRequestBytes() <= space {
			continue
		}
		if err := r.callBatch(ctx, next, send); err != nil {
			return err
		}
		next = next[:0]
		size = 0
	}
	return nil
}

// throttledPause is the wait before throttled items are sent again. It does not grow, because a rate limit admits more
// items every second.
const throttledPause = 500 * time.Millisecond

// callBatch sends one request with the retries of [Service.Retry], and repeats the items that are throttled.
func (r *Region) callBatch(ctx context.Context, items []*batchItem, send sendFunc) error {
	if err := r.AwaitRate(ctx, len(items)); err != nil {
		return err
	}
	for {
		err := r.Retry(ctx, func(node int) (string, error) { return send(ctx, r.clients[node], items) })
		if IsCorrupt(err) {
			return r.isolateCorrupt(ctx, items, send, err)
		}
		items = slices.DeleteFunc(items, func(item *batchItem) bool {
			return item.rowErr == nil || item.rowErr.Code != protocol.CodeRejectedThrottling
		})
		if err != nil || len(items) == 0 {
			return err
		}
		r.traffic.countThrottled()
		select {
		case <-time.After(throttledPause):
		case <-r.stopping.Done():
			return migrate.ErrStopped
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// isolateCorrupt halves a batch that has failed with err at a corrupt record, until only the items that need such a
// record fail. A paired region fails the whole batch, so that applications turn to its partner.
func (r *Region) isolateCorrupt(ctx context.Context, items []*batchItem, send sendFunc, err error) error {
	if len(items) == 1 {
		items[0].rowErr, err = SplitRowError(err)
		return err
	}
	half := len(items) / 2
	if err := r.callBatch(ctx, items[:half], send); err != nil {
		return err
	}
	return r.callBatch(ctx, items[half:], send)
}

func storeResults[T any](items []*batchItem, resp *client.BatchResponse[T], data func(*T) []byte) {
	for i, result := range resp.Items {
		if result.Err != nil {
			items[i].rowErr = &rowfile.RowError{Code: result.Err.Code, Reason: result.Err.Message}
			continue
		}
		items[i].rowErr = nil
		items[i].result = data(result.Response)
	}
}
