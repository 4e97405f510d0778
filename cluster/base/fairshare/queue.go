package fairshare

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"
)

// ErrBusy means that a task was not started, because its owner has too many tasks waiting or it waited too long.
var ErrBusy = errors.New("share: the queue is overloaded")

// maxBatchTime is the time after which a batch starts no further task.
const maxBatchTime = 10 * time.Millisecond

// Queue bounds the number of tasks that run concurrently. Waiting owners are served round-robin, however many tasks
// each has queued.
type Queue struct {
	Slots      int           // the number of tasks that may run concurrently
	MaxWaiting int           // the capacity for waiting tasks, shared according to Admits
	MaxWait    time.Duration // a task fails after waiting this long, unless another owner has more waiting
	// MaxBatch is how many tasks of one owner may run back to back before their callers are woken. Waking a thread
	// after each millisecond of RSA would add an eighth to its cost.
	MaxBatch int
	// NewestTurns is how many of the newest tasks run after each regular turn. In a long queue, the callers of the
	// oldest tasks are about to give up, so serving only those would waste all the work.
	NewestTurns int

	mu               sync.Mutex
	running, waiting int
	backlogs         []*backlog // in round-robin order; the first is served next
	turns            int        // counts the tasks that have started since waitingSince
	waitingSince     time.Time  // when the queue was last empty
}

// Backlog returns the number of waiting tasks, and for how long there have been some without a break.
func (q *Queue) Backlog() (waiting int, age time.Duration) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.waiting == 0 {
		return 0, 0
	}
	return q.waiting, time.Since(q.waitingSince)
}

// backlog holds the waiting tasks of one owner.
type backlog struct {
	owner Owner
	tasks []*queuedTask // not empty while the backlog is in Queue.backlogs
}

type queuedTask struct {
	work func()
	done chan struct{}
}

// Do runs work once a slot is free, possibly in another goroutine, and waits for it to finish. If it returns an error,
// which is ErrBusy or the cause of ctx, work was not started. ctx only ends the wait for a slot: if a slot is free,
// work runs even if ctx is already done. work must not panic.
func (q *Queue) Do(ctx context.Context, owner Owner, work func()) error {
	b, task, err := q.enqueue(owner, work)
	if err != nil {
		return err
	}
	if task == nil {
		defer q.releaseSlot()
		work()
		return nil
	}
	canceled := ctx.Done()
	for {
		select {
		case <-task.done:
			return nil
		case <-canceled:
			canceled = nil // if the task has already started, keep waiting for it
			if q.withdraw(b, task, true) {
				return context.Cause(ctx)
			}
		case <-time.After(q.MaxWait):
			if q.withdraw(b, task, false) {
				return ErrBusy
			}
		}
	}
}

// enqueue takes a free slot for the caller and returns a nil task. If no slot is free, it appends a task to the owner's
// backlog, or returns ErrBusy.
func (q *Queue) enqueue(owner Owner, work func()) (*backlog, *queuedTask, error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.running < q.Slots {
		q.running++
		return nil, nil, nil
	}
	b := &backlog{owner: owner}
	task := &queuedTask{work, make(chan struct{})}
	if i := slices.IndexFunc(q.backlogs, func(b *backlog) bool { return b.owner == owner }); i >= 0 {
		b = q.backlogs[i]
	}
	if !Admits(q.MaxWaiting, q.waiting, len(b.tasks), 1) {
		return nil, nil, ErrBusy
	}
	b.tasks = append(b.tasks, task)
	if q.waiting == 0 {
		q.waitingSince = time.Now()
		q.turns = 0
	}
	q.waiting++
	if len(b.tasks) == 1 {
		q.backlogs = append(q.backlogs, b)
	}
	return b, task, nil
}

// withdraw removes a task that has not started, and reports whether it did. Unless force is set, it leaves the task
// queued if another owner has a longer backlog.
func (q *Queue) withdraw(b *backlog, task *queuedTask, force bool) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	i := slices.Index(b.tasks, task)
	isLonger := func(other *backlog) bool { return len(other.tasks) > len(b.tasks) }
	if i < 0 || !force && slices.ContainsFunc(q.backlogs, isLonger) {
		return false
	}
	b.tasks = slices.Delete(b.tasks, i, i+1)
	q.waiting--
	if len(b.tasks) == 0 {
		q.backlogs = slices.DeleteFunc(q.backlogs, func(other *backlog) bool { return other == b })
	}
	return true
}

// releaseSlot hands the caller's slot to the next waiting task, which it runs in a new goroutine. If no task is
// waiting, it frees the slot.
func (q *Queue) releaseSlot() {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.waiting == 0 {
		q.running--
		return
	}
	go q.runBatch(q.dequeue())
}

// dequeue takes the next task. The caller holds mu.
func (q *Queue) dequeue() (*backlog, *queuedTask) {
	isRegular := q.turns%(q.NewestTurns+1) == 0
	q.turns++
	if isRegular {
		return q.dequeueOldest()
	}
	return q.dequeueNewest()
}

// dequeueNewest takes the last task of the last backlog. That belongs to a new owner, or to the one that has just had a
// regular turn, so owners with long backlogs get equal shares.
func (q *Queue) dequeueNewest() (*backlog, *queuedTask) {
	b := q.backlogs[len(q.backlogs)-1]
	last := len(b.tasks) - 1
	task := b.tasks[last]
	b.tasks = slices.Delete(b.tasks, last, last+1)
	q.waiting--
	if last == 0 {
		q.backlogs = q.backlogs[:len(q.backlogs)-1]
	}
	return b, task
}

// dequeueOldest takes the first task of the first backlog and moves that backlog to the end.
func (q *Queue) dequeueOldest() (*backlog, *queuedTask) {
	b := q.backlogs[0]
	task := q.backlogs[0].tasks[0]
	b.tasks[0] = nil
	q.backlogs = q.backlogs[1:]
	b.tasks = b.tasks[1:]
	q.waiting--
	if len(b.tasks) > 0 {
		q.backlogs = append(q.backlogs, b)
	}
	return b, task
}

// runBatch runs task, and then further tasks of the same backlog while no other owner is waiting and enough tasks
// remain to keep all slots busy afterwards, within MaxBatch and maxBatchTime. Only at the end does it wake their
// callers and release the slot.
func (q *Queue) runBatch(b *backlog, task *queuedTask) {
	// This runs last, so that the next batch stays on this processor and the woken callers move to another.
	defer q.releaseSlot()
	started := time.Now()
	for done := 1; task != nil; done++ {
		defer close(task.done)
		task.work()
		q.mu.Lock()
		task = nil
		onlyOwner := len(q.backlogs) == 1
		if done < q.MaxBatch && onlyOwner && len(b.tasks) > done*q.Slots && time.Since(started) < maxBatchTime {
			_, task = q.dequeue()
		}
		q.mu.Unlock()
	}
}
