// Package unused is the sample for TestAnalysisFindsUnusedCode.
package unused

import (
	"io"
	"sync"
	"sync/atomic"
)

const Limit = 3

func Forgotten() {}

type queue struct {
	items    map[int]bool
	names    map[int]string
	wake     chan struct{}
	done     chan struct{}
	length   atomic.Int64
	isClosed atomic.Bool
	workers  sync.WaitGroup
}

func (q *queue) add(item, priority, _ int) {
	q.items[item] = q.names[item] == "" && !q.isClosed.Load()
	q.length.Add(1)
	q.wake <- struct{}{}
}

func (q *queue) flush() {}

func (q *queue) Close() error {
	<-q.done
	return nil
}

func init() {
	q := &queue{items: map[int]bool{}, names: map[int]string{}, wake: make(chan struct{}), done: make(chan struct{})}
	q.workers.Go(func() { q.add(1, 2, 3) })
	io.Closer(q).Close()
}
