package remote

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"sync/atomic"

	wire "meridian/cluster/api/batch"
	"meridian/cluster/api/client"
	"meridian/cluster/api/protocol"
	"meridian/cmd/meridian/internal/migrate/journal"
	"meridian/cmd/meridian/internal/migrate/rowfile"
	"meridian/crypto"
)

// Native transfers rows in batches between two Meridian regions. The source encrypts the data keys to the destination's
// transport key, and the destination wraps them under the target keys, so the migration client never sees a data key.
// Both regions return a keyed tag of each data key; the destination computes its tag by decrypting the new blob. A row
// counts as moved only if the tags match.
type Native struct {
	*router
	transport atomic.Pointer[nativeTransport]
}

// nativeTransport is a version of the destination's public transport key.
type nativeTransport struct {
	version uint32
	public  *crypto.TransportPublic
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
	transport, err := fetchTransportKey(ctx, to, nil)
	n.transport.Store(&transport)
	return n, err
}

// fetchTransportKey calls GetTransportKey and checks that the region has the configured id, if it reports one. It
// returns [ErrNotMeridian] if the region lacks the action. params may be nil.
func fetchTransportKey(ctx context.Context, r *Region, params map[string]string) (nativeTransport, error) {
	var k struct {
		TransportKeyVersion uint32
		PublicKey           []byte
		RegionId            string
	}
	err := r.CallExtension(ctx, protocol.ActionGetTransportKey, params, &k)
	apiErr, ok := errors.AsType[*client.Error](err)
	if ok && (apiErr.Code == protocol.CodeInvalidVersion || apiErr.Code == protocol.CodeInvalidActionNotFound) {
		return nativeTransport{}, fmt.Errorf("%s: %w", r.ID, ErrNotMeridian)
	}
	if err != nil {
		return nativeTransport{}, err
	}
	if k.RegionId != "" && k.RegionId != r.ID { // older releases omit RegionId
		return nativeTransport{}, fmt.Errorf(
			"%w: the endpoints of %s respond as %s; fix the regions file", ErrAnotherRegion, r.ID, k.RegionId,
		)
	}
	public, err := crypto.ParseTransportPublic(k.PublicKey)
	if err != nil {
		return nativeTransport{}, fmt.Errorf("%s: GetTransportKey: %w", r.ID, err)
	}
	return nativeTransport{k.TransportKeyVersion, public}, nil
}

// refreshTransportKey fetches the destination's transport key again, caches it, and reports whether it differs from
// used.
func (n *Native) refreshTransportKey(ctx context.Context, used nativeTransport) (bool, error) {
	current, err := fetchTransportKey(ctx, n.to, nil)
	if err != nil {
		return false, err
	}
	n.transport.Store(&current)
	// A restored region may have given the same version number to a different key.
	return current.version != used.version || current.public.Fingerprint() != used.public.Fingerprint(), nil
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
	outcomes := make([]rowfile.Outcome, len(rows))
	c := n.newChunk(len(rows))
	for i, row := range rows {
		o := &outcomes[i]
		rt := &routed[i].value
		o.From = rt.source
		switch {
		case routed[i].rowErr != nil:
			o.Status = rowfile.Failed
			o.Err = routed[i].rowErr
			continue
		case rt.kept:
			o.Status = rowfile.Kept
			continue
		}
		if !c.fits(row) {
			if err := c.move(ctx); err != nil {
				return nil, err
			}
			c = n.newChunk(len(rows) - i)
		}
		c.add(row, rt.id, o)
	}
	return outcomes, c.move(ctx)
}

// chunk holds the rows of one export call and the matching import call.
type chunk struct {
	method       *Native
	rows         []*rowfile.Row
	targets      []crypto.KeyID
	results      []*rowfile.Outcome
	requestBytes int // upper estimate of the rows' size in the larger request
	importBytes  int // size of the rows in the import request
}

// newChunk returns an empty chunk with capacity for the given number of rows, up to the limit of a call.
func (n *Native) newChunk(rows int) *chunk {
	rows = min(rows, wire.MaxRows)
	return &chunk{
		method: n, rows: make([]*rowfile.Row, 0, rows), targets: make([]crypto.KeyID, 0, rows),
		results: make([]*rowfile.Outcome, 0, rows),
	}
}

// maxChunkBytes is the space for rows in a request.
const maxChunkBytes = wire.MaxBytes - crypto.TransportPublicBytes - crypto.TransportOverhead - crypto.TagKeyBytes - 16

// rowBytes returns an upper estimate of a row's size in either request.
func rowBytes(row *rowfile.Row) int {
	targetContext := row.TargetContext()
	return len(row.Blob) + max(len(row.Context.Canonical()), len(targetContext.Canonical())) + 32
}

// fits reports whether the row can be added. The first row always fits, because no blob and context fill a request.
func (c *chunk) fits(row *rowfile.Row) bool {
	return len(c.rows) == 0 || len(c.rows) < wire.MaxRows && c.requestBytes+rowBytes(row) <= maxChunkBytes
}

// add adds a row to the chunk without checking that it fits. move will store the row's result in o.
func (c *chunk) add(row *rowfile.Row, target crypto.KeyID, o *rowfile.Outcome) {
	c.rows = append(c.rows, row)
	c.targets = append(c.targets, target)
	c.results = append(c.results, o)
	targetContext := row.TargetContext()
	c.requestBytes += rowBytes(row)
	c.importBytes += len(target) + 2 + len(targetContext.Canonical())
}

// move transfers the chunk's rows and fills in their outcomes.
func (c *chunk) move(ctx context.Context) error {
	if len(c.rows) == 0 {
		return nil
	}
	return c.method.withTransportKey(ctx, func(t nativeTransport) error { return c.moveWithKey(ctx, t) })
}

// maxRenewals limits the retries after a change of the transport key, in case the key differs on every fetch.
const maxRenewals = 5

// withTransportKey calls do with the cached transport key. If do fails with status 400 and the destination has rotated
// the key, it retries with the new key, up to maxRenewals times.
func (n *Native) withTransportKey(ctx context.Context, do func(nativeTransport) error) error {
	for renewals := 0; ; renewals++ {
		used := *n.transport.Load()
		err := do(used)
		apiErr, ok := errors.AsType[*client.Error](err)
		if !ok || apiErr.Status != http.StatusBadRequest || renewals == maxRenewals {
			return err
		}
		if renewed, fetchErr := n.refreshTransportKey(ctx, used); fetchErr != nil || !renewed {
			return errors.Join(err, fetchErr)
		}
	}
}

// moveWithKey exports the chunk's data keys under the transport key, imports them in the destination, and compares the
// tags. It stores each row's result in c.results; a rejected row or a tag mismatch is not an error.
func (c *chunk) moveWithKey(ctx context.Context, transport nativeTransport) error {
	message, tags, err := c.method.export(ctx, transport, c.rows, c.results, carriesDataKeys)
	if err != nil {
		return err
	}
	body := wire.AppendMessage(make([]byte, 0, 4+len(message)+c.importBytes), message)
	sent := make([]int, 0, len(c.rows))
	for i, row := range c.rows {
		if tags[i] == nil {
			continue
		}
		sent = append(sent, i)
		targetContext := row.TargetContext()
		body = wire.AppendBytes(append(body, c.targets[i][:]...), targetContext.Canonical())
	}
	if len(sent) == 0 {
		return nil
	}
	resp, err := c.method.to.CallRows(
		ctx, protocol.ActionImportDataKeys, transport.params("From", c.method.from.ID), body,
	)
	if err != nil {
		return err
	}
	r := wire.NewReader(resp)
	for _, i := range sent {
		tag, rejection := r.Outcome()
		o := c.results[i]
		switch {
		case r.Err() != nil:
		case rejection != nil:
			o.Status = rowfile.Failed
			o.Err = &rowfile.RowError{Code: rejection.Code, Reason: rejection.Message}
		case string(tag) != string(tags[i]):
			r.Bytes() // skip the blob
			o.Status = rowfile.Failed
			o.Err = rowfile.RowErrorf(
				CodeDiffers, "the new ciphertext contains a different data key and was not written",
			)
		default:
			o.Status = rowfile.Moved
			o.Blob = r.Bytes()
			if rowErr := c.method.to.checkBlobKey(o.Blob, c.targets[i]); rowErr != nil {
				*o = rowfile.Outcome{From: o.From, Status: rowfile.Failed, Err: rowErr}
			}
		}
	}
	return checkFullyRead(r, c.method.to, protocol.ActionImportDataKeys)
}

// Values of the Carries parameter of ExportDataKeys.
const (
	carriesDataKeys = "data-keys"
	carriesTags     = "tags"
)

// params returns the parameters of a batch action. side is "From" or "To", and region is the other region's id.
func (t nativeTransport) params(side, region string) map[string]string {
	return map[string]string{side: region, "TransportKeyVersion": strconv.FormatUint(uint64(t.version), 10)}
}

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

// checkFullyRead returns an error if a batch response was malformed or has trailing data.
func checkFullyRead(r *wire.Reader, region *Region, action string) error {
	if r.Err() != nil || r.More() {
		return fmt.Errorf("%s: malformed response to %s", region.ID, action)
	}
	return nil
}

// Plan is like [Standard.Plan] for the native method.
func (n *Native) Plan(ctx context.Context, rows rowfile.Format, each func(journal.Failure) error) (*Plan, error) {
	return planRows(ctx, n, n.router, rows, each)
}

// dryRunSource checks by a dry run that the source would export the row's data key.
func (n *Native) dryRunSource(ctx context.Context, row *rowfile.Row, _ route) error {
	transport := *n.transport.Load()
	body := wire.AppendBytes(nil, transport.public.Bytes())
	body = wire.AppendBytes(wire.AppendBytes(body, row.Blob), row.Context.Canonical())
	params := transport.params("To", n.to.ID)
	params["DryRun"] = "true"
	_, err := n.from.CallRows(ctx, protocol.ActionExportDataKeys, params, body)
	return dryRunResult(err)
}

// dryRunDestination checks by a dry run, with a random data key, that the destination would import the row.
func (n *Native) dryRunDestination(ctx context.Context, row *rowfile.Row, rt route) error {
	transport := *n.transport.Load()
	sample := crypto.NewTagKey()
	inside := wire.AppendBytes(crypto.NewTagKey(), sample)
	transfer := crypto.TransferContext{
		From: n.from.ID, To: n.to.ID, Version: transport.version, Purpose: crypto.CarriesDataKeys,
	}
	message, err := transport.public.Seal(transfer, inside)
	if err != nil {
		return err
	}
	targetContext := row.TargetContext()
	body := append(wire.AppendMessage(nil, message), rt.id[:]...)
	body = wire.AppendBytes(body, targetContext.Canonical())
	params := transport.params("From", n.from.ID)
	params["DryRun"] = "true"
	_, err = n.to.CallRows(ctx, protocol.ActionImportDataKeys, params, body)
	return dryRunResult(err)
}
