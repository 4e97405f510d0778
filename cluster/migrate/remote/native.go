package remote

import (
	"context"
	"errors"

	"meridian/cluster/migrate/journal"
	"meridian/cluster/migrate/rowfile"
	"meridian/cluster/protocol"
	wire "meridian/cluster/protocol/rows"
	"meridian/crypto"
)

// Native transfers rows in batches between two Meridian regions. The source encrypts the data keys to the destination's
// transport key, and the destination wraps them under the target keys, so the migration client never sees a data key.
// Both regions return a keyed tag of each data key; the destination computes its tag by decrypting the new blob. A row
// counts as moved only if the tags match.
type Native struct {
	*router
	importer *importer
}

// ErrNotMeridian means that a region lacks the actions that the native method needs.
var ErrNotMeridian = errors.New("the native migration method is not supported: this is another service, or an older " +
	"version of Meridian")

// NewNative returns the native method between two regions. Its errors include [ErrNotMeridian] with the region's name,
// [ErrAnotherRegion] and [*NoResponseError].
func NewNative(ctx context.Context, from, to *Region, mapping Mapping) (*Native, error) {
	n := &Native{router: newRouter(from, to, mapping)}
	n.headersOnly = true
	// Any other error from the source shows that it knows the action, which is all that matters here.
	_, err := fetchTransportKey(ctx, from, nil)
	if errors.Is(err, ErrNotMeridian) || errors.Is(err, ErrAnotherRegion) || errors.As(err, new(*NoResponseError)) {
		return nil, err
	}
	n.importer, err = newImporter(ctx, from.ID, to)
	return n, err
}

// BatchSize returns the maximum number of rows in one call.
func (n *Native) BatchSize() int { return n.from.batchSize(wire.MaxRows) }

// Move transfers the rows in as few calls as their size allows, and returns an outcome for each. All of its calls
// together must finish within ten minutes.
func (n *Native) Move(ctx context.Context, rows []*rowfile.Row) ([]rowfile.Outcome, error) {
	ctx, cancel := context.WithTimeout(ctx, rowTimeout)
	defer cancel()
	routed, err := n.router.routeAll(ctx, rows)
	if err != nil {
		return nil, err
	}
	return n.importer.importRows(ctx, rows, routed, func(c *chunk, t nativeTransport) ([]byte, [][]byte, error) {
		return n.export(ctx, t, c.rows, c.results, carriesDataKeys)
	})
}

// Values of the Carries parameter of ExportDataKeys.
const (
	carriesDataKeys = "data-keys"
	carriesTags     = "tags"
)

// export asks the source region to encrypt a message to the transport key. carries selects its content: the rows' data
// keys, or only the MAC key with which their tags are computed. It returns that message and a tag for each row.
// A rejected row has a nil tag, and its failure is stored in results.
func (n *Native) export(
	ctx context.Context, transport nativeTransport, rows []*rowfile.Row, results []*rowfile.Outcome, carries string,
) (message []byte, tags [][]byte, err error) {
	if err := n.from.AwaitRate(ctx, len(rows)); err != nil {
		return nil, nil, err
	}
	size := 2 + crypto.TransportPublicBytes
	for _, row := range rows {
		size += rowBytes(row)
	}
	body := wire.AppendBytes(make([]byte, 0, size), transport.public.Bytes())
	for _, row := range rows {
		body = wire.AppendBytes(wire.AppendBytes(body, row.Blob), row.Context.Canonical())
	}
	params := transport.params("To", n.to.ID)
	params["Carries"] = carries
	resp, err := n.from.CallRows(ctx, protocol.ActionExportDataKeys, params, body)
	if err != nil {
		return nil, nil, err
	}
	r := wire.NewReader(resp)
	message = r.Message()
	tags = make([][]byte, len(rows))
	for i := range rows {
		tag, rejection := r.Outcome()
		tags[i] = tag
		if rejection != nil {
			results[i].Status = rowfile.Failed
			results[i].Err = &rowfile.RowError{Code: rejection.Code, Reason: rejection.Message}
		}
	}
	return message, tags, checkFullyRead(r, n.from, protocol.ActionExportDataKeys)
}

// Plan is like [Standard.Plan] for the native method.
func (n *Native) Plan(ctx context.Context, rows rowfile.Format, each func(journal.Failure) error) (*Plan, error) {
	return planRows(ctx, n, n.router, rows, each)
}

// dryRunSource checks by a dry run that the source would export the row's data key.
func (n *Native) dryRunSource(ctx context.Context, row *rowfile.Row, _ route) error {
	transport := *n.importer.transport.Load()
	body := wire.AppendBytes(nil, transport.public.Bytes())
	body = wire.AppendBytes(wire.AppendBytes(body, row.Blob), row.Context.Canonical())
	params := transport.params("To", n.to.ID)
	params["DryRun"] = "true"
	_, err := n.from.CallRows(ctx, protocol.ActionExportDataKeys, params, body)
	return dryRunResult(err)
}

func (n *Native) dryRunDestination(ctx context.Context, row *rowfile.Row, rt route) error {
	return n.importer.dryRun(ctx, row, rt.id)
}
