package actions

import (
	"context"
	"sync"
	"time"

	"meridian/cluster"
	"meridian/cluster/share"
	"meridian/cluster/wait"
	"meridian/crypto"
)

// stockRest is how long after the start the stock begins to fill: other work comes first then.
const stockRest = 10 * time.Second

// pairStock makes RSA key pairs, one after the other, and some ahead of need. A pair takes a tenth of a second on average and
// seconds at times, for which no signature should wait: so they have turns of their own.
type pairStock struct {
	turns
	generate func(crypto.Algorithm) (*crypto.PrivateKey, error)
	ready    map[crypto.Algorithm]chan *crypto.PrivateKey
	running  context.Context
	stop     context.CancelFunc // ends the making and the waiting
	fillers  sync.WaitGroup
}

func newPairStock(generate func(crypto.Algorithm) (*crypto.PrivateKey, error)) *pairStock {
	s := &pairStock{
		turns: turns{share.Queue{Slots: 1, Places: WaitingPairs, Patience: Patience}, "requests for RSA keys"}, generate: generate,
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

// close ends the making; a pair under way is finished first.
func (s *pairStock) close() {
	s.stop()
	s.fillers.Wait()
}

// fill keeps pairs of one kind ready. After a failure it rests: who wants a pair meanwhile makes it, and hears the reason.
func (s *pairStock) fill(a crypto.Algorithm) {
	for wait.Sleep(s.running, stockRest, nil) == nil {
		var pair *crypto.PrivateKey
		var err error
		for s.running.Err() == nil && s.Do(s.running, "the stock", func() { pair, err = s.generate(a) }) == nil && err == nil {
			select {
			case s.ready[a] <- pair:
			case <-s.running.Done():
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
		return pair, nil
	default:
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(s.running, func() { cancel(cluster.ErrStopped) })()
	err = c.inTurn(ctx, &s.turns, c.Owner(), func() (err error) {
		pair, err = s.generate(a)
		return err
	})
	return pair, err
}
