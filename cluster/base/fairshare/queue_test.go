package fairshare

import (
	"context"
	"maps"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// outcome is the result of a task, and the time from its submission until that result.
type outcome struct {
	took time.Duration
	err  error
}

// submitTasks queues tasks in order, each of which runs for the given time.
func submitTasks(ctx context.Context, q *Queue, owner Owner, tasks int, each time.Duration) chan outcome {
	done, began := make(chan outcome, tasks), time.Now()
	for range tasks {
		go func() {
			err := q.Do(ctx, owner, func() { time.Sleep(each) })
			done <- outcome{time.Since(began), err}
		}()
		synctest.Wait()
	}
	return done
}

// wantOutcomes waits for all tasks, and checks how many had each outcome. For example, {4 * ms, nil}: 2 means that two
// tasks succeeded 4 ms after their submission.
func wantOutcomes(t *testing.T, done chan outcome, want map[outcome]int) {
	t.Helper()
	got := map[outcome]int{}
	for range cap(done) {
		got[<-done]++
	}
	if !maps.Equal(got, want) {
		t.Errorf("the outcomes are %v, want %v", got, want)
	}
}

const ms = time.Millisecond

// A client that floods the queue must not starve another. The queue runs one task at a time, and each takes 2 ms.
//
// The client "other" queues 3 tasks, and the client "flood" queues 100. Of those 100, 33 exceed the limit for one
// client and are rejected immediately. The two clients then take turns, until the last 66 tasks of "flood" time out
// after MaxWait. No task of "other" times out, because only the client with the most waiting tasks is subject to
// MaxWait.
func TestOwnersTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := &Queue{Slots: 1, MaxWaiting: 80, MaxWait: 7 * ms, MaxBatch: 8}
		running := submitTasks(t.Context(), q, "flood", 1, 2*ms)
		other := submitTasks(t.Context(), q, "other", 3, 2*ms)
		time.Sleep(ms / 2)
		flood := submitTasks(t.Context(), q, "flood", 100, 2*ms)
		wantOutcomes(t, running, map[outcome]int{{2 * ms, nil}: 1})
		wantOutcomes(t, other, map[outcome]int{{4 * ms, nil}: 1, {8 * ms, nil}: 1, {10 * ms, nil}: 1})
		wantOutcomes(t, flood, map[outcome]int{{0, ErrBusy}: 33, {5*ms + ms/2, nil}: 1, {7 * ms, ErrBusy}: 66})
	})
}

// Tasks of the same client (owner) run in batches, and the goroutines that wait for one batch are woken together. A
// batch is limited in size and in time.
func TestTasksOfOneOwnerRunInBatches(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := &Queue{Slots: 1, MaxWaiting: 80, MaxWait: time.Hour, MaxBatch: 4}
		// The first task runs alone. The other ten run in batches of 4, 3, 2 and 1, which shrink as the queue empties.
		wantOutcomes(t, submitTasks(t.Context(), q, "a", 11, ms),
			map[outcome]int{{ms, nil}: 1, {5 * ms, nil}: 4, {8 * ms, nil}: 3, {10 * ms, nil}: 2, {11 * ms, nil}: 1})
		synctest.Wait()
		// Tasks that each take the whole maxBatchTime of 10 ms run one by one.
		wantOutcomes(t, submitTasks(t.Context(), q, "a", 4, maxBatchTime),
			map[outcome]int{{10 * ms, nil}: 1, {20 * ms, nil}: 1, {30 * ms, nil}: 1, {40 * ms, nil}: 1})
	})
}

// Seven tasks of 2 ms share two slots and a deadline of 3 ms. The two that are running at the deadline must finish, and
// the three that still wait must fail.
func TestDeadlineEndsOnlyTasksThatHaveNotStarted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 3*ms)
		defer cancel()
		q := &Queue{Slots: 2, MaxWaiting: 80, MaxWait: time.Hour}
		wantOutcomes(t, submitTasks(ctx, q, "a", 7, 2*ms),
			map[outcome]int{{2 * ms, nil}: 2, {4 * ms, nil}: 2, {3 * ms, context.DeadlineExceeded}: 3})
	})
}

func TestConcurrentTasksNeverExceedTheSlotsAndLeakNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := &Queue{Slots: 3, MaxWaiting: 16, MaxWait: 4 * ms, MaxBatch: 4}
		var running atomic.Int32
		var all sync.WaitGroup
		for caller := range 24 {
			all.Go(func() {
				for i := range 100 {
					ctx, cancel := context.WithTimeout(t.Context(), time.Duration(i%9)*ms)
					done := false
					err := q.Do(ctx, Owner(strconv.Itoa(caller%3)), func() {
						if running.Add(1) > 3 {
							t.Error("more work than slots")
						}
						time.Sleep(ms)
						running.Add(-1)
						done = true
					})
					cancel()
					if done != (err == nil) {
						t.Errorf("the work ran: %v, and the error is %v; want no error exactly if it ran", done, err)
					}
				}
			})
		}
		all.Wait()
		synctest.Wait()
		if q.running != 0 || q.waiting != 0 || len(q.backlogs) != 0 {
			t.Errorf("%d running tasks, %d waiting tasks and %d backlogs are left; want none",
				q.running, q.waiting, len(q.backlogs))
		}
	})
}

// With NewestTurns set to 2, each regular turn, which runs one client's oldest task, is followed by two turns for the
// newest tasks. Those go to the same client if it has more tasks, and otherwise to the last client in the queue. Each
// key of the table lists the tasks as they arrive, while the only slot is busy. Its value is the order in which they run.
func TestNewestTurnsStarveNoTaskAndNoOwner(t *testing.T) {
	for arrivals, want := range map[string]string{ // A task's letter names its client, so "a1" belongs to client "a".
		"a1 a2 a3 a4 a5 a6":       "a1 a6 a5 a2 a4 a3",
		"a1 b1 c1 d1 e1 f1":       "a1 f1 e1 b1 d1 c1",
		"a1 a2 a3 a4 b1 b2 b3 b4": "a1 a4 a3 b1 b4 b3 a2 b2",
	} {
		synctest.Test(t, func(t *testing.T) {
			q := &Queue{Slots: 1, MaxWaiting: 100, MaxWait: time.Hour, NewestTurns: 2}
			go q.Do(t.Context(), "first", func() { time.Sleep(time.Minute) })
			synctest.Wait()
			var order []string
			tasks := strings.Fields(arrivals)
			for _, task := range tasks {
				go q.Do(t.Context(), Owner(task[:1]), func() { order = append(order, task) })
				time.Sleep(time.Second)
			}
			if waiting, age := q.Backlog(); waiting != len(tasks) || age != time.Duration(waiting)*time.Second {
				t.Errorf("%d tasks have waited for %v, want %d and as many seconds", waiting, age, len(tasks))
			}
			time.Sleep(time.Minute)
			if waiting, age := q.Backlog(); waiting != 0 || age != 0 {
				t.Errorf("in the end, %d tasks have waited for %v", waiting, age)
			}
			if got := strings.Join(order, " "); got != want {
				t.Errorf("the tasks ran in the order %s, want %s", got, want)
			}
		})
	}
}
