package remote

import (
	"context"
	"errors"

	"golang.org/x/sync/errgroup"

	wire "meridian/cluster/api/batch"
	"meridian/cluster/api/protocol"
	"meridian/cmd/meridian/internal/migrate"
	"meridian/cmd/meridian/internal/migrate/rowfile"
	"meridian/crypto"
)

// Verify has both regions compute tags of the data keys under a key that only they know, and compares the tags. No data
// key leaves either region.
func (n *Native) Verify(
	ctx context.Context, pairs migrate.Pairs, choose func() bool, workers int,
) (*Verification, error) {
	v := &nativeVerifier{method: n}
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(max(workers, 1))
	var next pairChunk
	start := func() {
		chunk := next
		next = pairChunk{}
		group.Go(func() error { return v.compareChunk(ctx, chunk) })
	}
	readErr := v.forEachMoved(ctx, pairs, choose, func(before, after *rowfile.Row) error {
		if !isBlob(before) || !isBlob(after) {
			v.record(before, rowfile.RowErrorf(
				rowfile.CodeNoBlob, "the old or the new value is not a Meridian ciphertext",
			))
			return nil
		}
		if !next.fits(before, after) {
			start()
		}
		next.add(before, after)
		return ctx.Err()
	})
	if readErr == nil && len(next.before) > 0 {
		start()
	}
	if err := errors.Join(group.Wait(), readErr); err != nil {
		return nil, err
	}
	return &v.result, nil
}

// isBlob reports whether a row holds a well-formed Meridian blob. Anything else might be too long for a request.
func isBlob(row *rowfile.Row) bool {
	_, err := crypto.ParseBlob(row.Blob)
	return err == nil
}

type nativeVerifier struct {
	verifyCollector
	method *Native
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

// compareChunk compares the tags of a chunk's data keys and records the results. The chunk must not be empty.
func (v *nativeVerifier) compareChunk(ctx context.Context, c pairChunk) error {
	var found []*rowfile.RowError
	err := v.method.withTransportKey(ctx, func(t nativeTransport) (err error) {
		found, err = v.method.compareTags(ctx, t, c)
		return err
	})
	if err != nil {
		return err
	}
	for i, rowErr := range found {
		v.record(c.before[i], rowErr)
	}
	return nil
}

// compareTags returns an error for each pair of a chunk, or nil where the tags match.
func (n *Native) compareTags(ctx context.Context, transport nativeTransport, c pairChunk) ([]*rowfile.RowError, error) {
	outcomes := make([]rowfile.Outcome, len(c.before))
	results := make([]*rowfile.Outcome, len(c.before))
	for i := range outcomes {
		results[i] = &outcomes[i]
	}
	message, tags, err := n.export(ctx, transport, c.before, results, carriesTags)
	if err != nil {
		return nil, err
	}
	found := make([]*rowfile.RowError, len(c.before))
	var sent []int
	body := wire.AppendMessage(nil, message)
	for i, tag := range tags {
		if tag == nil {
			found[i] = outcomes[i].Err
			continue
		}
		sent = append(sent, i)
		body = wire.AppendBytes(wire.AppendBytes(body, c.after[i].Blob), c.after[i].Context.Canonical())
	}
	if len(sent) == 0 {
		return found, nil
	}
	resp, err := n.to.CallRows(ctx, protocol.ActionTagDataKeys, transport.params("From", n.from.ID), body)
	if err != nil {
		return nil, err
	}
	r := wire.NewReader(resp)
	for _, i := range sent {
		tag, rejection := r.Outcome()
		switch {
		case rejection != nil:
			found[i] = &rowfile.RowError{Code: rejection.Code, Reason: rejection.Message}
		case string(tag) != string(tags[i]):
			found[i] = errDiffers()
		}
	}
	return found, checkFullyRead(r, n.to, protocol.ActionTagDataKeys)
}
