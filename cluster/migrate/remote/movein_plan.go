package remote

import (
	"context"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"meridian/cluster/migrate"
	"meridian/cluster/migrate/journal"
	"meridian/cluster/migrate/rowfile"
)

// Plan is like [Standard.Plan]. The sample that the source decrypts also finds plaintexts that are empty or too large.
// Where only decryption reveals the keys, the rows outside the sample form one group without a key.
func (m *MoveIn) Plan(ctx context.Context, rows rowfile.Format, each func(journal.Failure) error) (*Plan, error) {
	p := &moveInPlanner{MoveIn: m}
	return planRows(ctx, p, p, rows, each)
}

// moveInPlanner implements [planner] and [planRoutes] for one plan.
type moveInPlanner struct {
	*MoveIn
	unknown int // the rows so far whose keys only decryption reveals

	sourceTrip atomic.Int64 // the duration of a recent call to the source
}

// A plan decrypts the first firstSampleRows rows of unknown keys, and then one in sampleStride.
const (
	firstSampleRows = 200
	sampleStride    = 500
)

// routeAll is [MoveIn.routeAll], and has the source reveal the keys of a sample.
func (p *moveInPlanner) routeAll(ctx context.Context, rows []*rowfile.Row) ([]lookupResult[route], error) {
	routed, err := p.MoveIn.routeAll(ctx, rows)
	for i := 0; i < len(routed) && err == nil; i++ {
		if !needsMove(routed[i]) || !routed[i].value.foreign {
			continue
		}
		p.unknown++
		if p.unknown <= firstSampleRows || p.unknown%sampleStride == 0 {
			routed[i], err = p.sample(ctx, rows[i], routed[i])
		}
	}
	return routed, err
}

func (p *moveInPlanner) lookupCount() int64 { return p.sources.count() + p.targets.count() }

// describeSource lists the aliases that the mapping has seen. The sample shows whether the key is usable.
func (p *moveInPlanner) describeSource(ctx context.Context, key string) (Key, error) {
	names, err := p.from.Names(ctx, key, p.mapping.usesAliases())
	if isForbidden(err) { // rows that name their destination keys need no aliases
		err = nil
	}
	names = slices.DeleteFunc(names, func(name string) bool { return !strings.HasPrefix(name, "alias/") })
	return Key{Names: append([]string{key}, names...)}, err
}

func (p *moveInPlanner) dryRunSource(context.Context, *rowfile.Row, route) error { return nil }

func (p *moveInPlanner) dryRunDestination(ctx context.Context, row *rowfile.Row, rt route) error {
	return p.importer.dryRun(ctx, row, rt.id)
}

func (p *moveInPlanner) tryDecrypt(ctx context.Context, row *rowfile.Row) (*rowfile.RowError, error) {
	routed, err := p.route(ctx, row)
	if err == nil {
		routed, err = p.sample(ctx, row, routed)
	}
	return routed.rowErr, err
}

// sample has the source decrypt a row, and returns the row's completed route.
func (p *moveInPlanner) sample(
	ctx context.Context, row *rowfile.Row, found lookupResult[route],
) (lookupResult[route], error) {
	routed := []lookupResult[route]{found}
	started := time.Now()
	plaintexts, err := p.decryptRouted(ctx, []*rowfile.Row{row}, routed)
	plaintexts.Wipe()
	p.sourceTrip.Store(int64(time.Since(started)))
	return routed[0], err
}

// moveInRowTime is the time that the source, the client and the destination together spend on a row of a batch.
const moveInRowTime = 25 * time.Microsecond

func (p *moveInPlanner) estimate(rows int64, trip time.Duration) Estimate {
	e := estimate(rows, int64(p.BatchSize()), trip, moveInRowTime, 1, 0)
	perCall := int64(min(p.from.RowsPerCall(), p.BatchSize()))
	calls := (rows + perCall - 1) / perCall
	e.Calls = e.Calls/2 + calls
	e.Duration += time.Duration(calls*p.sourceTrip.Load()) / migrate.DefaultParallel
	e.Seconds = e.Duration.Seconds()
	return e
}
