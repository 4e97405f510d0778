package actions

import (
	"context"
	"sync/atomic"
	"time"

	"meridian/cluster/base/fairshare"
	"meridian/cluster/base/wait"
	"meridian/cluster/node"
	"meridian/crypto"
)

// keyPairPool generates RSA key pairs, and keeps a few in advance of each size that a caller has asked for. A pair takes
// 0.1 s on average and sometimes seconds, and one of 4096 bits ten times as long. The pool has its own queues, so that
// signatures never wait for it, and smaller pairs never wait for the largest. Each queue serves one request at a time.
type keyPairPool struct {
	generate func(crypto.Algorithm) (*crypto.PrivateKey, error)
	reserves map[crypto.Algorithm]*pairReserve
	running  context.Context
	// stop ends the filling and the waiting. A generation in progress cannot be interrupted, and is not waited for.
	stop    context.CancelFunc
	served  chan struct{} // wakes fill when a request has ended
	callers atomic.Int32  // the number of callers that found no pair ready
}

// pairReserve holds the pairs of one size that were generated in advance.
type pairReserve struct {
	queue     *workQueue
	ready     chan *crypto.PrivateKey
	requested atomic.Bool // set by the first request for this size; until then, the reserve stays empty
	// generating is full while a pair of this size is being generated. Two at once would occupy both processors of a
	// small node for seconds, and delay every other call.
	generating chan struct{}
}

func newPairReserve(queue *workQueue, size int) *pairReserve {
	return &pairReserve{queue: queue, ready: make(chan *crypto.PrivateKey, size), generating: make(chan struct{}, 1)}
}

// newKeyPairPool creates a pool and starts the goroutine that fills it until stop is called.
func newKeyPairPool(generate func(crypto.Algorithm) (*crypto.PrivateKey, error)) *keyPairPool {
	newQueue := func(maxWait time.Duration) *workQueue {
		return &workQueue{fairshare.Queue{Slots: 1, MaxWaiting: MaxQueuedPairs, MaxWait: maxWait}, "requests for RSA keys"}
	}
	small := newQueue(MaxWait)
	s := &keyPairPool{
		generate: generate,
		served:   make(chan struct{}, 1),
		reserves: map[crypto.Algorithm]*pairReserve{
			crypto.AlgorithmRSA2048: newPairReserve(small, 4),
			crypto.AlgorithmRSA3072: newPairReserve(small, 2),
			crypto.AlgorithmRSA4096: newPairReserve(newQueue(MaxLargePairWait), 2),
		},
	}
	s.running, s.stop = context.WithCancel(context.Background())
	go s.fill()
	return s
}

// fill refills the requested reserves after each request, until the pool is stopped.
func (s *keyPairPool) fill() {
	for {
		select {
		case <-s.running.Done():
			return
		case <-s.served:
		}
		for a, reserve := range s.reserves {
			if reserve.requested.Load() {
				s.fillReserve(a, reserve)
			}
		}
	}
}

// fillReserve generates pairs until the reserve is full. It takes no slot of the queue, because a caller could otherwise
// time out behind a slow pair of another size. It stops while callers generate their own pairs, and after an error,
// which the next caller will get too.
func (s *keyPairPool) fillReserve(a crypto.Algorithm, reserve *pairReserve) {
	for len(reserve.ready) < cap(reserve.ready) && s.callers.Load() == 0 && s.running.Err() == nil {
		reserve.generating <- struct{}{}
		pair, err := s.generateRSA(a)
		if err == nil {
			reserve.ready <- pair
		}
		<-reserve.generating
		if err != nil {
			return
		}
	}
}

func (s *keyPairPool) generateRSA(a crypto.Algorithm) (pair *crypto.PrivateKey, err error) {
	if a != crypto.AlgorithmRSA4096 {
		return s.generate(a)
	}
	onExtraProcessor(func() { pair, err = s.generate(a) })
	return pair, err
}

// CheckNewKeyPair runs check, which tests a pair from NewKeyPair, in a slot of the asymmetric queue. The test of an
// RSA-4096 pair would hold up the signatures in that queue for 20 ms. It takes no slot, because the far slower
// generation already limits its rate.
func (c *Call) CheckNewKeyPair(ctx context.Context, a crypto.Algorithm, check func() error) (err error) {
	if a != crypto.AlgorithmRSA4096 {
		return c.RunAsymmetric(ctx, c.Owner(), check)
	}
	onExtraProcessor(func() { err = check() })
	return err
}

// NewKeyPair returns a new key pair that no other call gets. An RSA pair comes from the pool if one is ready. Otherwise
// the call queues to generate the RSA pair, and may fail because of throttling or Drain.
func (c *Call) NewKeyPair(ctx context.Context, a crypto.Algorithm) (pair *crypto.PrivateKey, err error) {
	s := c.service.pairs
	reserve := s.reserves[a]
	if reserve == nil {
		return s.generate(a)
	}
	reserve.requested.Store(true)
	defer wait.Signal(s.served)
	select {
	case pair = <-reserve.ready:
		return pair, nil
	default:
	}
	s.callers.Add(1)
	defer s.callers.Add(-1)
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(s.running, func() { cancel(node.ErrStopped) })()
	err = c.runQueued(ctx, reserve.queue, c.Owner(), func() (err error) {
		select {
		case pair = <-reserve.ready: // the pool has finished the pair that it was generating
		case reserve.generating <- struct{}{}:
			defer func() { <-reserve.generating }()
			pair, err = s.generateRSA(a)
		}
		return err
	})
	return pair, err
}
