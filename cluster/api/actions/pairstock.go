package actions

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"meridian/cluster"
	"meridian/cluster/share"
	"meridian/cluster/wait"
	"meridian/crypto"
)

// stockRest is how long after the start the stock begins to fill: other work comes first then.
const stockRest = 10 * time.Second

// pairStock makes RSA key pairs for callers, one after the other, and some ahead of need. A pair takes a tenth of a second on
// average and seconds at times, for which no signature should wait: so they have turns of their own.
type pairStock struct {
	turns
	generate func(crypto.Algorithm) (*crypto.PrivateKey, error)
	ready    map[crypto.Algorithm]chan *crypto.PrivateKey
	running  context.Context
	stop     context.CancelFunc // ends the making and the waiting
	fillers  sync.WaitGroup
	filling  chan struct{} // one at a time
	callers  atomic.Int32  // that found none ready
}

func newPairStock(generate func(crypto.Algorithm) (*crypto.PrivateKey, error)) *pairStock {
	s := &pairStock{
		turns: turns{share.Queue{Slots: 1, Places: WaitingPairs, Patience: Patience}, "requests for RSA keys"}, generate: generate,
		filling: make(chan struct{}, 1),
		ready: map[crypto.Algorithm]chan *crypto.PrivateKey{ // and one that each filler holds out
			crypto.AlgorithmRSA2048: make(chan *crypto.PrivateKey, 3), crypto.AlgorithmRSA3072: make(chan *crypto.PrivateKey, 1),
		},
	}
	s.running, s.stop = context.WithCancel(context.Background())
	for a := range s.ready {
		s.fillers.Go(func() { s.fill(a) })
	}
	return s
}

// close ends the making. A pair under way can't be broken off, and is not waited for.
func (s *pairStock) close() {
	s.stop()
	s.fillers.Wait()
}

// fill keeps pairs of one kind ready. It rests while callers make their own, and after a failure, whose reason they will hear.
func (s *pairStock) fill(a crypto.Algorithm) {
	for wait.Sleep(s.running, stockRest, nil) == nil {
		for s.running.Err() == nil && s.callers.Load() == 0 {
			pair, err := s.makeAhead(a)
			if err != nil {
				break
			}
			select {
			case s.ready[a] <- pair:
			case <-s.running.Done():
			}
		}
	}
}

// makeAhead takes no turn, or a caller would wait for a pair that may be of another kind, and be refused for it.
func (s *pairStock) makeAhead(a crypto.Algorithm) (*crypto.PrivateKey, error) {
	s.filling <- struct{}{}
	defer func() { <-s.filling }()
	if err := s.running.Err(); err != nil {
		return nil, err
	}
	var pair *crypto.PrivateKey
	if err := wait.InTime(s.running, func() (err error) { pair, err = s.generate(a); return err }); err != nil {
		return nil, err
	}
	return pair, nil
}

// newKeyPair returns a pair that nobody else gets.
func (c *Call) newKeyPair(ctx context.Context, a crypto.Algorithm) (pair *crypto.PrivateKey, err error) {
	s := c.service.pairs
	if s.ready[a] == nil {
		return s.generate(a)
	}
	select {
	case pair = <-s.ready[a]:
		return pair, nil
	default:
	}
	s.callers.Add(1)
	defer s.callers.Add(-1)
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(s.running, func() { cancel(cluster.ErrStopped) })()
	err = c.inTurn(ctx, &s.turns, c.Owner(), func() (err error) {
		pair, err = s.generate(a)
		return err
	})
	return pair, err
}
