package migrate

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"sync/atomic"

	wire "meridian/cluster/api/batch"
	"meridian/cluster/api/client"
	"meridian/cluster/migrate/rowfile"
	"meridian/crypto"
)

// WayNative is the name of the way of [Native] in a journal.
const WayNative = "native"

// Native moves rows between two regions of Meridian, many in a call: the source seals the data keys to the transport key
// of the destination, which seals them anew. Whoever moves them sees neither. Both regions answer a keyed tag of each data
// key, the destination one of what its new blob opens to: a row counts as moved only if they are the same.
type Native struct {
	*routes
	transport atomic.Pointer[nativeTransport]
}

// nativeTransport is the public half of the destination's transport key.
type nativeTransport struct {
	version uint32
	public  *crypto.TransportPublic
}

// ErrNotMeridian says that a region does not have the actions that the native way needs.
var ErrNotMeridian = errors.New("it has no native way: it is another service, or an older version of Meridian")

// NewNative makes the way between two regions. Errors: [ErrNotMeridian] with the region's name, [ErrAnotherRegion], and
// [*NoAnswerError].
func NewNative(ctx context.Context, from, to *Region, mapping Mapping) (*Native, error) {
	n := &Native{routes: newRoutes(from, to, mapping)}
	n.headersOnly = true
	if _, err := readTransport(ctx, from); errors.Is(err, ErrNotMeridian) || errors.Is(err, ErrAnotherRegion) || errors.As(err, new(*NoAnswerError)) {
		return nil, err
	} // whatever else it says, it knows the action
	transport, err := readTransport(ctx, to)
	n.transport.Store(&transport)
	return n, err
}

// readTransport asks a region for its transport key.
func readTransport(ctx context.Context, r *Region) (nativeTransport, error) {
	var k struct {
		TransportKeyVersion uint32
		PublicKey           []byte
		RegionId            string
	}
	err := r.CallOwn(ctx, "GetTransportKey", nil, &k)
	if answer, ok := errors.AsType[*client.Error](err); ok && (answer.Code == "InvalidVersion" || answer.Code == "InvalidAction.NotFound") {
		return nativeTransport{}, fmt.Errorf("%s: %w", r.ID, ErrNotMeridian)
	}
	if err != nil {
		return nativeTransport{}, err
	}
	if k.RegionId != "" && k.RegionId != r.ID { // older versions of Meridian do not say
		return nativeTransport{}, fmt.Errorf("%w: those of %s answer as %s; change the file of regions", ErrAnotherRegion, r.ID, k.RegionId)
	}
	public, err := crypto.ParseTransportPublic(k.PublicKey)
	if err != nil {
		return nativeTransport{}, fmt.Errorf("%s: GetTransportKey: %w", r.ID, err)
	}
	return nativeTransport{k.TransportKeyVersion, public}, nil
}

// renewed reports whether the transport key is another one by now than was used.
func (n *Native) renewed(ctx context.Context, used nativeTransport) (bool, error) {
	now, err := readTransport(ctx, n.to)
	if err != nil {
		return false, err
	}
	n.transport.Store(&now)
	// A region that was restored may have given the same number to another key.
	return now.version != used.version || now.public.Fingerprint() != used.public.Fingerprint(), nil
}

// Batch is as many rows as a call takes.
func (n *Native) Batch() int { return wire.MaxRows }

// Move moves rows.
func (n *Native) Move(ctx context.Context, rows []*rowfile.Row) ([]rowfile.Outcome, error) {
	ctx, cancel := context.WithTimeout(ctx, attemptTime)
	defer cancel()
	ways, err := n.routes.ofAll(ctx, rows)
	if err != nil {
		return nil, err
	}
	outcomes := make([]rowfile.Outcome, len(rows))
	c := n.newChunk(len(rows))
	for i, row := range rows {
		o := &outcomes[i]
		way := &ways[i].value
		o.From = way.source
		switch {
		case ways[i].fault != nil:
			o.Status = rowfile.Failed
			o.Fault = ways[i].fault
			continue
		case way.kept:
			o.Status = rowfile.Kept
			continue
		}
		if !c.fits(row) {
			if err := c.move(ctx); err != nil {
				return nil, err
			}
			c = n.newChunk(len(rows) - i)
		}
		c.add(row, way.id, o)
	}
	return outcomes, c.move(ctx)
}

// chunk is the rows of one call to each region.
type chunk struct {
	way     *Native
	rows    []*rowfile.Row
	targets []crypto.KeyID
	results []*rowfile.Outcome
	asking  int // about the bytes of the longer of both requests
	sealing int // bytes that the rows take in the request to the destination
}

// newChunk makes a chunk of at most so many rows.
func (n *Native) newChunk(rows int) *chunk {
	rows = min(rows, wire.MaxRows)
	return &chunk{way: n, rows: make([]*rowfile.Row, 0, rows), targets: make([]crypto.KeyID, 0, rows), results: make([]*rowfile.Outcome, 0, rows)}
}

// chunkRoom is what a request has for rows.
const chunkRoom = wire.MaxBytes - crypto.TransportPublicBytes - crypto.TransportOverhead - crypto.TagKeyBytes - 16

// rowBytes is about what a row takes in either request, at the most.
func rowBytes(row *rowfile.Row) int {
	sealing := row.Sealing()
	return len(row.Blob) + max(len(row.Context.Canonical()), len(sealing.Canonical())) + 32
}

// fits says whether there is room for a row. The first always fits: no blob and context are that large.
func (c *chunk) fits(row *rowfile.Row) bool {
	return len(c.rows) == 0 || len(c.rows) < wire.MaxRows && c.asking+rowBytes(row) <= chunkRoom
}

func (c *chunk) add(row *rowfile.Row, target crypto.KeyID, o *rowfile.Outcome) {
	c.rows = append(c.rows, row)
	c.targets = append(c.targets, target)
	c.results = append(c.results, o)
	sealing := row.Sealing()
	c.asking, c.sealing = c.asking+rowBytes(row), c.sealing+len(target)+2+len(sealing.Canonical())
}

// move moves the rows.
func (c *chunk) move(ctx context.Context) error {
	if len(c.rows) == 0 {
		return nil
	}
	return c.way.underTransport(ctx, func(t nativeTransport) error { return c.moveUnder(ctx, t) })
}

// maxRenewals is how often a call is made again under a renewed transport key: one that is another at each asking is none.
const maxRenewals = 5

// underTransport does what needs the transport key, again if that was renewed meanwhile.
func (n *Native) underTransport(ctx context.Context, do func(nativeTransport) error) error {
	for renewals := 0; ; renewals++ {
		used := *n.transport.Load()
		err := do(used)
		answer, ok := errors.AsType[*client.Error](err)
		if !ok || answer.Status != http.StatusBadRequest || renewals == maxRenewals {
			return err
		}
		if renewed, again := n.renewed(ctx, used); again != nil || !renewed {
			return errors.Join(err, again)
		}
	}
}

// moveUnder moves the rows under a transport key.
func (c *chunk) moveUnder(ctx context.Context, transport nativeTransport) error {
	message, tags, err := c.way.export(ctx, transport, c.rows, c.results, carriesDataKeys)
	if err != nil {
		return err
	}
	body := wire.AppendMessage(make([]byte, 0, 4+len(message)+c.sealing), message)
	asked := make([]int, 0, len(c.rows))
	for i, row := range c.rows {
		if tags[i] == nil {
			continue
		}
		asked = append(asked, i)
		sealing := row.Sealing()
		body = wire.AppendBytes(append(body, c.targets[i][:]...), sealing.Canonical())
	}
	if len(asked) == 0 {
		return nil
	}
	answer, err := c.way.to.CallRows(ctx, "ImportDataKeys", transport.params("From", c.way.from.ID), body)
	if err != nil {
		return err
	}
	r := wire.NewReader(answer)
	for _, i := range asked {
		tag, why := r.Outcome()
		o := c.results[i]
		switch {
		case r.Err() != nil:
		case why != nil:
			o.Status = rowfile.Failed
			o.Fault = &rowfile.RowError{Code: why.Code, Reason: why.Message}
		case string(tag) != string(tags[i]):
			r.Bytes()
			o.Status, o.Fault = rowfile.Failed, rowfile.FaultOf(FaultDiffers, "the new blob holds another data key: it was not written")
		default:
			o.Status, o.Blob = rowfile.Moved, r.Bytes()
			if refused := c.way.to.checkMade(o.Blob, c.targets[i]); refused != nil {
				*o = rowfile.Outcome{From: o.From, Status: rowfile.Failed, Fault: refused}
			}
		}
	}
	return wholeAnswer(r, c.way.to, "ImportDataKeys")
}

// Words of the parameter Carries of ExportDataKeys.
const (
	carriesDataKeys = "data-keys"
	carriesTags     = "tags"
)

// params are the parameters of a batch action. The side is From or To, with the other region.
func (t nativeTransport) params(side, region string) map[string]string {
	return map[string]string{side: region, "TransportKeyVersion": strconv.FormatUint(uint64(t.version), 10)}
}

// export has the source seal the data keys of rows, or the key of their tags alone. It returns the tag of each row that was
// not refused; the others have their outcome.
func (n *Native) export(ctx context.Context, transport nativeTransport, rows []*rowfile.Row, results []*rowfile.Outcome, carries string) (message []byte, tags [][]byte, err error) {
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
	answer, err := n.from.CallRows(ctx, "ExportDataKeys", params, body)
	if err != nil {
		return nil, nil, err
	}
	r := wire.NewReader(answer)
	message = r.Message()
	tags = make([][]byte, len(rows))
	for i := range rows {
		tag, why := r.Outcome()
		tags[i] = tag
		if why != nil {
			results[i].Status = rowfile.Failed
			results[i].Fault = &rowfile.RowError{Code: why.Code, Reason: why.Message}
		}
	}
	return message, tags, wholeAnswer(r, n.from, "ExportDataKeys")
}

// wholeAnswer refuses an answer that is not of the form that was asked for.
func wholeAnswer(r *wire.Reader, of *Region, action string) error {
	if r.Err() != nil || r.More() {
		return fmt.Errorf("%s: the answer of %s is not of its form", of.ID, action)
	}
	return nil
}

// Plan sorts every row by where it is from and where it would go, and has both regions try what each group needs.
func (n *Native) Plan(ctx context.Context, rows rowfile.Format, each func(Failure) error) (*Plan, error) {
	return planRows(ctx, n, n.routes, rows, each)
}

// tryFrom is a dry run of the source's part.
func (n *Native) tryFrom(ctx context.Context, row *rowfile.Row, _ route) error {
	transport := *n.transport.Load()
	body := wire.AppendBytes(nil, transport.public.Bytes())
	body = wire.AppendBytes(wire.AppendBytes(body, row.Blob), row.Context.Canonical())
	params := transport.params("To", n.to.ID)
	params["DryRun"] = "true"
	_, err := n.from.CallRows(ctx, "ExportDataKeys", params, body)
	return dryRun(err)
}

// tryTo is a dry run of the destination's part, with a data key of its own.
func (n *Native) tryTo(ctx context.Context, row *rowfile.Row, way route) error {
	transport := *n.transport.Load()
	sample := crypto.NewTagKey()
	inside := wire.AppendBytes(crypto.NewTagKey(), sample)
	journey := crypto.Journey{From: n.from.ID, To: n.to.ID, Version: transport.version, Purpose: crypto.CarriesDataKeys}
	message, err := transport.public.Seal(journey, inside)
	if err != nil {
		return err
	}
	sealing := row.Sealing()
	body := append(wire.AppendMessage(nil, message), way.id[:]...)
	body = wire.AppendBytes(body, sealing.Canonical())
	params := transport.params("From", n.from.ID)
	params["DryRun"] = "true"
	_, err = n.to.CallRows(ctx, "ImportDataKeys", params, body)
	return dryRun(err)
}
