package remote

import (
	"time"

	"meridian/cluster/migrate"
	wire "meridian/cluster/protocol/rows"
)

// Estimate is the approximate cost of moving the planned rows at the default parallelism.
type Estimate struct {
	Calls    int64         `json:"calls"` // to both regions together
	Duration time.Duration `json:"-"`
	// Seconds is Duration for JSON output.
	Seconds float64 `json:"seconds"`
}

const (
	// rsaTime is the time that a node needs for one RSA-2048 private key operation. A node runs few of them
	// concurrently.
	rsaTime = 3500 * time.Microsecond
	// nativeRowTime is the time that a node spends on a row with the native method. nativeClientTime is the time that
	// the migration client spends on it; the client reads and writes rows sequentially.
	nativeRowTime    = 4 * time.Microsecond
	nativeClientTime = 10 * time.Microsecond
)

// estimate returns the network time plus the nodes' processing time, or the client's own processing time if that is
// longer. trip is the duration of one call to each region.
func estimate(rows, batch int64, trip, rowTime time.Duration, nodes int, clientTime time.Duration) Estimate {
	calls := (rows + batch - 1) / batch
	waiting := trip * time.Duration(calls) / migrate.DefaultParallel
	working := rowTime * time.Duration(rows) / time.Duration(max(nodes, 1))
	took := max(waiting+working, clientTime*time.Duration(rows))
	return Estimate{Calls: 2 * calls, Duration: took, Seconds: took.Seconds()}
}

// withLookups adds the calls that look up the rows' keys. Each goes to one region and so takes half of trip. An
// estimate without calls is returned unchanged.
func (e Estimate) withLookups(calls int64, trip time.Duration) Estimate {
	if e.Calls == 0 {
		return e
	}
	e.Calls += calls
	e.Duration += trip * time.Duration(calls) / (2 * migrate.DefaultParallel)
	e.Seconds = e.Duration.Seconds()
	return e
}

// TakeAtLeast lengthens the estimate for a run that something else than the regions slows down.
func (p *Plan) TakeAtLeast(d time.Duration) {
	p.Estimate.Duration = max(p.Estimate.Duration, d)
	p.Estimate.Seconds = p.Estimate.Duration.Seconds()
}

// LimitRate lengthens the estimate for a run that is limited to a number of rows per second.
func (p *Plan) LimitRate(rows int) {
	p.TakeAtLeast(time.Duration(float64(p.RowsToMove()) / float64(rows) * float64(time.Second)))
}

// RowsToMove includes the rows in Others, because a run attempts them too.
func (p *Plan) RowsToMove() int64 { return p.Rows - p.Kept - p.Skipped - p.Failing }

func (s *Standard) estimate(rows int64, trip time.Duration) Estimate {
	return estimate(rows, 1, trip, rsaTime, len(s.to.clients), 0)
}

func (p *Plaintext) estimate(rows int64, trip time.Duration) Estimate {
	return estimate(rows, 1, trip, 0, 1, 0)
}

func (n *Native) estimate(rows int64, trip time.Duration) Estimate {
	return estimate(rows, wire.MaxRows, trip, nativeRowTime, len(n.to.clients), nativeClientTime)
}
