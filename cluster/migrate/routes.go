package migrate

import (
	"context"
	"errors"
	"net/http"

	"golang.org/x/sync/errgroup"

	"meridian/cluster/api/client"
	"meridian/cluster/migrate/rowfile"
	"meridian/crypto"
)

// routes finds out under which key a row is to be sealed. What it has asked for once it remembers: a run has few keys.
type routes struct {
	from, to *Region
	mapping  Mapping
	// headersOnly: blobs without a header of Meridian are none.
	headersOnly bool
	// texts: what was sealed as a text is carried too. No region exports it: only Decrypt gives it back.
	texts bool

	known   remembered[routeOf, answerOf[route]]
	sources memory[string]   // key id -> the name that the mapping gives its blobs; empty: none
	targets memory[string]   // name -> id of the destination's key
	hints   memory[struct{}] // key ids that blobs of another service begin with
}

func newRoutes(from, to *Region, mapping Mapping) *routes {
	return &routes{from: from, to: to, mapping: mapping}
}

// questions is about how many calls it took to find the routes so far.
func (r *routes) questions() int64 { return r.sources.count() + r.targets.count() + r.hints.count() }

// routeOf is what decides about a row's route.
type routeOf struct {
	header string // of its blob
	to     string
}

// route is where a row goes.
type route struct {
	source string       // REGION/KEYID/VERSION of its blob, or as much of that as is known
	target string       // id of the key in the destination
	name   string       // of the target, as the row or the mapping has it
	id     crypto.KeyID // of the target
	kept   bool         // it is sealed under the target already
	// unread: the blob is another service's. Only who opens it knows what it is under, and target may be missing until then.
	unread bool
}

// of returns the route of a row, or why it has none. An error is of a region that cannot be asked.
func (r *routes) of(ctx context.Context, row *rowfile.Row) (route, *rowfile.RowError, error) {
	a, known := r.recall(row)
	if !known {
		var err error
		a, err = r.byHeader(ctx, row)
		if err != nil {
			return a.value, nil, err
		}
	}
	return a.value, refusedFor(row, a), nil
}

// ofAll is of for many rows that can be read. Where a region has to be asked, it is asked for many at once.
func (r *routes) ofAll(ctx context.Context, rows []*rowfile.Row) ([]answerOf[route], error) {
	found := make([]answerOf[route], len(rows))
	asking, ctx := errgroup.WithContext(ctx)
	asking.SetLimit(DefaultParallel)
	for i, row := range rows {
		if a, known := r.recall(row); known {
			found[i] = answerOf[route]{a.value, refusedFor(row, a)}
			continue
		}
		asking.Go(func() (err error) {
			found[i].value, found[i].fault, err = r.of(ctx, row)
			return err
		})
	}
	return found, asking.Wait()
}

// refusedFor is what is wrong with a row whose route is known.
func refusedFor(row *rowfile.Row, a answerOf[route]) *rowfile.RowError {
	if a.fault == nil && a.value.kept && row.NewContext() {
		return rowfile.FaultOf(rowfile.FaultContext, "it is sealed under the destination's key already, and in another context than it is to have")
	}
	return a.fault
}

// recall finds the route of earlier rows whose blobs had this one's header.
func (r *routes) recall(row *rowfile.Row) (a answerOf[route], known bool) {
	header, err := crypto.BlobHeader(row.Blob)
	if err != nil {
		return a, false
	}
	r.known.mu.Lock()
	defer r.known.mu.Unlock()
	a, known = r.known.values[routeOf{string(header), row.To}] // here it costs no copy of the header
	return a, known
}

// byHeader finds the route of all rows whose blobs have this one's header.
func (r *routes) byHeader(ctx context.Context, row *rowfile.Row) (a answerOf[route], err error) {
	blob, err := crypto.ParseBlob(row.Blob)
	if err != nil {
		a.value, a.fault, err = r.foreign(ctx, row)
		return a, err
	}
	a.value, a.fault, err = r.find(ctx, row, underOf(blob.Header))
	if err != nil {
		return a, err
	}
	if a.fault == nil && blob.Text && !r.texts && !a.value.kept {
		a.fault = rowfile.FaultOf(rowfile.FaultText, "it holds a text, and no data key; a run of its own with --allow-plaintext moves it")
	}
	if header, err := crypto.BlobHeader(row.Blob); err == nil && len(row.To) <= maxKeptName {
		r.known.remember(routeOf{string(header), row.To}, a)
	}
	return a, nil
}

const (
	// maxKeyName is the most bytes that an id, ARN or alias may have.
	maxKeyName = 1024
	// maxKeptName is the most of one that is remembered: rows may name what they like, each another.
	maxKeptName = 256
)

// under is what a blob is sealed under. Of another service's blob the version may be missing, or all but the region.
type under struct{ region, key, version string }

func underOf(h crypto.Header) under { return under{h.Region, h.KeyID.String(), h.VersionID.String()} }

// name is REGION/KEYID/VERSION without what is missing; empty without a key.
func (u under) name() string {
	switch {
	case u.key == "":
		return ""
	case u.version == "":
		return u.region + "/" + u.key
	}
	return u.region + "/" + u.key + "/" + u.version
}

// find is of for a row whose blob is under a key that is known, as far as it is.
func (r *routes) find(ctx context.Context, row *rowfile.Row, at under) (route, *rowfile.RowError, error) {
	found := route{source: at.name()}
	if at.region != r.from.ID && at.region != r.to.ID {
		return found, rowfile.FaultOf(rowfile.FaultRegion, "it was sealed in region %s", at.region), nil
	}
	name := row.To
	if name == "" {
		var refused *rowfile.RowError
		var err error
		name, refused, err = r.mapped(ctx, at)
		if refused != nil || err != nil {
			return found, refused, err
		}
	}
	if len(name) > maxKeyName {
		return found, rowfile.FaultOf(rowfile.FaultNoTarget, "what is named for it to be sealed under is no key: no name of one has more than %d bytes", maxKeyName), nil
	}
	target, refused, err := r.target(ctx, name)
	if refused != nil || err != nil {
		return found, refused, err
	}
	found.target = target
	found.name = name
	found.id, _ = crypto.ParseKeyID(target) // of another service it may have another form
	// Under an older version as well: a rotation meanwhile makes nothing of what was moved a failure.
	found.kept = at.region == r.to.ID && at.key == target
	if at.region == r.to.ID && !found.kept {
		return found, rowfile.FaultOf(rowfile.FaultRegion, "it was sealed in region %s, where it is to go, under another key", at.region), nil
	}
	return found, nil, nil
}

// mapped returns the name that the mapping gives a key of the source. A blob of the destination names its key itself.
func (r *routes) mapped(ctx context.Context, at under) (string, *rowfile.RowError, error) {
	if at.region == r.to.ID {
		return at.key, nil, nil
	}
	if at.key == "" {
		return "", rowfile.FaultOf(rowfile.FaultNoTarget, "the row names no key to seal it under, and %s does not say which key it is under", at.region), nil
	}
	name, refused, err := r.sources.ask(at.key, func() (name string, err error) {
		names := []string{at.key}
		if r.mapping.byAlias() {
			aliases, err := r.from.aliases(ctx, at.key)
			if err != nil {
				return "", err
			}
			names = append(names, aliases...)
		}
		name, _ = r.mapping.Target(names)
		return name, nil
	})
	if name == "" && refused == nil && err == nil {
		refused = rowfile.FaultOf(rowfile.FaultNoTarget, "the row names no key to seal it under, and no mapping fits key %s", at.key)
	}
	return name, refused, err
}

// target finds the id of the key that a name means in the destination.
func (r *routes) target(ctx context.Context, name string) (string, *rowfile.RowError, error) {
	find := func() (string, error) {
		k, err := r.to.describe(ctx, name)
		return k.ID, err
	}
	if len(name) > maxKeptName {
		id, err := find()
		refused, err := refusal(err)
		return id, refused, err
	}
	return r.targets.ask(name, find)
}

// refusal tells the answer of a region about a row apart from an error that ends the run: one about who is asking, which
// every row would get.
func refusal(err error) (*rowfile.RowError, error) {
	var answer *client.Error
	if !errors.As(err, &answer) {
		return nil, err
	}
	switch answer.Status {
	case http.StatusBadRequest, http.StatusNotFound, http.StatusConflict, http.StatusForbidden:
	default:
		return nil, err
	}
	switch answer.Code {
	case "Forbidden.ExportNotAllowed", "InvalidAccessKeyId.NotFound", "Forbidden.AccessKey", "SignatureDoesNotMatch", "InvalidTimeStamp.Expired",
		"InvalidAction.NotFound", "InvalidVersion":
		return nil, err
	}
	return &rowfile.RowError{Code: answer.Code, Reason: answer.Message}, nil
}
