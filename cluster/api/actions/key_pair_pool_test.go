package actions

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"meridian/cluster/node"
	"meridian/crypto"
)

// withPool runs a test on a simulated clock, with a pool of pre-generated key pairs. Each attempt to generate a pair
// takes a second, and fails with the given error unless that is nil. The test receives a counter of the attempts.
func withPool(t *testing.T, failure error, test func(t *testing.T, s *Service, generated *atomic.Int32)) {
	synctest.Test(t, func(t *testing.T) {
		var generated atomic.Int32
		s := &Service{pairs: newKeyPairPool(func(crypto.Algorithm) (*crypto.PrivateKey, error) {
			time.Sleep(time.Second)
			generated.Add(1)
			return new(crypto.PrivateKey), failure
		})}
		test(t, s, &generated)
		s.Drain()
		time.Sleep(time.Second) // let the pool finish the key pair that it is generating
	})
}

// askForPair requests an RSA key pair, and also returns how long that took.
func (s *Service) askForPair(caller string) (*crypto.PrivateKey, time.Duration, error) {
	start := time.Now()
	pair, err := s.testCall("CreateKey", caller).NewKeyPair(context.Background(), crypto.AlgorithmRSA2048)
	return pair, time.Since(start), err
}

func TestPoolGeneratesNothingBeforeTheFirstRequest(t *testing.T) {
	withPool(t, nil, func(t *testing.T, _ *Service, generated *atomic.Int32) {
		time.Sleep(time.Hour)
		if generated.Load() != 0 {
			t.Errorf("%d pairs were generated; want 0", generated.Load())
		}
	})
}

// The first caller waits for its key pair. The pool then keeps four ready, and hands out each only once.
func TestPoolRefillsAfterTheFirstRequest(t *testing.T) {
	withPool(t, nil, func(t *testing.T, s *Service, generated *atomic.Int32) {
		if _, took, err := s.askForPair("a"); err != nil || took != time.Second {
			t.Errorf("the first caller got the error %v after %v; want a pair after %v", err, took, time.Second)
		}
		handedOut := map[*crypto.PrivateKey]bool{}
		// The expected totals of generated key pairs are one for the first caller, plus four for each refill of the pool.
		for _, want := range []int32{5, 9} {
			time.Sleep(time.Hour)
			if generated.Load() != want {
				t.Errorf("%d pairs were generated, want %d", generated.Load(), want)
			}
			for range 4 {
				pair, took, err := s.askForPair("a")
				if err != nil || took != 0 {
					t.Errorf("got the error %v after %v; want a pair immediately", err, took)
				}
				if handedOut[pair] {
					t.Error("the pool handed out the same pair twice")
				}
				handedOut[pair] = true
			}
		}
	})
}

func TestACallerGetsThePairThatThePoolIsGenerating(t *testing.T) {
	withPool(t, nil, func(t *testing.T, s *Service, generated *atomic.Int32) {
		if _, _, err := s.askForPair("a"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Millisecond) // the pool has begun to generate the next key pair
		const rest = time.Second - time.Millisecond
		if _, took, err := s.askForPair("a"); err != nil || took != rest {
			t.Errorf("the second caller got the error %v after %v; want a pair after %v", err, took, rest)
		}
		s.Drain()
		time.Sleep(time.Hour)
		if generated.Load() > 3 {
			t.Errorf("%d pairs were generated; want at most 3, and none after Drain", generated.Load())
		}
	})
}

// One caller floods the queue for key pairs. Its requests may fill only seven eighths of the queue, and the rest of
// them are rejected. Another caller does not wait behind the whole flood. It gets its key pair after three seconds, the
// time that generating three pairs takes.
func TestFloodOfKeyPairRequestsDoesNotStarveOtherCallers(t *testing.T) {
	withPool(t, nil, func(t *testing.T, s *Service, _ *atomic.Int32) {
		const flood = 2 * MaxQueuedPairs
		errs := make(chan error, flood)
		for range flood {
			go func() {
				_, _, err := s.askForPair("flood")
				errs <- err
			}()
		}
		synctest.Wait()
		const queued = MaxQueuedPairs / 8 * 7
		if want := flood - 1 - queued; len(errs) != want { // one request is being served, and so is neither queued nor rejected
			t.Errorf("%d requests are rejected immediately; want %d", len(errs), want)
		}
		if _, took, err := s.askForPair("other"); err != nil || took != 3*time.Second {
			t.Errorf("another caller got the error %v after %v; want a pair after %v", err, took, 3*time.Second)
		}
		s.Drain()
		// Drain fails the requests that are still queued. At most two of the flood's requests have left the queue while the
		// other caller waited.
		stopped := 0
		for range flood {
			if errors.Is(<-errs, node.ErrStopped) {
				stopped++
			}
		}
		if stopped < queued-2 {
			t.Errorf("%d requests got ErrStopped; want at least %d", stopped, queued-2)
		}
	})
}

// Each key pair takes a second to generate. Of many concurrent requests for RSA_4096, those whose turn comes within
// MaxLargePairWait are served, and the others fail.
func TestRequestsForRSA4096QueueUpToTheirLongerLimit(t *testing.T) {
	withPool(t, nil, func(t *testing.T, s *Service, _ *atomic.Int32) {
		const inTime = int(MaxLargePairWait / time.Second)
		errs := make(chan error)
		for range inTime + 5 {
			go func() {
				_, err := s.testCall("CreateKey", "a").NewKeyPair(context.Background(), crypto.AlgorithmRSA4096)
				errs <- err
			}()
		}
		served := 0
		for range inTime + 5 {
			if <-errs == nil {
				served++
			}
		}
		if served < inTime || served > inTime+1 { // one call may start exactly at the limit
			t.Errorf("%d calls succeeded; want %d or one more", served, inTime)
		}
	})
}

// Generating a key pair always fails here. The caller gets the error of the first attempt. The pool then makes one
// attempt to refill itself, and gives up.
func TestPoolReportsAFailedGenerationAndStopsRefilling(t *testing.T) {
	failure := errors.New("no randomness")
	withPool(t, failure, func(t *testing.T, s *Service, generated *atomic.Int32) {
		_, _, err := s.askForPair("a")
		time.Sleep(time.Hour)
		if !errors.Is(err, failure) || generated.Load() != 2 {
			t.Errorf("got the error %v after %d attempts; want %v after 2", err, generated.Load(), failure)
		}
	})
}
