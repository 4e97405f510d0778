//go:build faults && upgrade

package faults

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"meridian/cluster/api/client"
	"meridian/cmd/meridian/tests/harness"
	"meridian/crypto"
)

// clients call the region as applications do, through the Go client, which fails over between all nodes.
type clients struct {
	*harness.Load
	run *run

	mu       sync.Mutex
	calls    int
	unknown  int // writes whose connection broke
	longest  time.Duration
	slowest  string // a description of the longest call
	failures []string
}

// startClients starts one client for each node. Each client tries its own node first, and fails over to the others.
func startClients(r *run) *clients {
	r.Helper()
	c := &clients{Load: harness.NewLoad(r), run: r}
	for i := range r.region.nodes {
		var endpoints []string
		for j := range r.region.nodes {
			endpoints = append(endpoints, "http://"+r.region.nodes[(i+j)%len(r.region.nodes)].HTTP)
		}
		one, err := client.New(client.Config{Endpoints: endpoints, AccessKeyID: accessKey, Secret: crypto.Secret(secret)})
		r.must(err)
		c.Go(func() {
			defer one.Close()
			for round := 0; c.Ctx.Err() == nil; round++ {
				c.useKey(one, fmt.Sprintf("alias/client-%d-%d", i, round))
			}
		})
	}
	return c
}

// useKey creates a key and encrypts with it. It checks that Encrypt is rejected while the key is disabled, and that the
// key works once it is enabled again, also through an alias.
func (c *clients) useKey(one *client.Client, alias string) {
	var made response
	if !c.call(one, "CreateKey", nil, &made, "") {
		return
	}
	key := map[string]string{"KeyId": made.KeyMetadata.KeyId}
	encrypt := map[string]string{"KeyId": key["KeyId"], "Plaintext": plaintext}
	var sealed, opened response
	ok := c.call(one, "Encrypt", encrypt, &sealed, "") &&
		c.call(one, "DisableKey", key, nil, "") &&
		c.call(one, "Encrypt", encrypt, nil, "Rejected.Disabled") &&
		c.call(one, "EnableKey", key, nil, "") &&
		c.call(one, "CreateAlias", map[string]string{"KeyId": key["KeyId"], "AliasName": alias}, nil, "") &&
		c.call(one, "GenerateDataKey", map[string]string{"KeyId": alias}, nil, "") &&
		c.call(one, "DeleteAlias", map[string]string{"AliasName": alias}, nil, "") &&
		c.call(one, "Decrypt", map[string]string{"CiphertextBlob": sealed.CiphertextBlob}, &opened, "")
	if ok && opened.Plaintext != plaintext {
		c.fail("Decrypt returned the wrong plaintext")
	}
}

// call makes one call, which must fail with code, or succeed if code is empty. It returns false if the result is wrong
// or the outcome is unknown.
func (c *clients) call(one *client.Client, action string, params map[string]string, out *response, code string) bool {
	if out == nil {
		out = new(response)
	}
	began := time.Now()
	_, err := one.Call(context.Background(), action, params, out)
	took := time.Since(began)
	c.mu.Lock()
	c.calls++
	if took > c.longest {
		c.longest = took
		c.slowest = fmt.Sprintf("%v: %s at %v", took.Round(time.Millisecond), action,
			time.Duration(c.run.load.history.now()).Round(time.Millisecond)-took)
	}
	lost := errors.Is(err, client.ErrOutcomeUnknown)
	if lost {
		c.unknown++
	}
	c.mu.Unlock()
	var refusal *client.Error
	switch {
	case lost:
		return false
	case code == "" && err == nil, errors.As(err, &refusal) && refusal.Code == code:
		return true
	}
	c.fail(fmt.Sprintf("%s, for %v: %v, want code %q", action, took, err, code))
	return false
}

func (c *clients) fail(text string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.failures = append(c.failures, text)
}

// end stops the clients and reports what they saw.
func (c *clients) end() {
	c.run.Helper()
	c.Stop()
	for _, text := range c.failures[:min(len(c.failures), 20)] {
		c.run.Error(text)
	}
	c.run.addResult("calls of clients", "%d", c.calls)
	c.run.addResult("failed calls of clients", "%d", len(c.failures))
	c.run.addResult("writes of clients without an answer", "%d", c.unknown)
	c.run.addResult("longest call of a client", "%s", c.slowest)
}
