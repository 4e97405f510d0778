//go:build faults

package failover

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"meridian/cluster/api/client"
	"meridian/cmd/meridian/tests/harness"
)

// key is a KMS key, together with what the API's responses have confirmed about it so far.
type key struct {
	id            string
	first         ciphertext    // encrypted before the key was replicated
	confirmed     atomic.Bool   // ReplicateKey has succeeded
	mayBeDisabled atomic.Bool   // a disable or delete for all regions has been sent
	disabledIn    sync.Map      // the set of regions (*site) that confirmed a disable or delete; emptied by an enable
	lastChange    *globalChange // the latest change for all regions; only the test's own goroutine uses it
}

type ciphertext struct {
	harness.Ciphertext
	key    *key
	madeIn *site
}

func (c ciphertext) String() string {
	return fmt.Sprintf("a ciphertext of %s under version %s of key %s", c.madeIn.ID, c.Version, c.key.id)
}

// load encrypts in each region, immediately decrypts the result in the other, and keeps every ciphertext.
type load struct {
	*harness.Load // counts the round trips, by the id of the region that encrypted
	t             *testing.T
	sites         [2]*site
	keys          harness.List[*key]
	ciphertexts   harness.List[ciphertext]
}

func startLoad(t *testing.T, a, b *site) *load {
	l := &load{Load: harness.NewLoad(t), t: t, sites: [2]*site{a, b}}
	for i := range 4 {
		from, to := l.sites[i%2], l.sites[1-i%2]
		l.Repeat(20*time.Millisecond, func() {
			if k := l.pick(); k != nil && l.roundTrip(l.Ctx, k, from, to) {
				l.Count(from.ID)
			}
		})
	}
	return l
}

// pick returns a random key, or nil if there is none. It prefers the newest key, which a test is working on, and the
// oldest, which stays enabled.
func (l *load) pick() *key {
	keys := l.keys.All()
	switch n := len(keys); {
	case n == 0:
		return nil
	case rand.IntN(2) == 0:
		return keys[n-1]
	case rand.IntN(2) == 0:
		return keys[0]
	default:
		return keys[rand.IntN(n)]
	}
}

func (l *load) encrypt(ctx context.Context, s *site, at *client.Client, k *key) (ciphertext, error) {
	made, err := harness.Encrypt(ctx, at, k.id)
	if err != nil {
		return ciphertext{}, err
	}
	c := ciphertext{Ciphertext: made, key: k, madeIn: s}
	l.ciphertexts.Add(c)
	return c, nil
}

// roundTrip reports whether it could encrypt in one region and decrypt in the other.
func (l *load) roundTrip(ctx context.Context, k *key, from, to *site) bool {
	var c ciphertext
	encrypt := func(at *client.Client) (err error) {
		c, err = l.encrypt(ctx, from, at, k)
		return err
	}
	decrypt := func(at *client.Client) error { return c.Decrypt(ctx, at) }
	return l.call("Encrypt", k, from, encrypt) && l.call("Decrypt", k, to, decrypt)
}

// call calls a random node of a region, and reports whether the call succeeded. Two results fail the test. One is a
// success after the region has confirmed that the key is disabled. The other is a rejection although the region must
// have the key, and no disable or delete was sent. An unavailable node does not fail the test.
func (l *load) call(action string, k *key, s *site, do func(*client.Client) error) bool {
	mustHaveKey := k.confirmed.Load() && !s.behind.Load()
	_, disabledBefore := k.disabledIn.Load(s)
	at := s.clients[rand.IntN(len(s.clients))]
	err := do(at)
	_, disabledAfter := k.disabledIn.Load(s)
	switch {
	case err == nil && disabledBefore && disabledAfter:
		l.t.Errorf("%s with key %s succeeds at %s, after %s confirmed that the key is disabled", action, k.id, at.Endpoint(), s.ID)
	case err == nil, isOutage(err):
	case (globalDisable.matches(err) || globalDelete.matches(err)) && k.mayBeDisabled.Load():
	case errors.Is(err, harness.ErrWrongPlaintext), mustHaveKey && !s.behind.Load():
		l.t.Errorf("%s with key %s fails in %s: %v", action, k.id, s.ID, err)
	}
	return err == nil
}

// waitForProgress waits until each region has decrypted some more ciphertexts of the other.
func (l *load) waitForProgress() {
	l.t.Helper()
	l.WaitForCalls(l.t, 5, l.sites[0].ID, l.sites[1].ID)
}
