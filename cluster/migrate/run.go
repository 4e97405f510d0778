package migrate

import (
	"context"
	"errors"
	"os"
	"time"

	"golang.org/x/sync/semaphore"

	"meridian/cluster/migrate/journal"
	"meridian/cluster/migrate/rowfile"
	"meridian/cluster/migrate/undo"
)

// Method transfers the data keys of rows from one region to another. It is safe for concurrent use.
type Method interface {
	// BatchSize returns the preferred number of rows for one call of Move.
	BatchSize() int
	// Move transfers valid rows and returns an outcome for each. It is responsible for waiting for unreachable regions.
	// An error stops the run, and none of these rows are written.
	Move(ctx context.Context, rows []*rowfile.Row) ([]rowfile.Outcome, error)
}

// TrafficSource reports the calls made to a region. A run records them in its journal, and slows down when the region
// throttles.
type TrafficSource interface {
	Traffic() journal.Traffic
}

// Config describes a run.
type Config struct {
	Header  journal.Header
	Journal string   // path; if empty, the run keeps no journal and cannot be resumed
	Store   RowStore // not yet begun; Run closes it
	Method  Method
	Tool    string // version of the program, recorded in the journal
	// Rules are applied to each row before it is moved.
	Rules Rules
	// Shard selects the rows to move. The other rows are read and passed over.
	Shard Shard
	// Parallel is the maximum number of batches in flight; the default is [DefaultParallel]. The run lowers the limit
	// while a region is throttling.
	Parallel int
	Regions  []TrafficSource // the regions that Method calls
	// Unordered writes batches as they finish. [rowfile.Columns.Numbered] records each row's position in the input.
	Unordered bool
	// BeforeBatch, if not nil, is called before each batch is read and may block to pause the run. An error stops the
	// run.
	BeforeBatch func(ctx context.Context) error
	// Stop, if not nil, is called one or more times when no more rows are needed, so that it can interrupt a blocked
	// read.
	Stop func()
	// CheckpointInterval is the longest time between checkpoints. The default is one second.
	CheckpointInterval time.Duration
	// MaxFailures stops the run when more rows than this have failed. Zero means no limit.
	MaxFailures int64
	// MaxFailureRate stops the run when more than this fraction of the rows so far has failed. It applies after
	// [MinRowsForRate] rows. Zero means no limit.
	MaxFailureRate float64
	// Progress, if not nil, is called with each checkpoint, from one goroutine.
	Progress func(journal.Checkpoint)
	// Failed, if not nil, receives the failed rows before the checkpoint that covers them. It is called from one
	// goroutine and must not keep the slice, which the run reuses.
	Failed func([]journal.Failure)
	// AlreadyDone, if not nil, is called if an earlier start has finished the run and no row had to be moved again.
	AlreadyDone func(journal.History)
	// CountNeedSource, if not nil, is used by the final check of a run in place.
	CountNeedSource SourceCounter
	// Checked, if not nil, receives the result of that check.
	Checked func(Check)
}

// DefaultParallel is the default number of concurrent calls.
const DefaultParallel = 16

// MinRowsForRate is the number of rows after which [Config.MaxFailureRate] applies.
const MinRowsForRate = 500

var (
	// ErrTooManyFailures means that a run exceeded MaxFailures or MaxFailureRate.
	ErrTooManyFailures = errors.New("too many rows failed")
	// ErrStopped means that a run was interrupted. Starting it again resumes it.
	ErrStopped = errors.New("stopped before the end; run the same command to resume")
)

// Run moves every row of cfg.Store, resuming from the journal if there is one. It returns the last checkpoint, and an
// error unless the run is done. When ctx is canceled, Run first finishes the batches in flight.
//
// Run returns [ErrStopped], [ErrTooManyFailures], [ErrNoContexts], [journal.ErrInputChanged], [journal.ErrOtherRun],
// [journal.ErrCorrupt], [undo.ErrRolledBack], [undo.ErrNotKept], or an error of the method, the store or the disk.
func Run(ctx context.Context, cfg Config) (last journal.Checkpoint, err error) {
	defer func() { err = errors.Join(err, cfg.Store.Close()) }()
	if _, keeps := cfg.Store.(contextKeeper); !keeps && len(cfg.Rules.Contexts) > 0 {
		return journal.Checkpoint{}, ErrNoContexts
	}
	if cfg.Parallel <= 0 {
		cfg.Parallel = DefaultParallel
	}
	if cfg.CheckpointInterval <= 0 {
		cfg.CheckpointInterval = time.Second
	}
	r := &runner{cfg: cfg, inFlight: semaphore.NewWeighted(maxInFlightBytes)}
	if s, ok := cfg.Store.(inPlaceStore); ok && s.IsInPlace() && cfg.Journal != "" {
		r.inPlace = s
	}
	if err := r.open(ctx); err != nil || r.last.Done {
		return r.last, err
	}
	err = r.move(ctx)
	if err == nil && r.inPlace != nil {
		err = r.finishInPlace(ctx)
	}
	if r.journal != nil {
		err = errors.Join(err, r.journal.Close())
	}
	return r.last, err
}

// runner holds the state of one call of Run.
type runner struct {
	cfg      Config
	journal  *journal.Journal // nil if the run keeps none
	inPlace  inPlaceStore     // nil unless the store replaces its rows in place
	resumed  bool             // an earlier start did not finish
	last     journal.Checkpoint
	inFlight *semaphore.Weighted // bytes held by the rows in flight

	read    int64 // number of the last row that this process has read
	readErr error // why reading stopped: io.EOF or a read error

	written  journal.Checkpoint   // covers all rows written so far; Output is updated only by a sync
	failures []journal.Failure    // since the last checkpoint
	groups   journal.GroupCounter // since the last checkpoint

	locked      []lockedRow // covered by written.Rows, but neither written nor counted yet
	lockedSince time.Time   // since when locked has not been empty
}

// open prepares the store and the journal for a new run, or resumes those of an earlier start. If the run is already
// done, open only calls checkStillDone and closes the journal again.
func (r *runner) open(ctx context.Context) (err error) {
	if r.cfg.Journal == "" {
		return r.cfg.Store.Begin(ctx, journal.History{})
	}
	var history journal.History
	r.journal, history, err = journal.Open(r.cfg.Journal, r.cfg.Header)
	if errors.Is(err, os.ErrNotExist) {
		return r.create(ctx)
	}
	if err != nil {
		return err
	}
	r.last = history.Last()
	if r.last.Done {
		return errors.Join(r.checkStillDone(ctx, history), r.journal.Close())
	}
	if err := r.cfg.Store.Begin(ctx, history); err != nil {
		return errors.Join(err, r.journal.Close())
	}
	r.written = r.last
	r.resumed = true
	return r.recordStart()
}

// checkStillDone returns an error if a finished run has since been rolled back, or if the store can tell that its input
// or output has changed. A rollback also clears r.last.Done. A run in place repeats its final check.
func (r *runner) checkStillDone(ctx context.Context, h journal.History) error {
	rollbackStatus, err := undo.ReadStatus(r.cfg.Journal, r.cfg.Header, h)
	if rollbackStatus.Begun {
		r.last.Done = false
		err = errors.Join(undo.ErrRolledBack, err)
	}
	if err != nil {
		return err
	}
	if m, ok := r.cfg.Store.(unchangedChecker); ok {
		if err := m.CheckUnchanged(ctx, h); err != nil {
			return err
		}
	}
	if r.inPlace != nil {
		if check, err := r.checkFinished(ctx, h); err != nil || check.MovedAgain > 0 {
			return err
		}
	}
	if r.cfg.AlreadyDone != nil {
		r.cfg.AlreadyDone(h)
	}
	return nil
}

// create starts a new run. The store is begun first, so that a journal never exists without its output.
func (r *runner) create(ctx context.Context) (err error) {
	if err := r.cfg.Store.Begin(ctx, journal.History{}); err != nil {
		return err
	}
	r.journal, err = journal.Create(r.cfg.Journal, r.cfg.Header)
	if err != nil {
		return err
	}
	return r.recordStart()
}

// recordStart appends a Start entry for this process to the journal. If that fails, it closes the journal.
func (r *runner) recordStart() error {
	if err := r.journal.Start(journal.Start{
		At: journal.Now(), Tool: r.cfg.Tool, Parallel: r.cfg.Parallel,
	}); err != nil {
		return errors.Join(err, r.journal.Close())
	}
	return nil
}
