package actions

import (
	"context"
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
	stop     context.CancelFunc // ends the making and the waiting. A pair under way can't be broken off, and is not waited for
	taken    chan struct{}
	callers  atomic.Int32 // that found none ready
}

func newPairStock(generate func(crypto.Algorithm) (*crypto.PrivateKey, error)) *pairStock {
	s := &pairStock{
		turns: turns{share.Queue{Slots: 1, Places: WaitingPairs, Patience: Patience}, "requests for RSA keys"}, generate: generate, taken: make(chan struct{}, 1),
		ready: map[crypto.Algorithm]chan *crypto.PrivateKey{crypto.AlgorithmRSA2048: make(chan *crypto.PrivateKey, 4), crypto.AlgorithmRSA3072: make(chan *crypto.PrivateKey, 2)},
	}
	s.running, s.stop = context.WithCancel(context.Background())
	go s.fill()
	return s
}

// fill takes no turn, or a caller would be refused for waiting behind a slow pair of another kind. It rests while callers make their
// own, and after a failure, whose reason they will hear.
func (s *pairStock) fill() {
	for wait.Sleep(s.running, stockRest, s.taken) == nil {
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

// newKeyPair returns a pair that nobody else gets.
func (c *Call) newKeyPair(ctx context.Context, a crypto.Algorithm) (pair *crypto.PrivateKey, err error) {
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
	err = c.inTurn(ctx, &s.turns, c.Owner(), func() (err error) {
		pair, err = s.generate(a)
		return err
	})
	return pair, err
}
