//go:build faults

package failover

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"meridian/cluster/api/client"
	"meridian/cluster/base/wait"
	"meridian/cmd/meridian/internal/cli/clitest"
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
	key             *key
	madeIn          *site
	version         string
	blob, plaintext []byte
}

func (c ciphertext) String() string {
	return fmt.Sprintf("a ciphertext of %s under version %s of key %s", c.madeIn.ID, c.version, c.key.id)
}

var errWrongPlaintext = errors.New("the plaintext is wrong")

func (c ciphertext) decrypt(ctx context.Context, at *client.Client) error {
	opened, err := at.Decrypt(ctx, client.DecryptRequest{CiphertextBlob: c.blob})
	if err == nil && !bytes.Equal(opened.Plaintext, c.plaintext) {
		return errWrongPlaintext
	}
	return err
}

// load encrypts in each region, immediately decrypts the result in the other, and keeps every ciphertext.
type load struct {
	t      *testing.T
	stop   func()
	opened [2]atomic.Int64 // successful round trips, by the region that encrypted

	mu          sync.Mutex
	keys        []*key
	ciphertexts []ciphertext
}

func startLoad(t *testing.T, a, b *site) *load {
	ctx, cancel := context.WithCancel(t.Context())
	var workers sync.WaitGroup
	l := &load{t: t}
	l.stop = func() {
		cancel()
		workers.Wait()
	}
	t.Cleanup(l.stop)
	sites := [2]*site{a, b}
	for i := range 4 {
		from := i % 2
		workers.Go(func() {
			for wait.Sleep(ctx, 20*time.Millisecond, nil) == nil {
				if k := l.pick(); k != nil && l.roundTrip(ctx, k, sites[from], sites[1-from]) {
					l.opened[from].Add(1)
				}
			}
		})
	}
	return l
}

func (l *load) add(k *key) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.keys = append(l.keys, k)
}

// pick returns a random key, or nil if there is none. It prefers the newest key, which a test is working on, and the
// oldest, which stays enabled.
func (l *load) pick() *key {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch n := len(l.keys); {
	case n == 0:
		return nil
	case rand.IntN(2) == 0:
		return l.keys[n-1]
	case rand.IntN(2) == 0:
		return l.keys[0]
	default:
		return l.keys[rand.IntN(n)]
	}
}

func (l *load) encrypt(ctx context.Context, s *site, at *client.Client, k *key) (ciphertext, error) {
	plaintext := fmt.Append(nil, rand.Uint64())
	made, err := at.Encrypt(ctx, client.EncryptRequest{KeyID: k.id, Plaintext: plaintext})
	if err != nil {
		return ciphertext{}, err
	}
	c := ciphertext{key: k, madeIn: s, version: made.KeyVersionID, blob: made.CiphertextBlob, plaintext: plaintext}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.ciphertexts = append(l.ciphertexts, c)
	return c, nil
}

// roundTrip reports whether it could encrypt in one region and decrypt in the other.
func (l *load) roundTrip(ctx context.Context, k *key, from, to *site) bool {
	var c ciphertext
	encrypt := func(at *client.Client) (err error) {
		c, err = l.encrypt(ctx, from, at, k)
		return err
	}
	decrypt := func(at *client.Client) error { return c.decrypt(ctx, at) }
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
	case errors.Is(err, errWrongPlaintext), mustHaveKey && !s.behind.Load():
		l.t.Errorf("%s with key %s fails in %s: %v", action, k.id, s.ID, err)
	}
	return err == nil
}

// waitForProgress waits until each region has decrypted some more ciphertexts of the other.
func (l *load) waitForProgress() {
	l.t.Helper()
	const calls = 5
	first := l.opened[0].Load() + calls
	second := l.opened[1].Load() + calls
	if !clitest.Eventually(func() bool { return l.opened[0].Load() >= first && l.opened[1].Load() >= second }) {
		l.t.Fatal("the regions do not decrypt each other's ciphertexts")
	}
}
