package share

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"
)

// ErrBusy says that work was not begun: too much of its owner's waits, or has waited for too long.
var ErrBusy = errors.New("share: work comes faster than it is done")

// groupTime is the time after which no further piece of a group is begun.
const groupTime = 10 * time.Millisecond

// Queue bounds how much work runs at once. Owners take turns, however much of each waits.
type Queue struct {
	Slots    int           // pieces that run at once
	Places   int           // pieces that wait, by the rule of Admits
	Patience time.Duration // after which a piece gives up, unless more of another owner's wait
	// Group is how many pieces of one owner may be done before any of them returns. Waking a thread after each millisecond of
	// RSA costs an eighth of it.
	Group int

	mu               sync.Mutex
	running, waiting int
	lines            []*line // the first has the next turn
}

type line struct {
	owner  Owner
	pieces []*piece // never none
}

type piece struct {
	work func()
	done chan struct{}
}

// Do does work when its turn has come, maybe in another goroutine, or says why it was not begun. The work must not panic.
func (q *Queue) Do(ctx context.Context, owner Owner, work func()) error {
	l, p, err := q.enter(owner, work)
	if err != nil {
		return err
	}
	if p == nil {
		defer q.pass()
		work()
		return nil
	}
	for ended := ctx.Done(); ; {
		select {
		case <-p.done:
			return nil
		case <-ended:
			ended = nil
			if q.leave(l, p, true) {
				return context.Cause(ctx)
			}
		case <-time.After(q.Patience):
			if q.leave(l, p, false) {
				return ErrBusy
			}
		}
	}
}

// enter takes a slot, or returns a place in the owner's line.
func (q *Queue) enter(owner Owner, work func()) (*line, *piece, error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.running < q.Slots {
		q.running++
		return nil, nil, nil
	}
	l := &line{owner: owner}
	p := &piece{work, make(chan struct{})}
	if i := slices.IndexFunc(q.lines, func(l *line) bool { return l.owner == owner }); i >= 0 {
		l = q.lines[i]
	}
	if !Admits(q.Places, q.waiting, len(l.pieces), 1) {
		return nil, nil, ErrBusy
	}
	l.pieces, q.waiting = append(l.pieces, p), q.waiting+1
	if len(l.pieces) == 1 {
		q.lines = append(q.lines, l)
	}
	return l, p, nil
}

// leave takes back a piece that is not begun: in any case, or if no line is longer than its own.
func (q *Queue) leave(l *line, p *piece, inAnyCase bool) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	i := slices.Index(l.pieces, p)
	if i < 0 || !inAnyCase && slices.ContainsFunc(q.lines, func(other *line) bool { return len(other.pieces) > len(l.pieces) }) {
		return false
	}
	l.pieces, q.waiting = slices.Delete(l.pieces, i, i+1), q.waiting-1
	if len(l.pieces) == 0 {
		q.lines = slices.DeleteFunc(q.lines, func(other *line) bool { return other == l })
	}
	return true
}

// pass gives a slot to the next piece, or back.
func (q *Queue) pass() {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.waiting == 0 {
		q.running--
		return
	}
	go q.doGroup(q.next())
}

func (q *Queue) next() (*line, *piece) {
	l := q.lines[0]
	p := q.lines[0].pieces[0]
	l.pieces[0] = nil
	q.lines, l.pieces, q.waiting = q.lines[1:], l.pieces[1:], q.waiting-1
	if len(l.pieces) > 0 {
		q.lines = append(q.lines, l)
	}
	return l, p
}

// doGroup does a piece, and more of its line while no other waits and enough is left to keep the slots busy afterwards.
func (q *Queue) doGroup(l *line, p *piece) {
	defer q.pass() // last, so that the next group runs on this processor and those that are done find another
	for done, began := 1, time.Now(); p != nil; done++ {
		defer close(p.done)
		p.work()
		q.mu.Lock()
		p = nil
		if done < q.Group && len(q.lines) == 1 && len(l.pieces) > done*q.Slots && time.Since(began) < groupTime {
			_, p = q.next()
		}
		q.mu.Unlock()
	}
}
