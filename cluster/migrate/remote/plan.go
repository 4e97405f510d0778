package remote

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"meridian/cluster/api/client"
	"meridian/cluster/migrate"
	"meridian/cluster/migrate/journal"
	"meridian/cluster/migrate/rowfile"
	"meridian/cluster/protocol"
	"meridian/crypto"
)

// Plan predicts the result of a run. Planning changes nothing in either region. Permissions are checked by dry runs
// with the first row of each group. A dry run does not notice a wrong encryption context, so the source also decrypts a
// sample of the rows.
type Plan struct {
	Rows    int64   `json:"rows"`
	Kept    int64   `json:"kept"` // already under the target key
	Skipped int64   `json:"skipped"`
	Groups  []Group `json:"groups"` // at most journal.MaxGroups
	// Others is the number of rows in groups beyond that limit. Their permissions are not checked.
	Others   int64             `json:"others,omitempty"`
	Failures []journal.Failure `json:"failures"` // predicted failures; at most journal.MaxReported
	// Omitted is the number of predicted failures beyond that limit.
	Omitted  int64    `json:"failures_cut,omitempty"`
	Failing  int64    `json:"failing"`  // all rows that would fail, including groups with a Problem
	Estimate Estimate `json:"estimate"` // for moving the remaining rows

	method             planner
	routes             planRoutes
	groups             map[string]*Group
	samples            map[sampleKey]*sample
	trip               time.Duration               // the longest pair of dry runs
	unknownKeyFailures int                         // rows of unknown keys that would fail
	each               func(journal.Failure) error // if set, receives the failures instead of Failures
}

// Group is the set of rows that are under one source key version and go to one target key. For foreign blobs the
// version is empty, and so are the keys if only decryption reveals them.
type Group struct {
	Source  string   `json:"source"` // key id
	Names   []string `json:"names"`  // its aliases
	Version string   `json:"version"`
	State   string   `json:"state"`  // of the source key
	Target  string   `json:"target"` // key id in the destination
	To      string   `json:"to"`     // the target as named by the row or the mapping
	Rows    int64    `json:"rows"`
	Problem string   `json:"problem,omitempty"` // why all of the rows would fail; empty if they would be moved

	rowErr *rowfile.RowError // Problem as an error
	trip   time.Duration     // duration of both dry runs
}

// planner is the part of a transfer method that planning needs.
type planner interface {
	dryRunSource(ctx context.Context, row *rowfile.Row, method route) error
	dryRunDestination(ctx context.Context, row *rowfile.Row, method route) error
	// tryDecrypt has the source decrypt a row, and discards the result.
	tryDecrypt(ctx context.Context, row *rowfile.Row) (*rowfile.RowError, error)
	estimate(rows int64, trip time.Duration) Estimate
}

// planRoutes finds the routes of rows for a plan.
type planRoutes interface {
	routeAll(ctx context.Context, rows []*rowfile.Row) ([]lookupResult[route], error)
	// describeSource describes a key of the source. Its errors are for [SplitRowError].
	describeSource(ctx context.Context, key string) (Key, error)
	// lookupCount approximates the calls made to find the routes so far.
	lookupCount() int64
}

// Plan groups the rows by source and target key, and checks each group with a dry run in both regions. If each is not
// nil, it receives the failures and the plan lists none. The rows of a group with a Problem are only counted: each does
// not receive them. An error from each stops the planning.
func (s *Standard) Plan(ctx context.Context, rows rowfile.Format, each func(journal.Failure) error) (*Plan, error) {
	return planRows(ctx, s, s.router, rows, each)
}

// planRows implements Plan for all transfer methods.
func planRows(
	ctx context.Context, method planner, router planRoutes, rows rowfile.Format, each func(journal.Failure) error,
) (*Plan, error) {
	p := &Plan{
		method: method, routes: router, groups: map[string]*Group{}, samples: map[sampleKey]*sample{}, each: each,
	}
	for more := true; more; {
		next, err := readPlanBatch(rows)
		if err := p.addAll(ctx, next); err != nil {
			return nil, err
		}
		more = err == nil
		if !more && err != io.EOF {
			return nil, err
		}
	}
	for _, g := range slices.SortedFunc(maps.Values(p.groups), func(a, b *Group) int {
		return cmp.Or(slices.Compare(a.Names, b.Names), cmp.Compare(a.Source, b.Source), cmp.Compare(b.Rows, a.Rows))
	}) {
		if g.Problem != "" {
			p.Failing += g.Rows
		}
		p.trip = max(p.trip, g.trip)
		p.Groups = append(p.Groups, *g)
	}
	p.Estimate = method.estimate(p.RowsToMove(), p.trip).withLookups(router.lookupCount(), p.trip)
	return p, nil
}

// readPlanBatch reads the next batch of rows. It returns them together with the error that ended the batch, if any.
func readPlanBatch(from rowfile.Format) (rows []*rowfile.Row, err error) {
	for held := int64(0); len(rows) < planBatchRows && held < migrate.MaxBatchBytes; {
		row, err := from.Next()
		if err != nil {
			return rows, err
		}
		rows = append(rows, row)
		held += row.MemoryBytes()
	}
	return rows, nil
}

// planBatchRows is the number of rows that are planned together. Rows are often sorted by tenant, so it takes many to
// have enough keys for concurrent lookups.
const planBatchRows = 8000

// addAll adds a batch of rows to the plan. The lookups and dry runs that they need run concurrently.
func (p *Plan) addAll(ctx context.Context, rows []*rowfile.Row) error {
	readable := slices.DeleteFunc(slices.Clone(rows), func(row *rowfile.Row) bool { return row.Err != nil || row.Skip })
	routed, err := p.routes.routeAll(ctx, readable)
	if err != nil {
		return err
	}
	if s, ok := p.method.(*Standard); ok { // only the standard method has a size limit of its own
		for i, row := range readable {
			if routed[i].rowErr == nil && !routed[i].value.kept {
				routed[i].rowErr = s.checkSize(row)
			}
		}
	}
	if err := p.createGroups(ctx, readable, routed); err != nil {
		return err
	}
	if err := p.checkContexts(ctx, readable, routed); err != nil {
		return err
	}
	for _, row := range rows {
		var rt lookupResult[route]
		if len(readable) > 0 && row == readable[0] {
			rt = routed[0]
			readable = readable[1:]
			routed = routed[1:]
		}
		if err := p.add(ctx, row, rt); err != nil {
			return err
		}
	}
	return nil
}

// createGroups creates and checks the groups that the rows need and the plan lacks, up to [journal.MaxGroups]. It
// leaves out rows of unknown keys, because one such row's result says nothing about the next.
func (p *Plan) createGroups(ctx context.Context, rows []*rowfile.Row, routed []lookupResult[route]) error {
	lookups, ctx := errgroup.WithContext(ctx)
	lookups.SetLimit(migrate.DefaultParallel)
	for i, row := range rows {
		rt := routed[i].value
		groupable := routed[i].rowErr == nil && !rt.kept && rt.source != ""
		if !groupable || p.groups[rt.groupKey()] != nil || len(p.groups) == journal.MaxGroups {
			continue
		}
		g := &Group{}
		p.groups[rt.groupKey()] = g
		lookups.Go(func() error { return p.checkGroup(ctx, g, row, rt) })
	}
	return lookups.Wait()
}

// groupKey identifies the plan group of the rows that take this route.
func (r *route) groupKey() string { return r.source + " " + r.target }

// add counts a row as failing, skipped, kept, part of its group, or in Others. For a row of an unknown key that has no
// group yet, add makes the dry runs itself.
func (p *Plan) add(ctx context.Context, row *rowfile.Row, found lookupResult[route]) error {
	p.Rows++
	if row.Err != nil {
		return p.addFailure(row, row.Err)
	}
	if row.Skip {
		p.Skipped++
		return nil
	}
	rt := found.value
	switch {
	case found.rowErr != nil:
		return p.addFailure(row, found.rowErr)
	case rt.kept:
		p.Kept++
		return nil
	}
	g := p.groups[rt.groupKey()]
	switch {
	case g == nil && len(p.groups) == journal.MaxGroups:
		p.Others++
		return nil
	case g == nil:
		g = &Group{}
		if err := p.checkGroup(ctx, g, row, rt); err != nil {
			return err
		}
		if p.unknownKeyFailures < maxUnknownKeyFailures && g.Problem != "" {
			p.unknownKeyFailures++
			return p.addFailure(row, g.rowErr)
		}
		p.groups[rt.groupKey()] = g
	}
	g.Rows++
	return nil
}

// maxUnknownKeyFailures limits how many failing rows of unknown keys get a dry run each. Later rows share a group.
const maxUnknownKeyFailures = 100

// addFailure counts and reports a row that would fail.
func (p *Plan) addFailure(row *rowfile.Row, rowErr *rowfile.RowError) error {
	p.Failing++
	switch {
	case p.each != nil:
		return p.each(journal.NewFailure(row, rowErr))
	case len(p.Failures) < journal.MaxReported:
		p.Failures = append(p.Failures, journal.NewFailure(row, rowErr))
	default:
		p.Omitted++
	}
	return nil
}

// checkGroup describes a group's source key and does a dry run in both regions with the group's first row. It skips the
// destination if the target is not known yet. A rejection is stored in g.Problem and is not returned as an error.
func (p *Plan) checkGroup(ctx context.Context, g *Group, row *rowfile.Row, rt route) error {
	_, source, _ := strings.Cut(rt.source, "/")
	g.Source, g.Version, _ = strings.Cut(source, "/")
	g.Target = rt.target
	g.To = rt.name
	if g.Source != "" {
		k, err := p.routes.describeSource(ctx, g.Source)
		if err != nil {
			return g.reject(err)
		}
		g.State = k.State
		g.Names = k.Names[1:]
	}
	started := time.Now()
	if err := p.method.dryRunSource(ctx, row, rt); err != nil {
		return g.reject(err)
	}
	if rt.target != "" {
		if err := p.method.dryRunDestination(ctx, row, rt); err != nil {
			return g.reject(err)
		}
	}
	g.trip = time.Since(started)
	return nil
}

// reject records a row error as the problem of the whole group. Any other error is returned and stops the planning.
func (g *Group) reject(err error) error {
	rowErr, err := SplitRowError(err)
	if rowErr != nil {
		g.Problem = rowErr.Error()
		g.rowErr = rowErr
	}
	return err
}

// dryRunSource checks by a dry run that the source would export the row's data key.
func (s *Standard) dryRunSource(ctx context.Context, row *rowfile.Row, _ route) error {
	return s.from.dryRun(ctx, protocol.ActionExportDataKey, exportParams(row, s.transport.public))
}

// dryRunDestination checks by a dry run, with a random data key, that the destination would re-encrypt the row.
func (s *Standard) dryRunDestination(ctx context.Context, row *rowfile.Row, rt route) error {
	public, ok := s.transport.parsed.(*rsa.PublicKey)
	if !ok {
		return errors.New("the transport key is not an RSA key")
	}
	sample := make([]byte, 32)
	rand.Read(sample)
	exported, err := rsa.EncryptOAEP(sha256.New(), rand.Reader, public, sample, nil)
	if err != nil {
		return err
	}
	return s.to.dryRun(
		ctx, protocol.ActionReEncrypt, s.reEncryptParams(base64.StdEncoding.EncodeToString(exported), row, rt.target),
	)
}

// dryRun adds DryRun to params, calls the action, and returns nil if the real call would succeed.
func (r *Region) dryRun(ctx context.Context, action string, params map[string]string) error {
	params["DryRun"] = "true"
	return dryRunResult(r.Call(ctx, action, params, nil))
}

// dryRunResult converts DryRunOperationError, which means that the call would have succeeded, to nil. It converts nil
// to an error, because the region has then ignored DryRun.
func dryRunResult(err error) error {
	if apiErr, ok := errors.AsType[*client.Error](err); ok && apiErr.Code == protocol.CodeDryRunOperationError {
		return nil
	}
	if err == nil {
		return errors.New("the region does not support dry runs: it responded to one with an ordinary success")
	}
	return err
}

// checkSize rejects a row whose data key is too long for the standard method. Another KMS's ciphertext always
// passes, because its size says nothing about the data key's.
func (s *Standard) checkSize(row *rowfile.Row) *rowfile.RowError {
	blob, err := crypto.ParseBlob(row.Blob)
	if err != nil || blob.PlaintextBytes() <= maxExportedBytes {
		return nil
	}
	return rowfile.RowErrorf(
		rowfile.CodeTooLarge, "the plaintext has %d bytes, but the standard method transfers at most %d",
		blob.PlaintextBytes(),
		maxExportedBytes,
	)
}
