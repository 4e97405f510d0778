package table

import (
	"context"
	"slices"
	"time"
)

// tune measures the distance to the server, and takes the connections for it. Its queries only affect speed, and a
// server may deny them. So after an error, the table keeps its single connection, and the first statement that matters
// reports a lasting problem.
func (d *sqlDatabase) tune(ctx context.Context, l *lanes) {
	ctx, cancel := context.WithTimeout(ctx, openTimeout)
	defer cancel()
	if trip, err := d.roundTrip(ctx); err == nil {
		l.trip = trip
		d.takeConnections(ctx, l)
	}
}

// takeConnections allows a connection for each lane and one for the pages, but at most a quarter of the free ones.
func (d *sqlDatabase) takeConnections(ctx context.Context, l *lanes) {
	const own = 1 // the connection that asks
	if free, err := d.freeConnections(ctx); err == nil {
		l.connections = max(min(l.wanted()+1, (free+own)/4), 1)
		d.limitConnections(l.connections)
	}
}

// limitConnections sets the most connections that are open at once. No caller asks for a connection while it holds one.
func (d *sqlDatabase) limitConnections(n int) {
	d.pool.SetMaxOpenConns(n)
	d.pool.SetMaxIdleConns(n)
}

func (d *sqlDatabase) dropConnections() {
	d.pool.SetMaxIdleConns(0)
	d.pool.SetMaxIdleConns(d.pool.Stats().MaxOpenConnections)
}

// roundTrip returns the time that the server needs for a trivial query. It takes the best of several, because a busy
// machine only ever adds time.
func (d *sqlDatabase) roundTrip(ctx context.Context) (time.Duration, error) {
	var times [3]time.Duration
	for i := range times {
		started := time.Now()
		if _, err := d.pool.ExecContext(ctx, "SELECT 1"); err != nil {
			return 0, err
		}
		times[i] = time.Since(started)
	}
	return slices.Min(times[:]), nil
}
