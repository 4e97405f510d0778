package migrate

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
	"meridian/cluster/migrate/rowfile"
	"meridian/crypto"
)

// Plan is what a run would do. Making one changes nothing in either region, and opens nothing: rights are tried by dry
// runs, with the first row of each group.
type Plan struct {
	Rows    int64   `json:"rows"`
	Kept    int64   `json:"kept"` // they are where they are to go
	Skipped int64   `json:"skipped"`
	Groups  []Group `json:"groups"` // at most maxGroups
	// Others is how many rows are of further groups. They are counted together, and no rights are tried for them.
	Others   int64     `json:"others,omitempty"`
	Failures []Failure `json:"failures"` // rows that would fail, as far as that shows without opening them; at most MaxPlanned
	// Cut is how many more such rows there are.
	Cut      int64    `json:"failures_cut,omitempty"`
	Failing  int64    `json:"failing"`  // how many rows would fail, those of groups with a problem included
	Estimate Estimate `json:"estimate"` // of moving the rest

	way       planner
	routes    *routes
	groups    map[string]*Group
	trip      time.Duration       // the longest that a try took both regions
	strangers int                 // rows of unknown keys that would fail
	each      func(Failure) error // is given the rows that would fail, in the place of Failures; nil: nobody
}

// MaxPlanned bounds the rows that a plan lists.
const MaxPlanned = 10_000

// Group is the rows that were sealed under one version of a key and go to one key. Of blobs of another service the version
// is empty, and the keys are if only opening tells them.
type Group struct {
	Source  string   `json:"source"` // key id
	Names   []string `json:"names"`  // its aliases
	Version string   `json:"version"`
	State   string   `json:"state"`  // of the source key
	Target  string   `json:"target"` // key id in the destination
	To      string   `json:"to"`     // as the row or the mapping names it
	Rows    int64    `json:"rows"`
	Problem string   `json:"problem,omitempty"` // why none of them would be moved; empty: they would be

	refused *rowfile.RowError // Problem
	trip    time.Duration     // that the tries took both regions
}

// planner is a way as far as a plan needs it. Each try tells what a dry run of one side's part says.
type planner interface {
	tryFrom(ctx context.Context, row *rowfile.Row, way route) error
	tryTo(ctx context.Context, row *rowfile.Row, way route) error
	estimate(rows int64, trip time.Duration) Estimate
}

// Plan sorts every row by where it is from and where it would go, and has both regions try what each group needs. each, if
// not nil, is called with every row that would fail, as it is found, and the plan lists none then. An error of each ends it.
func (s *Standard) Plan(ctx context.Context, rows rowfile.Format, each func(Failure) error) (*Plan, error) {
	return planRows(ctx, s, s.routes, rows, each)
}

// planRows makes the plan of a way.
func planRows(ctx context.Context, way planner, routes *routes, rows rowfile.Format, each func(Failure) error) (*Plan, error) {
	p := &Plan{way: way, routes: routes, groups: map[string]*Group{}, each: each}
	for more := true; more; {
		some, err := nextRows(rows)
		if err := p.addAll(ctx, some); err != nil {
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
	p.Estimate = way.estimate(p.Rows-p.Kept-p.Skipped-p.Failing, p.trip).asking(routes.questions(), p.trip) // a run tries others as well
	return p, nil
}

// nextRows reads rows that are looked at together, with an error if there are no more behind them.
func nextRows(from rowfile.Format) (rows []*rowfile.Row, err error) {
	for held := int64(0); len(rows) < plannedAtOnce && held < maxBatchBytes; {
		row, err := from.Next()
		if err != nil {
			return rows, err
		}
		rows, held = append(rows, row), held+row.Held()
	}
	return rows, nil
}

// plannedAtOnce is how many rows a plan looks at together.
const plannedAtOnce = 500

// addAll puts rows where they belong. Where the regions have to be asked, they are asked for many at once.
func (p *Plan) addAll(ctx context.Context, rows []*rowfile.Row) error {
	readable := slices.DeleteFunc(slices.Clone(rows), func(row *rowfile.Row) bool { return row.Fault != nil || row.Skip })
	ways, err := p.routes.ofAll(ctx, readable)
	if err != nil {
		return err
	}
	if s, ok := p.way.(*Standard); ok { // the others carry all, or the destination says what it takes
		for i, row := range readable {
			if ways[i].fault == nil && !ways[i].value.kept {
				ways[i].fault = s.tooLarge(row)
			}
		}
	}
	if err := p.newGroups(ctx, readable, ways); err != nil {
		return err
	}
	for _, row := range rows {
		var way answerOf[route]
		if len(readable) > 0 && row == readable[0] {
			way = ways[0]
			readable = readable[1:]
			ways = ways[1:]
		}
		if err := p.add(ctx, row, way); err != nil {
			return err
		}
	}
	return nil
}

// newGroups makes the groups that rows need and that are not there yet, but for rows of unknown keys: what is said of one
// of these need not be so of the next.
func (p *Plan) newGroups(ctx context.Context, rows []*rowfile.Row, ways []answerOf[route]) error {
	asking, ctx := errgroup.WithContext(ctx)
	asking.SetLimit(DefaultParallel)
	for i, row := range rows {
		way := ways[i].value
		if ways[i].fault != nil || way.kept || way.source == "" || p.groups[way.group()] != nil || len(p.groups) == maxGroups {
			continue
		}
		g := &Group{}
		p.groups[way.group()] = g
		asking.Go(func() error { return p.fill(ctx, g, row, way) })
	}
	return asking.Wait()
}

// group tells the rows apart that a plan counts together.
func (r *route) group() string { return r.source + " " + r.target }

// add puts a row where it belongs.
func (p *Plan) add(ctx context.Context, row *rowfile.Row, found answerOf[route]) error {
	p.Rows++
	if row.Fault != nil {
		return p.fails(row, row.Fault)
	}
	if row.Skip {
		p.Skipped++
		return nil
	}
	way := found.value
	switch {
	case found.fault != nil:
		return p.fails(row, found.fault)
	case way.kept:
		p.Kept++
		return nil
	}
	g := p.groups[way.group()]
	switch {
	case g == nil && len(p.groups) == maxGroups:
		p.Others++
		return nil
	case g == nil:
		g = &Group{}
		if err := p.fill(ctx, g, row, way); err != nil {
			return err
		}
		if p.strangers < maxStrangers && g.Problem != "" {
			p.strangers++
			return p.fails(row, g.refused)
		}
		p.groups[way.group()] = g
	}
	g.Rows++
	return nil
}

// maxStrangers bounds the rows of unknown keys that the source is asked about one by one.
const maxStrangers = 100

// fails counts a row that would not be moved, and names it.
func (p *Plan) fails(row *rowfile.Row, why *rowfile.RowError) error {
	p.Failing++
	switch {
	case p.each != nil:
		return p.each(failureOf(row, why))
	case len(p.Failures) < MaxPlanned:
		p.Failures = append(p.Failures, failureOf(row, why))
	default:
		p.Cut++
	}
	return nil
}

// fill describes the keys of a group and tries, with its first row, whether both regions would do their part.
func (p *Plan) fill(ctx context.Context, g *Group, row *rowfile.Row, way route) error {
	_, source, _ := strings.Cut(way.source, "/")
	g.Source, g.Version, _ = strings.Cut(source, "/")
	g.Target = way.target
	g.To = way.name
	if g.Source != "" {
		k, err := p.routes.from.Key(ctx, g.Source)
		if err != nil {
			return g.refuse(err)
		}
		g.State = k.State
		g.Names = k.Names[1:]
	}
	began := time.Now()
	if err := p.way.tryFrom(ctx, row, way); err != nil {
		return g.refuse(err)
	}
	if way.target != "" {
		if err := p.way.tryTo(ctx, row, way); err != nil {
			return g.refuse(err)
		}
	}
	g.trip = time.Since(began)
	return nil
}

// refuse notes why no row of a group would be moved, or returns the error that ends the plan.
func (g *Group) refuse(err error) error {
	refused, err := refusal(err)
	if refused != nil {
		g.Problem = refused.Error()
		g.refused = refused
	}
	return err
}

// tryFrom is a dry run of the source's part.
func (s *Standard) tryFrom(ctx context.Context, row *rowfile.Row, _ route) error {
	return s.from.try(ctx, "ExportDataKey", exporting(row, s.transport.public))
}

// tryTo is a dry run of the destination's part, with a data key of its own.
func (s *Standard) tryTo(ctx context.Context, row *rowfile.Row, way route) error {
	public, ok := s.transport.parsed.(*rsa.PublicKey)
	if !ok {
		return errors.New("the transport key is no RSA key")
	}
	sample := make([]byte, 32)
	rand.Read(sample)
	exported, err := rsa.EncryptOAEP(sha256.New(), rand.Reader, public, sample, nil)
	if err != nil {
		return err
	}
	return s.to.try(ctx, "ReEncrypt", s.taking(base64.StdEncoding.EncodeToString(exported), row, way.target))
}

// try has a region judge a call by a dry run.
func (r *Region) try(ctx context.Context, action string, params map[string]string) error {
	params["DryRun"] = "true"
	return dryRun(r.Call(ctx, action, params, nil))
}

// dryRun turns the answer of a dry run that would have succeeded into none.
func dryRun(err error) error {
	if answer, ok := errors.AsType[*client.Error](err); ok && answer.Code == "DryRunOperationError" {
		return nil
	}
	if err == nil {
		return errors.New("a dry run was answered with success: the region does not know dry runs")
	}
	return err
}

// tooLarge refuses a data key that the way cannot carry.
func (s *Standard) tooLarge(row *rowfile.Row) *rowfile.RowError {
	blob, err := crypto.ParseBlob(row.Blob)
	if err != nil || blob.PlaintextBytes() <= maxExported {
		return nil
	}
	return rowfile.FaultOf(rowfile.FaultTooLarge, "its content has %d bytes, and the standard way carries %d", blob.PlaintextBytes(), maxExported)
}
