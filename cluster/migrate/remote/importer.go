package remote

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"sync/atomic"

	"meridian/cluster/api/client"
	"meridian/cluster/migrate/rowfile"
	"meridian/cluster/protocol"
	wire "meridian/cluster/protocol/rows"
	"meridian/crypto"
)

// importer is the destination's half of a transfer in batches. It sends the destination data keys that are encrypted
// to its transport key. The destination wraps them, decrypts each new blob again, and returns a keyed tag of the
// result. A row counts as moved only if that is the tag of the data key that was sent.
type importer struct {
	from      string // the source, as the destination's audit log has it
	to        *Region
	transport atomic.Pointer[nativeTransport]
}

// newImporter fetches the destination's transport key. It returns [ErrNotMeridian] if there is no such action.
func newImporter(ctx context.Context, from string, to *Region) (*importer, error) {
	im := &importer{from: from, to: to}
	transport, err := fetchTransportKey(ctx, to, nil)
	im.transport.Store(&transport)
	return im, err
}

// nativeTransport is a version of the destination's public transport key.
type nativeTransport struct {
	version uint32
	public  *crypto.TransportPublic
}

// params returns the parameters of a batch action. side is "From" or "To", and region is the other region's id.
func (t nativeTransport) params(side, region string) map[string]string {
	return map[string]string{side: region, "TransportKeyVersion": strconv.FormatUint(uint64(t.version), 10)}
}

// fetchTransportKey calls GetTransportKey and checks that the region has the configured id. It returns
// [ErrNotMeridian] if the region lacks the action. params may be nil.
func fetchTransportKey(ctx context.Context, r *Region, params map[string]string) (nativeTransport, error) {
	var k client.GetTransportKeyResponse
	err := r.CallExtension(ctx, protocol.ActionGetTransportKey, params, &k)
	apiErr, ok := errors.AsType[*client.Error](err)
	if ok && (apiErr.Code == protocol.CodeInvalidVersion || apiErr.Code == protocol.CodeInvalidActionNotFound) {
		return nativeTransport{}, fmt.Errorf("%s: %w", r.ID, ErrNotMeridian)
	}
	if err != nil {
		return nativeTransport{}, err
	}
	if k.RegionID != r.ID {
		return nativeTransport{}, fmt.Errorf(
			"%w: the endpoints of %s respond as %s; fix the regions file", ErrAnotherRegion, r.ID, k.RegionID,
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
func (im *importer) refreshTransportKey(ctx context.Context, used nativeTransport) (bool, error) {
	current, err := fetchTransportKey(ctx, im.to, nil)
	if err != nil {
		return false, err
	}
	im.transport.Store(&current)
	// A restored region may have given the same version number to a different key.
	return current.version != used.version || current.public.Fingerprint() != used.public.Fingerprint(), nil
}

// maxRenewals limits the retries after a change of the transport key, in case the key differs on every fetch.
const maxRenewals = 5

// withTransportKey calls do with the cached transport key. If do fails with status 400 and the destination has rotated
// the key, it retries with the new key, up to maxRenewals times.
func (im *importer) withTransportKey(ctx context.Context, do func(nativeTransport) error) error {
	for renewals := 0; ; renewals++ {
		used := *im.transport.Load()
		err := do(used)
		apiErr, ok := errors.AsType[*client.Error](err)
		if !ok || apiErr.Status != http.StatusBadRequest || renewals == maxRenewals {
			return err
		}
		if renewed, fetchErr := im.refreshTransportKey(ctx, used); fetchErr != nil || !renewed {
			return errors.Join(err, fetchErr)
		}
	}
}

// chunk holds the rows of one import call.
type chunk struct {
	rows         []*rowfile.Row
	indexes      []int // of the rows in their batch
	targets      []crypto.KeyID
	results      []*rowfile.Outcome
	requestBytes int // upper estimate of the rows' size in the larger request
	importBytes  int // size of the rows in the import request
}

// newChunk returns an empty chunk with capacity for the given number of rows, up to the limit of a call.
func newChunk(rows int) *chunk {
	rows = min(rows, wire.MaxRows)
	return &chunk{
		rows: make([]*rowfile.Row, 0, rows), targets: make([]crypto.KeyID, 0, rows),
		results: make([]*rowfile.Outcome, 0, rows), indexes: make([]int, 0, rows),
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

// add adds a row to the chunk without checking that it fits. importChunk will store the row's result in o.
func (c *chunk) add(index int, row *rowfile.Row, target crypto.KeyID, o *rowfile.Outcome) {
	c.indexes = append(c.indexes, index)
	c.rows = append(c.rows, row)
	c.targets = append(c.targets, target)
	c.results = append(c.results, o)
	targetContext := row.TargetContext()
	c.requestBytes += rowBytes(row)
	c.importBytes += len(target) + 2 + len(targetContext.Canonical())
}

// exportFunc returns a message with the data keys of a chunk, and a tag for each row. A row that is not in the message
// has a nil tag, and its failure is in c.results.
type exportFunc func(*chunk, nativeTransport) (message []byte, tags [][]byte, err error)

// importRows imports the rows that their routes allow, in as few calls as their size allows. It returns an outcome for
// every row.
func (im *importer) importRows(
	ctx context.Context, rows []*rowfile.Row, routed []lookupResult[route], export exportFunc,
) ([]rowfile.Outcome, error) {
	outcomes := make([]rowfile.Outcome, len(rows))
	c := newChunk(len(rows))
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
			if err := im.importChunk(ctx, c, export); err != nil {
				return nil, err
			}
			c = newChunk(len(rows) - i)
		}
		c.add(i, row, rt.id, o)
	}
	return outcomes, im.importChunk(ctx, c, export)
}

// importChunk imports the data keys that export provides, and compares the tags. It stores each row's result in
// c.results; a rejected row or a tag mismatch is not an error.
func (im *importer) importChunk(ctx context.Context, c *chunk, export exportFunc) error {
	if len(c.rows) == 0 {
		return nil
	}
	return im.withTransportKey(ctx, func(t nativeTransport) error {
		message, tags, err := export(c, t)
		if err != nil {
			return err
		}
		return im.importMessage(ctx, t, c, message, tags)
	})
}

func (im *importer) importMessage(
	ctx context.Context, transport nativeTransport, c *chunk, message []byte, tags [][]byte,
) error {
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
	resp, err := im.to.CallRows(
		ctx, protocol.ActionImportDataKeys, transport.params("From", im.from), body,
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
			if rowErr := im.to.checkBlobKey(o.Blob, c.targets[i]); rowErr != nil {
				*o = rowfile.Outcome{From: o.From, Status: rowfile.Failed, Err: rowErr}
			}
		}
	}
	return checkFullyRead(r, im.to, protocol.ActionImportDataKeys)
}

// tags has the destination compute a tag or an error for each row, under the tag key in message.
func (im *importer) tags(
	ctx context.Context, transport nativeTransport, message []byte, rows []*rowfile.Row,
) (tags [][]byte, rejected []*rowfile.RowError, err error) {
	body := wire.AppendMessage(nil, message)
	for _, row := range rows {
		body = wire.AppendBytes(wire.AppendBytes(body, row.Blob), row.Context.Canonical())
	}
	resp, err := im.to.CallRows(ctx, protocol.ActionTagDataKeys, transport.params("From", im.from), body)
	if err != nil {
		return nil, nil, err
	}
	r := wire.NewReader(resp)
	rejected = make([]*rowfile.RowError, len(rows))
	for i := range rows {
		tag, rejection := r.Outcome()
		tags = append(tags, tag)
		if rejection != nil {
			rejected[i] = &rowfile.RowError{Code: rejection.Code, Reason: rejection.Message}
		}
	}
	return tags, rejected, checkFullyRead(r, im.to, protocol.ActionTagDataKeys)
}

// seal is the local equivalent of the action ExportDataKeys. It returns a message for the destination, and
// the tag of each data key. The message has the data keys only if that is its purpose.
func (im *importer) seal(
	transport nativeTransport, purpose crypto.TransferPurpose, dataKeys []crypto.Secret,
) (message []byte, tags [][]byte, err error) {
	tagKey := crypto.NewTagKey()
	defer tagKey.Wipe()
	tagger := crypto.NewDataKeyTags(tagKey)
	defer tagger.Wipe()
	size := len(tagKey)
	for _, dataKey := range dataKeys {
		size += 2 + len(dataKey)
	}
	inside := append(make(crypto.Secret, 0, size), tagKey...) // it never grows, so there is one copy to wipe
	tags = make([][]byte, len(dataKeys))
	for i, dataKey := range dataKeys {
		tags[i] = tagger.Append(nil, i, dataKey)
		if purpose == crypto.CarriesDataKeys {
			inside = wire.AppendBytes(inside, dataKey)
		}
	}
	defer inside.Wipe()
	transfer := crypto.TransferContext{From: im.from, To: im.to.ID, Version: transport.version, Purpose: purpose}
	message, err = transport.public.Seal(transfer, inside)
	return message, tags, err
}

// dryRun checks by a dry run, with a random data key, that the destination would import a row under a key.
func (im *importer) dryRun(ctx context.Context, row *rowfile.Row, key crypto.KeyID) error {
	transport := *im.transport.Load()
	message, _, err := im.seal(transport, crypto.CarriesDataKeys, []crypto.Secret{crypto.NewTagKey()})
	if err != nil {
		return err
	}
	targetContext := row.TargetContext()
	body := append(wire.AppendMessage(nil, message), key[:]...)
	body = wire.AppendBytes(body, targetContext.Canonical())
	params := transport.params("From", im.from)
	params["DryRun"] = "true"
	_, err = im.to.CallRows(ctx, protocol.ActionImportDataKeys, params, body)
	return dryRunResult(err)
}

// checkFullyRead returns an error if a batch response was malformed or has trailing data.
func checkFullyRead(r *wire.Reader, region *Region, action string) error {
	if r.Err() != nil || r.More() {
		return fmt.Errorf("%s: malformed response to %s", region.ID, action)
	}
	return nil
}
