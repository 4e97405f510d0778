//go:build faults

package faults

import (
	"context"
	"encoding/base64"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"
	"testing"
	"time"

	"meridian/cmd/meridian/tests/harness"
	"meridian/store/storetest/must"
)

// load holds the client workers that call the region throughout a scenario, and their results.
type load struct {
	*harness.Load
	t       testing.TB
	region  *region
	history *history
	seed    uint64

	streams uint64

	stable   string // a key that nothing changes
	blob     string // a ciphertext under that key
	counters *counters

	mu        sync.Mutex
	stale     []string // descriptions of stale or wrong responses
	trials    int
	unhandled []string // the first 20 requests that got no definite response from any node
	retried   int
}

// sizes sets the number of workers of each kind:
//   - writers and readers: update and read counters, which are stored in key descriptions
//   - crypto: encrypt and decrypt
//   - trials: change a key or an alias, and then check that every node shows the change
//   - contenders: compete to create and delete one alias
type sizes struct{ writers, readers, crypto, trials, contenders int }

var usual = sizes{writers: 4, readers: 4, crypto: 2, trials: 16, contenders: 3}

// light is the load for scenarios whose steps must happen in a certain order, which a heavy load would disturb.
var light = sizes{writers: 2, readers: 2, crypto: 1, trials: 2, contenders: 1}

// trickle is a minimal load, mainly for the scenarios that run concurrently with each other.
var trickle = sizes{writers: 1}

func newLoad(t testing.TB, r *region, seed uint64) *load {
	return &load{Load: harness.NewLoad(t), t: t, region: r, history: newHistory(), seed: seed, counters: &counters{}}
}

// caller returns a new caller with its own random source.
func (l *load) caller(name string) *caller {
	l.t.Helper()
	l.mu.Lock()
	l.streams++
	stream := l.streams
	l.mu.Unlock()
	c, err := newCaller(name, l.region.hosts(), l.history, rand.New(rand.NewPCG(l.seed, stream)))
	must.OK(l.t, err)
	return c
}

// begin creates the key and the ciphertext that the workers share, and starts the workers.
func (l *load) begin(s sizes) {
	l.t.Helper()
	setup := l.caller("setup")
	defer setup.close()
	l.stable = l.mustCreateKey(setup)
	out := response{}
	sealed := setup.anywhere(l.Ctx, setup.random(), op{Action: "Encrypt", Object: l.stable},
		map[string]string{"KeyId": l.stable, "Plaintext": plaintext}, &out)
	if sealed.Outcome != done {
		l.t.Fatalf("Encrypt returned %+v, want success", sealed)
	}
	l.blob = out.CiphertextBlob

	start := func(count int, name string, work func(ctx context.Context, c *caller)) {
		for i := range count {
			c := l.caller(name + strconv.Itoa(i))
			l.Go(func() {
				defer c.close()
				work(l.Ctx, c)
			})
		}
	}
	start(s.writers, "writer", l.writeCounters)
	start(s.readers, "reader", l.readCounters)
	start(s.trials, "trial", l.tryVisibility)
	start(s.contenders, "contender", l.contend)
	for _, n := range l.region.hosts() {
		start(s.crypto, "crypto-"+n.ID+"-", func(ctx context.Context, c *caller) { l.pinnedCrypto(ctx, c, n) })
	}
	start(s.crypto, "roaming", l.roamingCrypto)
}

var plaintext = base64.StdEncoding.EncodeToString([]byte("sealed before the fault"))

// mustCreateKey creates a key, retrying until it succeeds.
func (l *load) mustCreateKey(c *caller) string {
	id, ok := l.createKey(l.Ctx, c, "")
	if !ok {
		l.t.Fatal("the run ended before a key could be created")
	}
	return id
}

// createKey creates a key, retrying until it succeeds or the run ends. Keys from attempts with an unknown
// outcome stay unused.
func (l *load) createKey(ctx context.Context, c *caller, description string) (string, bool) {
	for ctx.Err() == nil {
		out := response{}
		o := c.anywhere(ctx, c.random(), op{Action: "CreateKey"}, map[string]string{"Description": description}, &out)
		if o.Outcome == done {
			return out.KeyMetadata.KeyId, true
		}
		c.pause(ctx, 20*time.Millisecond)
	}
	return "", false
}

// check counts a request as failed if it got no definite response although the client tried every node.
func (l *load) check(ctx context.Context, o op) {
	if o.Outcome == done || o.Outcome == refused || ctx.Err() != nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.retried++
	if len(l.unhandled) < 20 {
		l.unhandled = append(l.unhandled, fmt.Sprintf("%s of %s at %s at %v: %s %s %s", o.Action, o.Worker, o.Node,
			time.Duration(o.Start), o.Outcome, o.Code, o.Error))
	}
}

// pinnedCrypto keeps encrypting and decrypting on one node. It shows how faults elsewhere affect that node's clients.
func (l *load) pinnedCrypto(ctx context.Context, c *caller, n *host) {
	for i := 0; ctx.Err() == nil; i++ {
		if !n.vacant.Load() {
			l.oneCrypto(i, func(o op, params map[string]string, out *response) op { return c.try(ctx, n, o, params, out) })
		}
		c.pause(ctx, 4*time.Millisecond)
	}
}

// roamingCrypto keeps encrypting and decrypting, and fails over to another node when one does not respond.
func (l *load) roamingCrypto(ctx context.Context, c *caller) {
	for i := 0; ctx.Err() == nil; i++ {
		l.check(ctx, l.oneCrypto(i, func(o op, params map[string]string, out *response) op {
			return c.anywhere(ctx, c.random(), o, params, out)
		}))
		c.pause(ctx, 4*time.Millisecond)
	}
}

func (l *load) oneCrypto(i int, do func(o op, params map[string]string, out *response) op) op {
	out := response{}
	switch i % 3 {
	case 0:
		return do(op{Action: "GenerateDataKey", Object: l.stable}, map[string]string{"KeyId": l.stable}, &out)
	case 1:
		return do(op{Action: "Encrypt", Object: l.stable}, map[string]string{"KeyId": l.stable, "Plaintext": plaintext}, &out)
	}
	o := do(op{Action: "Decrypt", Object: l.stable}, map[string]string{"CiphertextBlob": l.blob}, &out)
	if o.Outcome == done && out.Plaintext != plaintext {
		l.fail(fmt.Sprintf("Decrypt at %s returned other bytes", o.Node))
	}
	return o
}

// fail records a wrong response.
func (l *load) fail(text string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.stale = append(l.stale, text)
}
