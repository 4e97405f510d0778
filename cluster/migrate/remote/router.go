package remote

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"sync/atomic"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"

	"meridian/cluster/api/client"
	"meridian/cluster/migrate"
	"meridian/cluster/migrate/rowfile"
	"meridian/cluster/protocol"
	"meridian/crypto"
)

// router decides under which destination key each row is wrapped. It caches its lookups, since a run has few keys.
type router struct {
	from, to *Region
	mapping  Mapping
	targets  targetKeys
	// headersOnly rejects blobs that have no Meridian header.
	headersOnly bool
	// allowsText accepts blobs that hold a text rather than a data key. No region exports those; only Decrypt returns
	// them.
	allowsText bool

	cache     boundedCache[routeKey, lookupResult[route]]
	sources   lookupCache[string]   // source key id -> target name from the mapping; empty if no rule matches
	primaries lookupCache[string]   // key id -> its primary version; only within one region
	hints     lookupCache[struct{}] // key ids found at the start of foreign blobs
	shared    lookupCache[bool]     // key id of another region's blob -> whether the source holds that key too

	nearLookups *semaphore.Weighted // see routeUncached
}

func newRouter(from, to *Region, mapping Mapping) *router {
	return &router{
		from: from, to: to, mapping: mapping, targets: targetKeys{region: to},
		nearLookups: semaphore.NewWeighted(migrate.DefaultParallel),
	}
}

// lookupCount returns the number of cached lookups, which approximates the calls made to find the routes so far.
func (r *router) lookupCount() int64 {
	return r.sources.count() + r.targets.count() + r.hints.count() + r.shared.count() + r.primaries.count()
}

// routeKey holds the parts of a row that determine its route.
type routeKey struct {
	header string // of its blob
	to     string
}

// route names the source and target key of a row.
type route struct {
	source  string           // REGION/KEYID/VERSION of the blob, as far as known
	target  string           // key id in the destination
	name    string           // the target as named by the row or the mapping
	id      crypto.KeyID     // target, parsed
	version crypto.VersionID // the target's primary version; only within one region
	oldKey  string           // the id of the blob's key; only within one region
	kept    bool             // the blob is already under the target key
	// foreign is set for a blob of another service. Only decryption reveals its key, and target may be empty until
	// then.
	foreign bool
}

// route returns a row's route, or a RowError if it has none. An error means that a region could not be queried.
func (r *router) route(ctx context.Context, row *rowfile.Row) (route, *rowfile.RowError, error) {
	a, known := r.cachedRoute(row)
	if !known {
		var err error
		a, err = r.resolve(ctx, row)
		if err != nil {
			return a.value, nil, err
		}
	}
	a = r.withContextOf(row, a)
	return a.value, a.rowErr, nil
}

// CountNeedSource counts the rows whose blobs depend on a key of the source, whether or not a run could move them. The
// lookups for different keys run concurrently.
func (r *router) CountNeedSource(ctx context.Context, rows []*rowfile.Row) (int64, error) {
	byHeader := map[crypto.Header][]*rowfile.Row{}
	for _, row := range rows {
		if len(row.Blob) > 0 {
			blob, _ := crypto.ParseBlob(row.Blob) // foreign blobs share the zero header
			byHeader[blob.Header] = append(byHeader[blob.Header], row)
		}
	}
	var count atomic.Int64
	lookups, ctx := errgroup.WithContext(ctx)
	lookups.SetLimit(migrate.DefaultParallel)
	for header, rows := range byHeader {
		lookups.Go(func() error {
			if header.Region != "" {
				if held, err := r.sourceHolds(ctx, keyRefOf(header)); err != nil || !held {
					return err
				}
			}
			for _, row := range rows {
				rt, rowErr, err := r.route(ctx, row)
				if err != nil {
					return err
				}
				isElsewhere := rowErr != nil && (rowErr.Code == rowfile.CodeRegion || rowErr.Code == rowfile.CodeNoBlob)
				if !rt.kept && !isElsewhere {
					count.Add(1)
				}
			}
			return nil
		})
	}
	err := lookups.Wait()
	return count.Load(), err
}

// routeAll returns the routes of many valid rows. Lookups that miss the cache run concurrently.
func (r *router) routeAll(ctx context.Context, rows []*rowfile.Row) ([]lookupResult[route], error) {
	found := make([]lookupResult[route], len(rows))
	lookups, ctx := errgroup.WithContext(ctx)
	lookups.SetLimit(migrate.DefaultParallel)
	// The first row of each key goes ahead. Otherwise the adjacent rows of one key would fill all slots, and wait
	// together.
	var first, further []int
	type keys struct {
		from crypto.Header
		to   string
	}
	isSeen := map[keys]bool{}
	for i, row := range rows {
		if a, known := r.cachedRoute(row); known {
			found[i] = r.withContextOf(row, a)
			continue
		}
		blob, _ := crypto.ParseBlob(row.Blob) // foreign blobs share the zero header
		pair := keys{blob.Header, row.To}
		if isSeen[pair] {
			further = append(further, i)
		} else {
			isSeen[pair] = true
			first = append(first, i)
		}
	}
	for _, i := range append(first, further...) {
		lookups.Go(func() (err error) {
			found[i].value, found[i].rowErr, err = r.routeUncached(ctx, rows[i])
			return err
		})
	}
	return found, lookups.Wait()
}

// routeUncached is route for one of many concurrent lookups. Each needs a connection, whose TLS handshake costs more
// than several lookups. That pays only at a distance, so with near regions all batches share one limit.
func (r *router) routeUncached(ctx context.Context, row *rowfile.Row) (route, *rowfile.RowError, error) {
	if r.from.liveness.isNear() && r.to.liveness.isNear() {
		if err := r.nearLookups.Acquire(ctx, 1); err != nil {
			return route{}, nil, err
		}
		defer r.nearLookups.Release(1)
	}
	return r.route(ctx, row)
}

// withContextOf applies routeError, except within one region, where a row moves to get another encryption context.
// It also rejects a row that is encoded twice if its new blob would be foreign: verify could not recognize that blob.
func (r *router) withContextOf(row *rowfile.Row, a lookupResult[route]) lookupResult[route] {
	if r.isWithinRegion() && row.ChangesContext() {
		a.value.kept = false
	}
	a.rowErr = routeError(row, a)
	if a.rowErr == nil && row.IsEncodedTwice() && !r.headersOnly && !r.to.isMeridian {
		a.rowErr = rowfile.RowErrorf(
			rowfile.CodeNoBlob, "the ciphertext is encoded twice, and the destination is not Meridian; decode it once",
		)
	}
	return a
}

// routeError returns the error of a row with the given routing result. A row that is already under the target key fails
// if it needs a different encryption context.
func routeError(row *rowfile.Row, a lookupResult[route]) *rowfile.RowError {
	if a.rowErr == nil && a.value.kept && row.ChangesContext() {
		return rowfile.RowErrorf(
			rowfile.CodeContext,
			"the row is already encrypted under the destination key, but not with the requested encryption context",
		)
	}
	return a.rowErr
}

// cachedRoute returns the route of an earlier row with the same blob header and target. The caller must still apply
// withContextOf. Foreign blobs are never cached.
func (r *router) cachedRoute(row *rowfile.Row) (a lookupResult[route], known bool) {
	header, err := crypto.BlobHeader(row.Blob)
	if err != nil {
		return a, false
	}
	r.cache.mu.Lock()
	defer r.cache.mu.Unlock()
	a, known = r.cache.values[routeKey{string(header), row.To}] // a direct map lookup does not copy the header
	return a, known
}

// resolve computes a row's route and, for a Meridian blob, caches it under the blob's header. The result is a row error
// if the blob holds a text that would have to be moved and allowsText is not set.
func (r *router) resolve(ctx context.Context, row *rowfile.Row) (a lookupResult[route], err error) {
	blob, err := crypto.ParseBlob(row.Blob)
	if err != nil {
		a.value, a.rowErr, err = r.routeForeign(ctx, row)
		return a, err
	}
	a.value, a.rowErr, err = r.routeFromKey(ctx, row, keyRefOf(blob.Header))
	if err != nil {
		return a, err
	}
	if a.rowErr == nil && blob.Text && !r.allowsText && !a.value.kept {
		a.rowErr = rowfile.RowErrorf(
			rowfile.CodeText,
			"the ciphertext contains text, not a data key; move it in a separate run with --allow-plaintext",
		)
	}
	if header, err := crypto.BlobHeader(row.Blob); err == nil && len(row.To) <= maxCachedNameBytes {
		r.cache.put(routeKey{string(header), row.To}, a)
	}
	return a, nil
}

const (
	// maxKeyNameBytes is the maximum length of a key id, ARN or alias.
	maxKeyNameBytes = 1024
	// maxCachedNameBytes is the length of the longest name that is cached. It bounds memory if every row names a
	// different key.
	maxCachedNameBytes = 256
)

// keyRef identifies the key version that a blob is under. For a foreign blob the version, or both key and version, may
// be empty.
type keyRef struct{ region, key, version string }

func keyRefOf(h crypto.Header) keyRef {
	return keyRef{h.Region, h.KeyID.String(), h.VersionID.String()}
}

// name returns REGION/KEYID/VERSION, REGION/KEYID if the version is unknown, or "" if the key is unknown.
func (u keyRef) name() string {
	switch {
	case u.key == "":
		return ""
	case u.version == "":
		return u.region + "/" + u.key
	}
	return u.region + "/" + u.key + "/" + u.version
}

// routeFromKey returns the route of a row whose blob is under the given, possibly incomplete, key reference. The row's
// own To takes precedence over the mapping. A blob of the destination region is kept if it is under the target key. Any
// other blob is rejected unless the source can decrypt it.
func (r *router) routeFromKey(ctx context.Context, row *rowfile.Row, ref keyRef) (route, *rowfile.RowError, error) {
	found := route{source: ref.name()}
	if only := r.mapping.Only; only != nil && ref.region == only.Destination && !only.Has(ref.key) {
		found.target = ref.key
		found.kept = true
		return found, nil, nil
	}
	inSource, err := r.sourceHolds(ctx, ref)
	if err != nil {
		return found, nil, err
	}
	if !inSource && ref.region != r.to.ID {
		return found, rowfile.RowErrorf(rowfile.CodeRegion, "the ciphertext belongs to region %s", ref.region), nil
	}
	name := row.To
	if name == "" {
		var rowErr *rowfile.RowError
		name, rowErr, err = r.mappedName(ctx, ref, inSource)
		if rowErr != nil || err != nil {
			return found, rowErr, err
		}
	}
	target, rowErr, err := r.targets.resolve(ctx, name)
	if rowErr != nil || err != nil {
		return found, rowErr, err
	}
	found.target = target
	found.name = name
	found.id, _ = crypto.ParseKeyID(target) // another service's ids may not parse
	if r.isWithinRegion() {
		return r.completeWithinRegion(ctx, row, ref, found)
	}
	// The version is ignored, so that a rotation of the target key does not turn moved rows into failures.
	found.kept = ref.region == r.to.ID && ref.key == target
	if !inSource && !found.kept {
		return found, rowfile.RowErrorf(
			rowfile.CodeRegion,
			"the ciphertext already belongs to the destination region %s, but under a different key", ref.region,
		), nil
	}
	return found, nil, nil
}

// sourceHolds reports whether the source has the key of a blob: the blob is the source's own, or its key is replicated
// there. A key that the source refuses to describe counts as absent.
func (r *router) sourceHolds(ctx context.Context, ref keyRef) (bool, error) {
	if ref.region == r.from.ID {
		return true, nil
	}
	if !r.from.isMeridian || ref.version == "" {
		return false, nil
	}
	isReplicated, _, err := r.shared.lookup(ref.key, func() (bool, error) {
		k, err := r.from.probeKey(ctx, ref.key)
		if IsCorrupt(err) { // the source may have the key, so the row fails for the real cause
			return ref.region != r.to.ID, nil
		}
		return k.isReplicated, err
	})
	return isReplicated, err
}

// mappedName returns the target name that the mapping assigns to a source key. A blob from the destination region maps
// to its own key, unless the source holds that key too and a rule matches it. Within one region, so does every blob
// that no rule moves.
func (r *router) mappedName(ctx context.Context, ref keyRef, inSource bool) (string, *rowfile.RowError, error) {
	if !inSource {
		return ref.key, nil, nil
	}
	if ref.key == "" {
		return "", rowfile.RowErrorf(
			rowfile.CodeNoTarget, "the row names no destination key, and %s does not report which key encrypted it",
			ref.region,
		), nil
	}
	name, rowErr, err := r.sources.lookup(ref.key, func() (name string, err error) {
		names := []string{ref.key}
		if r.mapping.usesAliases() {
			aliases, err := r.from.listAliases(ctx, ref.key)
			if IsCorrupt(err) {
				return "", errCorruptAliases(ref.key)
			}
			if err != nil {
				return "", err
			}
			names = append(names, aliases...)
		}
		if r.isWithinRegion() {
			return r.mapping.targetWithinRegion(names), nil
		}
		name, _ = r.mapping.Target(names)
		return name, nil
	})
	if name == "" && rowErr == nil && err == nil {
		if ref.region == r.to.ID {
			return ref.key, nil, nil
		}
		rowErr = errUnmapped(ref.key)
	}
	return name, rowErr, err
}

// errUnmapped returns the error of a row that has no destination key.
func errUnmapped(key string) *rowfile.RowError {
	return rowfile.RowErrorf(
		rowfile.CodeNoTarget, "the row names no destination key, and no mapping matches key %s; add a rule with --map", key,
	)
}

// errCorruptAliases returns the error of a row whose mapping needs a corrupt record. The key itself may be intact.
func errCorruptAliases(key string) *rowfile.RowError {
	return rowfile.RowErrorf(
		protocol.CodeServiceUnavailableTemporary,
		"key %s or its list of aliases is corrupt; to move the row without that list, use only key ids as FROM in --map", key,
	)
}

// targetKeys looks up the keys of the destination.
type targetKeys struct {
	region              *Region
	lookupCache[string] // name -> key id
}

// resolve returns the id of the destination key with the given name.
func (t *targetKeys) resolve(ctx context.Context, name string) (string, *rowfile.RowError, error) {
	find := func() (string, error) {
		k, err := t.region.describeKey(ctx, name)
		if rowErr, _ := SplitRowError(err); rowErr != nil && isDenied(rowErr) {
			// A region does not reveal which keys exist to a caller with access to only some.
			return "", rowfile.RowErrorf(rowErr.Code, "%s; or the key does not exist there", strings.TrimSuffix(rowErr.Reason, "."))
		}
		return k.ID, err
	}
	switch {
	case len(name) > maxKeyNameBytes:
		return "", rowfile.RowErrorf(
			rowfile.CodeNoTarget, "the destination key name is invalid: a key name has at most %d bytes", maxKeyNameBytes,
		), nil
	case len(name) > maxCachedNameBytes:
		id, err := find()
		rowErr, err := SplitRowError(err)
		return id, rowErr, err
	}
	return t.lookup(name, find)
}

// describeSource implements [planRoutes].
func (r *router) describeSource(ctx context.Context, key string) (Key, error) {
	return r.from.Key(ctx, key)
}

// SplitRowError separates an API error that concerns one row from an error that must stop the run. Status 400, 403, 404
// and 409 fail only the row, even for a missing permission. The exceptions are errors that every row would get: a bad
// access key, token, signature or timestamp, an unknown action, and a region that does not allow exports. A corrupt
// record also fails only the row.
func SplitRowError(err error) (*rowfile.RowError, error) {
	if rowErr, ok := errors.AsType[*rowfile.RowError](err); ok {
		return rowErr, nil
	}
	var apiErr *client.Error
	if !errors.As(err, &apiErr) {
		return nil, err
	}
	switch apiErr.Status {
	case http.StatusBadRequest, http.StatusNotFound, http.StatusConflict, http.StatusForbidden:
	default:
		if !IsCorrupt(err) {
			return nil, err
		}
	}
	switch apiErr.Code {
	case protocol.CodeForbiddenExportNotAllowed, protocol.CodeInvalidAccessKeyIdNotFound,
		protocol.CodeForbiddenAccessKey, protocol.CodeInvalidSecurityTokenExpired,
		protocol.CodeExchangeDenied, protocol.CodeOIDCTokenExpired, protocol.CodeOIDCTokenInvalid,
		protocol.CodeSignatureDoesNotMatch, protocol.CodeInvalidTimeStampExpired, protocol.CodeInvalidActionNotFound,
		protocol.CodeInvalidVersion:
		return nil, err
	}
	return &rowfile.RowError{Code: apiErr.Code, Reason: apiErr.Message}, nil
}
