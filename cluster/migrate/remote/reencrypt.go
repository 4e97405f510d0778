package remote

import (
	"context"
	"encoding/base64"
	"strings"
	"sync/atomic"
	"time"

	"meridian/cluster/api/client"
	"meridian/cluster/migrate/journal"
	"meridian/cluster/migrate/rowfile"
	"meridian/cluster/protocol"
	"meridian/crypto"
)

// ReEncrypt moves rows to another key of their region, or to the primary version of their own key. It calls
// BatchReEncrypt, so no data key leaves the region.
type ReEncrypt struct {
	// CompareKeys, if not nil, is called concurrently with the key ids of each row that is about to change its key. An
	// error stops a run. A plan reports a [*rowfile.RowError] as the problem of those rows.
	CompareKeys func(ctx context.Context, from, to string) error
	// NamedMoves lists the keys of the mapping's rules without a star.
	NamedMoves []KeyMove

	region  *Region
	mapping Mapping
	// router caches the primary versions, so it is replaced whenever a key may have rotated.
	router atomic.Pointer[router]
	// hasMoved is true if Move was called since the last count.
	hasMoved atomic.Bool
}

// NewReEncrypt returns the method for one region. It fails if a rule of the mapping cannot move any row.
func NewReEncrypt(ctx context.Context, region *Region, mapping Mapping) (*ReEncrypt, error) {
	moves, err := mapping.checkRules(ctx, region)
	m := &ReEncrypt{NamedMoves: moves, region: region, mapping: mapping}
	m.router.Store(m.newRouter())
	return m, err
}

func (m *ReEncrypt) newRouter() *router {
	r := newRouter(m.region, m.region, m.mapping)
	r.headersOnly = true
	r.allowsText = true
	return r
}

// reEncryptRows is the number of rows in a batch.
const reEncryptRows = 500

// BatchSize returns the maximum number of rows in one call.
func (m *ReEncrypt) BatchSize() int { return m.region.batchSize(reEncryptRows) }

// Move re-encrypts the rows that are not current, and returns an outcome for every row.
func (m *ReEncrypt) Move(ctx context.Context, rows []*rowfile.Row) ([]rowfile.Outcome, error) {
	m.hasMoved.Store(true)
	router := m.router.Load()
	routed, err := router.routeAll(ctx, rows)
	if err != nil {
		return nil, err
	}
	outcomes := make([]rowfile.Outcome, len(rows))
	items := make([]batchItem, 0, len(rows))
	for i, found := range routed {
		outcomes[i] = rowfile.Outcome{Status: rowfile.Failed, From: found.value.source, Err: found.rowErr}
		switch {
		case found.rowErr != nil:
		case found.value.kept:
			outcomes[i].Status = rowfile.Kept
		default:
			if err := m.checkKeys(ctx, &found.value); err != nil {
				return nil, err
			}
			items = append(items, batchItem{index: i, row: rows[i], target: found.value.target})
		}
	}
	if err := m.region.callBatches(ctx, items, sendReEncrypt); err != nil {
		return nil, err
	}
	for _, item := range items {
		o := &outcomes[item.index]
		rt := &routed[item.index].value
		blob, err := crypto.ParseBlob(item.result)
		switch {
		case item.rowErr != nil:
			o.Err = item.rowErr
		case err != nil || blob.KeyID != rt.id || blob.Region != m.region.ID:
			o.Err = m.region.checkBlobKey(item.result, rt.id)
		default:
			o.Status = rowfile.Moved
			o.Blob = item.result
			if blob.VersionID != rt.version {
				m.router.CompareAndSwap(router, m.newRouter())
			}
		}
	}
	return outcomes, nil
}

// CountNeedSource counts the rows that another run would have to move. It notices a rotation during the run.
func (m *ReEncrypt) CountNeedSource(ctx context.Context, rows []*rowfile.Row) (int64, error) {
	if m.hasMoved.Swap(false) {
		m.router.Store(m.newRouter())
	}
	return m.router.Load().CountNeedSource(ctx, rows)
}

// CountOutdated counts the moved and kept rows of a journal whose key has been rotated since.
func (m *ReEncrypt) CountOutdated(ctx context.Context, groups []journal.GroupCount) (rows int64, err error) {
	byVersion := map[string]int64{}
	for _, g := range groups {
		byVersion[g.Source] += g.Kept
		byVersion[g.Target] += g.Moved
	}
	router := m.newRouter()
	for name, count := range byVersion {
		_, name, _ = strings.Cut(name, "/")
		key, version, isKnown := strings.Cut(name, "/")
		if count == 0 || !isKnown {
			continue
		}
		primary, rowErr, err := router.primaryVersion(ctx, key)
		switch {
		case err != nil:
			return 0, err
		case rowErr != nil:
			return 0, rowErr
		case primary != version:
			rows += count
		}
	}
	return rows, nil
}

// UnusedRules returns the left sides of the rules that have applied to no row so far.
func (m *ReEncrypt) UnusedRules() (names []string) {
	for _, rule := range m.mapping.rules {
		if !rule.isUsed.Load() {
			names = append(names, rule.from)
		}
	}
	return names
}

// Plan is like [Standard.Plan] for one region.
func (m *ReEncrypt) Plan(ctx context.Context, rows rowfile.Format, each func(journal.Failure) error) (*Plan, error) {
	return planRows(ctx, m, m.router.Load(), rows, each)
}

// dryRunSource checks both keys of a row.
func (m *ReEncrypt) dryRunSource(ctx context.Context, row *rowfile.Row, rt route) error {
	err := m.region.dryRun(ctx, protocol.ActionReEncrypt, map[string]string{
		"CiphertextBlob":               base64.StdEncoding.EncodeToString(row.Blob),
		"DestinationKeyId":             rt.target,
		"SourceEncryptionContext":      contextParam(row.Context),
		"DestinationEncryptionContext": contextParam(row.TargetContext()),
	})
	if err != nil {
		return err
	}
	return m.checkKeys(ctx, &rt)
}

func (m *ReEncrypt) dryRunDestination(context.Context, *rowfile.Row, route) error { return nil }

func (m *ReEncrypt) tryDecrypt(ctx context.Context, row *rowfile.Row) (*rowfile.RowError, error) {
	outcomes, err := m.Move(ctx, []*rowfile.Row{row})
	if rowErr, ok := err.(*rowfile.RowError); ok {
		return rowErr, nil
	}
	if err != nil {
		return nil, err
	}
	return outcomes[0].Err, nil
}

func (m *ReEncrypt) estimate(rows int64, trip time.Duration) Estimate {
	e := estimate(rows, reEncryptRows, trip, nativeRowTime, len(m.region.clients), nativeClientTime)
	e.Calls /= 2 // there is only one region
	return e
}

// sendReEncrypt is the sendFunc of BatchReEncrypt. The first item's key and contexts are the defaults, because most
// items share them.
func sendReEncrypt(ctx context.Context, c *client.Client, items []*batchItem) (string, error) {
	first := items[0]
	request := client.BatchReEncryptRequest{
		DestinationKeyID:             first.target,
		SourceEncryptionContext:      rowfile.ContextMap(first.row.Context),
		DestinationEncryptionContext: rowfile.ContextMap(first.row.TargetContext()),
		Items:                        make([]client.ReEncryptRequest, len(items)),
	}
	for i, item := range items {
		source := itemContext(item.row.Context, first.row.Context)
		destination := source
		if item.row.ChangesContext() || first.row.ChangesContext() {
			destination = itemContext(item.row.TargetContext(), first.row.TargetContext())
		}
		request.Items[i] = client.ReEncryptRequest{
			CiphertextBlob:               item.row.Blob,
			SourceEncryptionContext:      source,
			DestinationEncryptionContext: destination,
		}
		if item.target != first.target {
			request.Items[i].DestinationKeyID = item.target
		}
	}
	resp, err := c.BatchReEncrypt(ctx, request)
	if err != nil {
		return "", err
	}
	storeResults(items, resp, func(r *client.ReEncryptResponse) []byte { return r.CiphertextBlob })
	return resp.RequestID, nil
}

// itemContext returns the encryption context of an item as the client takes it. Only nil selects the default.
func itemContext(own, byDefault crypto.Context) map[string]string {
	switch {
	case own.Equal(byDefault):
		return nil
	case own.Empty():
		return map[string]string{}
	}
	return rowfile.ContextMap(own)
}
