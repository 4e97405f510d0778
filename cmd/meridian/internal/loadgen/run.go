package loadgen

import (
	"context"
	"errors"
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// Case is one kind of call in the workload. It has one signer per endpoint, in the order of Config.Endpoints.
type Case struct {
	Signers []*Signer
	Request []byte // if set, it is sent unchanged and Signers is not used
	Weight  int    // the case's relative share of the calls
	// Check, if set, examines the body of each response with status 200. An error makes the call count as failed. Check
	// is called concurrently.
	Check func(body []byte) error
}

// Config describes a load run.
type Config struct {
	Endpoints   []Endpoint // connections are spread over them
	Cases       []Case
	Connections int
	// Roaming groups the connections into callers that each have one connection per endpoint and use them round-robin.
	// Otherwise every connection is a caller.
	Roaming bool
	// Reconnect opens a new connection for each call.
	Reconnect bool
	// The run ends after Duration or after Count calls, whichever comes first. Zero disables a limit.
	Duration time.Duration
	Count    int64
	// Rate is the number of calls to start per second, whether or not earlier calls have completed (an open loop). Zero
	// selects a closed loop, in which each caller starts a call when its previous call has completed.
	Rate    float64
	Timeout time.Duration // per call
	Done    *atomic.Int64 // optional; incremented whenever a call completes
}

// CaseResult holds the measurements of one case.
type CaseResult struct {
	Latency Histogram        // of successful calls, measured from their scheduled start
	Errors  map[string]int64 // counts by API error code or kind of connection failure
	// PartialItems counts the items that succeeded in batches that failed because of their other items.
	PartialItems int64
}

// Failed returns the number of failed calls.
func (r *CaseResult) Failed() (n int64) {
	for _, count := range r.Errors {
		n += count
	}
	return n
}

// Result holds the measurements of a run.
type Result struct {
	Cases   []CaseResult
	Elapsed time.Duration // from the start of the run to the last response
	Unsent  int64         // at a fixed rate: calls that were scheduled but never started
}

// Calls returns the number of completed calls, including failed ones.
func (r *Result) Calls() (n int64) {
	for i := range r.Cases {
		n += int64(r.Cases[i].Latency.Count()) + r.Cases[i].Failed()
	}
	return n
}

// CPUPerCall divides a CPU time by the number of calls, including failed ones, and returns the result in microseconds.
// It returns 0 if there were no calls.
func (r *Result) CPUPerCall(used time.Duration) float64 {
	if n := r.Calls(); n > 0 {
		return used.Seconds() * 1e6 / float64(n)
	}
	return 0
}

// lateStartGrace is how long after the end of a fixed-rate run overdue calls may still be started.
const lateStartGrace = 10 * time.Second

// Run generates load until cfg's duration or count is reached. If ctx is done first, it returns the partial result
// without an error. It fails only if no connection at all can be opened at the start. cfg needs at least one endpoint,
// case and connection, and a positive Timeout.
func Run(ctx context.Context, cfg Config) (*Result, error) {
	workers, err := dialWorkers(ctx, cfg)
	if err != nil {
		return nil, err
	}
	sched := &scheduler{cfg: cfg, start: time.Now()}
	var running sync.WaitGroup
	connsPerCaller := 1
	if cfg.Roaming {
		connsPerCaller = len(cfg.Endpoints)
	}
	for caller := range slices.Chunk(workers, connsPerCaller) {
		running.Go(func() { runCaller(ctx, sched, caller) })
	}
	running.Wait()
	result := &Result{Cases: make([]CaseResult, len(cfg.Cases))}
	last := sched.start
	for _, w := range workers {
		if w.conn != nil {
			_ = w.conn.Close() // nothing is in flight
		}
		if w.lastResponse.After(last) {
			last = w.lastResponse
		}
		for i := range w.results {
			result.Cases[i].merge(&w.results[i])
		}
	}
	result.Elapsed = last.Sub(sched.start)
	if cfg.Rate > 0 && ctx.Err() == nil {
		result.Unsent = max(0, cfg.scheduledCalls()-result.Calls())
	}
	return result, nil
}

func (r *CaseResult) merge(other *CaseResult) {
	r.Latency.Merge(&other.Latency)
	r.PartialItems += other.PartialItems
	for code, n := range other.Errors {
		if r.Errors == nil {
			r.Errors = map[string]int64{}
		}
		r.Errors[code] += n
	}
}

// dialWorkers creates one worker per connection and dials them concurrently. It fails if all dials fail. Otherwise a
// worker without a connection dials again on its next call.
func dialWorkers(ctx context.Context, cfg Config) ([]*worker, error) {
	workers := make([]*worker, cfg.Connections)
	failures := make([]error, cfg.Connections)
	var dialing sync.WaitGroup
	total := 0
	for _, c := range cfg.Cases {
		total += c.Weight
	}
	for i := range workers {
		w := &worker{
			cfg:         &cfg,
			endpoint:    i % len(cfg.Endpoints),
			totalWeight: total,
			random:      rand.New(rand.NewPCG(uint64(i), 1)),
			results:     make([]CaseResult, len(cfg.Cases)),
		}
		workers[i] = w
		dialing.Go(func() { w.conn, failures[i] = Dial(ctx, cfg.Endpoints[w.endpoint]) })
	}
	dialing.Wait()
	for _, err := range failures {
		if err == nil {
			return workers, nil
		}
	}
	return nil, failures[0]
}

// scheduler decides when each call starts. All callers share it.
type scheduler struct {
	cfg   Config
	start time.Time
	next  atomic.Int64
}

// wait blocks until the next call is due and returns its intended start time. In a closed loop that is now. At a fixed
// rate it is the call's slot in the schedule, even if that has passed, so that latency includes the time spent queued.
// ok is false when the run is over.
func (s *scheduler) wait(ctx context.Context) (intended time.Time, ok bool) {
	now := time.Now()
	i := s.next.Add(1) - 1
	if ctx.Err() != nil || s.cfg.Count > 0 && i >= s.cfg.Count {
		return now, false
	}
	if s.cfg.Rate <= 0 {
		return now, s.cfg.Duration <= 0 || now.Sub(s.start) < s.cfg.Duration
	}
	offset := time.Duration(float64(i) / s.cfg.Rate * float64(time.Second))
	if s.cfg.Duration > 0 && offset >= s.cfg.Duration {
		return now, false
	}
	intended = s.start.Add(offset)
	early := intended.Sub(now)
	switch {
	case early > 0:
		timer := time.NewTimer(early)
		defer timer.Stop()
		select {
		case <-timer.C:
		case <-ctx.Done():
			return intended, false
		}
	case s.cfg.Duration > 0 && now.Sub(s.start) > s.cfg.Duration+lateStartGrace:
		return intended, false
	}
	return intended, true
}

// scheduledCalls returns the number of calls that a complete fixed-rate run starts.
func (c *Config) scheduledCalls() int64 {
	if c.Rate <= 0 || c.Duration <= 0 {
		return c.Count
	}
	n := int64(math.Ceil(c.Duration.Seconds() * c.Rate))
	if c.Count > 0 {
		n = min(n, c.Count)
	}
	return n
}

// worker holds one connection and the results of the calls made on it.
type worker struct {
	cfg          *Config
	endpoint     int // index into cfg.Endpoints
	conn         *Conn
	random       *rand.Rand
	totalWeight  int
	request      []byte
	results      []CaseResult
	lastResponse time.Time
}

// redialDelay is the pause after a failed dial.
const redialDelay = 50 * time.Millisecond

// runCaller makes one call at a time, using the workers round-robin, until the run is over.
func runCaller(ctx context.Context, sched *scheduler, workers []*worker) {
	for n := rand.IntN(len(workers)); ; n++ {
		w := workers[n%len(workers)]
		intended, ok := sched.wait(ctx)
		if !ok {
			return
		}
		i := w.pickCase()
		err := w.call(ctx, i)
		now := time.Now()
		if err != nil && ctx.Err() != nil {
			return // the run was canceled, which is not the server's failure
		}
		w.lastResponse = now
		if err == nil {
			w.results[i].Latency.Record(now.Sub(intended))
		} else {
			w.recordFailure(i, err)
		}
		if w.cfg.Done != nil {
			w.cfg.Done.Add(1)
		}
	}
}

// pickCase returns the index of a random case, chosen by weight.
func (w *worker) pickCase() int {
	if len(w.cfg.Cases) == 1 {
		return 0
	}
	n := w.random.IntN(w.totalWeight)
	for i, c := range w.cfg.Cases {
		n -= c.Weight
		if n < 0 {
			return i
		}
	}
	return 0
}

// apiError is a response with a status other than 200.
type apiError struct{ code string }

func (e *apiError) Error() string { return e.code }

// checkError is a response that Case.Check rejected.
type checkError struct{ error }

func (e *checkError) Unwrap() error { return e.error }

// call makes one call of case i, and first reconnects if necessary. After a failed dial it pauses for redialDelay
// before it returns the error.
func (w *worker) call(ctx context.Context, i int) error {
	if w.conn == nil {
		conn, err := Dial(ctx, w.cfg.Endpoints[w.endpoint])
		if err != nil {
			select {
			case <-time.After(redialDelay):
			case <-ctx.Done():
			}
			return err
		}
		w.conn = conn
	}
	c := &w.cfg.Cases[i]
	request := c.Request
	if request == nil {
		w.request = c.Signers[w.endpoint].Append(w.request[:0], time.Now())
		request = w.request
	}
	status, body, err := w.conn.Do(request, w.cfg.Timeout)
	if err != nil || w.cfg.Reconnect {
		_ = w.conn.Close() // the result of the call says more
		w.conn = nil
	}
	if err != nil && !errors.Is(err, errClosing) {
		return err
	}
	if status != 200 {
		return &apiError{errorCode(status, body)}
	}
	if c.Check != nil {
		if err := c.Check(body); err != nil {
			return &checkError{err}
		}
	}
	return nil
}
