//go:build faults

package faults

import (
	"context"
	"fmt"
	"strconv"
	"sync"
	"time"
)

// tryVisibility writes on one node, and uses the changed key or alias on every node as soon as the write is
// acknowledged. No node may respond from the earlier state.
func (l *load) tryVisibility(ctx context.Context, c *caller) {
	for round := 0; ctx.Err() == nil; round++ {
		key, ok := l.createKey(ctx, c, "")
		if !ok {
			return
		}
		other, ok := l.createKey(ctx, c, "")
		if !ok {
			return
		}
		for i := 0; ctx.Err() == nil; i++ {
			alias := fmt.Sprintf("alias/%s-%d-%d", c.name, round, i)
			if !l.oneCycle(ctx, c, key, other, alias) {
				break // The keys' state is now uncertain, so start again with new keys.
			}
		}
	}
}

// expectation is the result that Encrypt must have on every node once a change to a key or an alias has been
// acknowledged.
type expectation struct {
	after string
	use   string // key id or alias
	key   string // the key that must be used, or empty if the call must be rejected
	code  string // the expected error code
}

// oneCycle makes each kind of change to a key or an alias once, and checks its effect on every node. It returns false
// if a change failed or had an unknown outcome.
func (l *load) oneCycle(ctx context.Context, c *caller, key, other, alias string) bool {
	for _, s := range []struct {
		action string
		params map[string]string
		expect expectation
	}{
		{"DisableKey", map[string]string{"KeyId": key}, expectation{use: key, code: "Rejected.Disabled"}},
		{"EnableKey", map[string]string{"KeyId": key}, expectation{use: key, key: key}},
		{"CreateAlias", map[string]string{"KeyId": key, "AliasName": alias}, expectation{use: alias, key: key}},
		{"UpdateAlias", map[string]string{"KeyId": other, "AliasName": alias}, expectation{use: alias, key: other}},
		{"DeleteAlias", map[string]string{"AliasName": alias}, expectation{use: alias, code: "Forbidden.AliasNotFound"}},
	} {
		s.expect.after = s.action
		object := s.params["AliasName"]
		if object == "" {
			object = key
		}
		if !l.settleWrite(ctx, c, op{Action: s.action, Object: object}, s.params) {
			return false
		}
		l.checkEncryptEverywhere(c, s.expect)
		c.pause(ctx, 2*time.Millisecond)
	}
	return true
}

// settleWrite sends a write to a random node, and reports whether it succeeded. It retries only after a failure that
// certainly had no effect, such as a 503.
func (l *load) settleWrite(ctx context.Context, c *caller, o op, params map[string]string) bool {
	for ctx.Err() == nil {
		o = c.try(context.WithoutCancel(ctx), c.random(), o, params, nil)
		switch o.Outcome {
		case done:
			return true
		case refused:
			l.fail(fmt.Sprintf("%s by %s, the only writer of %s, was rejected at %s: %s", o.Action, c.name, o.Object, o.Node, o.Code))
			return false
		case unknown:
			return false
		}
		c.pause(ctx, 10*time.Millisecond)
	}
	return false
}

// checkEncryptEverywhere checks an expectation on all nodes concurrently.
func (l *load) checkEncryptEverywhere(c *caller, e expectation) {
	var group sync.WaitGroup
	for _, n := range c.nodes {
		group.Go(func() { l.checkEncrypt(context.Background(), c, n, e) })
	}
	group.Wait()
}

// checkEncrypt calls Encrypt on one node, and compares the result with the expectation. It ignores a 503 or a lost
// connection. It counts the responses that it has compared in l.trials.
func (l *load) checkEncrypt(ctx context.Context, c *caller, n *host, e expectation) op {
	out := response{}
	o := c.try(ctx, n, op{Action: "Encrypt", Object: e.use}, map[string]string{"KeyId": e.use, "Plaintext": plaintext}, &out)
	if o.Outcome != done && o.Outcome != refused {
		return o
	}
	l.mu.Lock()
	l.trials++
	l.mu.Unlock()
	if o.Outcome == done && e.key != out.KeyId || o.Outcome == refused && (e.key != "" || o.Code != e.code) {
		got := "succeeded with key " + out.KeyId
		if o.Outcome == refused {
			got = "was rejected with " + o.Code
		}
		l.fail(fmt.Sprintf("after %s was acknowledged, Encrypt with %s at %s %s (from %v to %v)", e.after, e.use, n.ID,
			got, time.Duration(o.Start), time.Duration(o.End)))
	}
	return o
}

// contend creates and deletes an alias in competition with other workers. The alias's name changes every half second,
// so that each history stays short enough for the linearizability checker.
func (l *load) contend(ctx context.Context, c *caller) {
	const era = 500 * time.Millisecond
	key, ok := l.createKey(ctx, c, "")
	if !ok {
		return
	}
	for ctx.Err() == nil {
		name := "alias/contended-" + strconv.FormatInt(l.history.now()/int64(era), 10)
		params := map[string]string{"AliasName": name, "KeyId": key}
		action := "CreateAlias"
		if c.rand.IntN(3) == 0 {
			action = "DeleteAlias"
			delete(params, "KeyId")
		}
		c.try(context.WithoutCancel(ctx), c.random(), op{Action: action, Object: name}, params, nil)
		c.pause(ctx, 8*time.Millisecond)
	}
}
