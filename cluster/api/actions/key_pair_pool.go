package actions

import (
	"context"
	"sync/atomic"
	"time"

	"meridian/cluster"
	"meridian/cluster/fairshare"
	"meridian/cluster/wait"
	"meridian/crypto"
)

// poolFillInterval is how long the pool waits before it fills, unless a pair is taken. The delay gives other work
// priority at startup.
const poolFillInterval = 10 * time.Second

// keyPairPool generates RSA key pairs, one request at a time, and keeps a few in advance. A pair takes 0.1 s on average
// and sometimes seconds. The pool has its own queue, so that signatures never wait for it.
type keyPairPool struct {
	workQueue
	generate func(crypto.Algorithm) (*crypto.PrivateKey, error)
	ready    map[crypto.Algorithm]chan *crypto.PrivateKey
	running  context.Context
	// stop ends the filling and the waiting. A generation in progress cannot be interrupted, and is not waited for.
	stop    context.CancelFunc
	taken   chan struct{} // wakes fill when a pair was taken
	callers atomic.Int32  // the number of callers that found no pair ready
}

// newKeyPairPool creates a pool and starts the goroutine that fills it until stop is called.
func newKeyPairPool(generate func(crypto.Algorithm) (*crypto.PrivateKey, error)) *keyPairPool {
	s := &keyPairPool{
		workQueue: workQueue{fairshare.Queue{Slots: 1, MaxWaiting: MaxQueuedPairs, MaxWait: MaxWait}, "requests for RSA keys"},
		generate:  generate,
		taken:     make(chan struct{}, 1),
		ready: map[crypto.Algorithm]chan *crypto.PrivateKey{
			crypto.AlgorithmRSA2048: make(chan *crypto.PrivateKey, 4),
			crypto.AlgorithmRSA3072: make(chan *crypto.PrivateKey, 2),
		},
	}
	s.running, s.stop = context.WithCancel(context.Background())
	go s.fill()
	return s
}

// fill keeps the pool full until it is stopped. It takes no slot of the queue, because a caller could otherwise time
// out behind a slow pair of another size. It pauses while callers generate their own pairs, and after an error, which
// those callers will get too.
func (s *keyPairPool) fill() {
	for wait.Sleep(s.running, poolFillInterval, s.taken) == nil {
		for a, ready := range s.ready {
			for len(ready) < cap(ready) && s.callers.Load() == 0 && s.running.Err() == nil {
				pair, err := s.generate(a)
				if err != nil {
					break
				}
				ready <- pair
			}
		}
	}
}

// NewKeyPair returns a new key pair that no other call gets. An RSA pair comes from the pool if one is ready. Otherwise
// the call queues to generate the RSA pair, and may fail because of throttling or Drain.
func (c *Call) NewKeyPair(ctx context.Context, a crypto.Algorithm) (pair *crypto.PrivateKey, err error) {
	s := c.service.pairs
	if s.ready[a] == nil {
		return s.generate(a)
	}
	select {
	case pair = <-s.ready[a]:
		wait.Signal(s.taken)
		return pair, nil
	default:
	}
	s.callers.Add(1)
	defer s.callers.Add(-1)
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(s.running, func() { cancel(cluster.ErrStopped) })()
	err = c.runQueued(ctx, &s.workQueue, c.Owner(), func() (err error) {
		pair, err = s.generate(a)
		return err
	})
	return pair, err
}
