//go:build faults

package faults

import (
	"cmp"
	"context"
	"maps"
	"math/rand/v2"
	"strconv"
	"sync/atomic"
	"time"

	"meridian/cluster/api/client"
	"meridian/crypto"
)

// response has the fields of API responses that the suite reads.
type response struct {
	KeyId          string
	CiphertextBlob string
	Plaintext      string
	KeyMetadata    struct{ KeyId, KeyState, Description string }
	AccessKey      struct{ AccessKeyId, AccessKeySecret string }
	Aliases        struct{ Alias []struct{ AliasName string } }
}

// caller makes requests for one worker and records each.
type caller struct {
	name    string
	nodes   []*host
	clients map[*host]*client.Client
	history *history
	part    *part
	rand    *rand.Rand
	user    bool
}

// newCaller returns a caller that has its own connection to each node.
func newCaller(name string, nodes []*host, h *history, source *rand.Rand) (*caller, error) {
	c := &caller{name: name, nodes: nodes, history: h, part: h.part(), clients: map[*host]*client.Client{}, rand: source}
	return c, c.signAs(accessKey, secret)
}

// signAs sets the caller's access key. Call it before the first request.
func (c *caller) signAs(id, secret string) error {
	c.user = id != accessKey
	for _, n := range c.nodes {
		one, err := client.New(client.Config{
			Endpoints: []string{n.HTTPEndpoint()}, AccessKeyID: id, Secret: crypto.Secret(secret), Timeout: 20 * time.Second,
		})
		if err != nil {
			return err
		}
		c.clients[n] = one
	}
	return nil
}

func (c *caller) close() {
	for _, one := range c.clients {
		one.Close()
	}
}

// writes counts all writes, to give each a unique Reason parameter by which it can be found in the audit logs.
var writes atomic.Uint64

// call makes one request to one node. The parameter out, which receives the response, may be nil.
func (c *caller) call(ctx context.Context, n *host, o op, params map[string]string, out *response) op {
	o.Worker, o.Node, o.User = c.name, n.ID, c.user
	if o.write() {
		o.Reason = "write " + strconv.FormatUint(writes.Add(1), 10)
		given := params
		params = map[string]string{"Reason": o.Reason}
		maps.Copy(params, given)
	}
	if out == nil {
		out = new(response)
	}
	c.history.gate.RLock()
	defer c.history.gate.RUnlock()
	o.Start = c.history.now()
	resp, err := c.clients[n].CallVersion(ctx, cmp.Or(o.Version, client.DefaultVersion), o.Action, params, out)
	o.End = c.history.now()
	o.setOutcome(resp, err)
	return o
}

// try sends one request to one node, and records it in the history. It does not record a read that is interrupted
// because the test run ends.
func (c *caller) try(ctx context.Context, n *host, o op, params map[string]string, out *response) op {
	o = c.call(ctx, n, o, params, out)
	c.record(ctx, o)
	return o
}

func (c *caller) record(ctx context.Context, o op) {
	if ctx.Err() == nil || o.Outcome == done || o.Outcome == refused || o.write() {
		c.part.add(o)
	}
}

// anywhere sends a request as a real client does. It starts at the given node, and moves on to the next whenever a node
// is unreachable or unavailable.
func (c *caller) anywhere(ctx context.Context, first *host, o op, params map[string]string, out *response) op {
	at := 0
	for i, n := range c.nodes {
		if n == first {
			at = i
		}
	}
	for i := range c.nodes {
		last := c.try(ctx, c.nodes[(at+i)%len(c.nodes)], o, params, out)
		retry := last.Outcome == unavailable || last.Outcome == unreachable || last.Outcome == broken
		if !retry || i == len(c.nodes)-1 || ctx.Err() != nil {
			return last
		}
	}
	panic("unreachable")
}

// random returns a random node.
func (c *caller) random() *host { return c.nodes[c.rand.IntN(len(c.nodes))] }

// pause waits for a random time between half and one and a half times the given duration.
func (c *caller) pause(ctx context.Context, d time.Duration) {
	timer := time.NewTimer(d/2 + time.Duration(c.rand.Int64N(int64(d))))
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ctx.Done():
	}
}
