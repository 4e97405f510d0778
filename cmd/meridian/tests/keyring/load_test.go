//go:build faults

package keyring

import (
	"context"
	"crypto/rand"
	"sync/atomic"
	"testing"
	"time"

	"meridian/cluster/api/client"
	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/devregion"
	"meridian/cmd/meridian/tests/harness"
	"meridian/store/storetest/must"
)

type accessKey struct{ AccessKeyId, AccessKeySecret string }

// use makes a call that is signed with the access key.
func (k accessKey) use(ctx context.Context, n *devregion.Node) error {
	c, err := harness.PlainClient(n, k.AccessKeyId, k.AccessKeySecret)
	if err != nil {
		return err
	}
	defer c.Close()
	_, err = c.CallVersion(ctx, client.STSVersion, protocol.ActionGetCallerIdentity, nil, nil)
	return err
}

// caller calls one node.
type caller struct {
	*client.Client
	node *devregion.Node
	// outages is odd while the node's calls may fail. It is incremented at the start and end of each outage.
	outages atomic.Int64
}

// load is background traffic for a test. It makes calls that wrap and unwrap secrets at every node, without retries. It
// fails the test if a call fails at a node that was not excluded.
type load struct {
	*harness.Load
	t       *testing.T
	callers map[*devregion.Node]*caller

	keys        harness.List[string]
	ciphertexts harness.List[harness.Ciphertext]
	accessKeys  harness.List[accessKey]
}

type operation struct {
	name  string
	pause time.Duration
	run   func(*load, context.Context, *caller) error
}

// operations are the calls that the load repeats at each node, with a pause between two runs. An operation may use the
// keys and ciphertexts of those listed before it, so startLoad first runs each once, in this order.
var operations = []operation{
	{"creating a key", time.Second, (*load).createKey},
	{"creating a key version", time.Second, (*load).createVersion},
	{"importing material", 4 * time.Second, (*load).importMaterial}, // each import generates an RSA key
	{"creating an access key", 2 * time.Second, (*load).createAccessKey},
	{"encrypting", 100 * time.Millisecond, func(l *load, ctx context.Context, c *caller) error {
		return l.encrypt(ctx, c, l.keys.Next())
	}},
	{"decrypting", 30 * time.Millisecond, func(l *load, ctx context.Context, c *caller) error {
		return l.ciphertexts.Next().Decrypt(ctx, c.Client)
	}},
	{"using an access key", 100 * time.Millisecond, func(l *load, ctx context.Context, c *caller) error {
		return l.accessKeys.Next().use(ctx, c.node)
	}},
}

func startLoad(t *testing.T, nodes []*devregion.Node) *load {
	callers := map[*devregion.Node]*caller{}
	for _, n := range nodes {
		callers[n] = &caller{Client: harness.RootClient(t, n), node: n}
	}
	l := &load{Load: harness.NewLoad(t), t: t, callers: callers}
	for _, o := range operations {
		must.OK(t, o.run(l, l.Ctx, callers[nodes[0]]))
		for _, c := range callers {
			l.Repeat(o.pause, func() { l.call(o, c) })
		}
	}
	return l
}

func (l *load) call(o operation, c *caller) {
	outages := c.outages.Load()
	if outages%2 == 1 {
		return
	}
	switch err := o.run(l, l.Ctx, c); {
	case err == nil:
		l.Count(o.name)
	case l.Ctx.Err() == nil && c.outages.Load() == outages:
		l.t.Errorf("%s: %s at %s fails: %v", time.Now().Format(time.StampMilli), o.name, c.node.ID, err)
	}
}

// exclude stops the load from calling the given nodes, and allows their calls in progress to fail.
func (l *load) exclude(nodes ...*devregion.Node) { l.setExcluded(nodes, 1) }

// include lets the load call nodes again that were excluded.
func (l *load) include(nodes ...*devregion.Node) { l.setExcluded(nodes, 0) }

func (l *load) setExcluded(nodes []*devregion.Node, parity int64) {
	for _, n := range nodes {
		if c := l.callers[n]; c != nil && c.outages.Load()%2 != parity {
			c.outages.Add(1)
		}
	}
}

func (l *load) encrypt(ctx context.Context, c *caller, keyID string) error {
	made, err := harness.Encrypt(ctx, c.Client, keyID)
	if err == nil {
		l.ciphertexts.Add(made)
	}
	return err
}

func (l *load) createKey(ctx context.Context, c *caller) error {
	created, err := c.CreateKey(ctx, client.CreateKeyRequest{})
	if err != nil {
		return err
	}
	l.keys.Add(created.KeyMetadata.KeyID)
	return l.encrypt(ctx, c, created.KeyMetadata.KeyID)
}

// createVersion creates a key and a second version of it, and encrypts with both versions. It does not use a shared
// key, because concurrent CreateKeyVersion calls on one key would conflict.
func (l *load) createVersion(ctx context.Context, c *caller) error {
	created, err := c.CreateKey(ctx, client.CreateKeyRequest{})
	if err != nil {
		return err
	}
	id := created.KeyMetadata.KeyID
	if err := l.encrypt(ctx, c, id); err != nil {
		return err
	}
	if _, err := c.Call(ctx, protocol.ActionCreateKeyVersion, params{"KeyId": id}, nil); err != nil {
		return err
	}
	return l.encrypt(ctx, c, id)
}

func (l *load) importMaterial(ctx context.Context, c *caller) error {
	token, err := prepareImport(ctx, c.Client)
	if err == nil {
		err = token.Import(ctx, c.Client, randomMaterial())
	}
	if err != nil {
		return err
	}
	return l.encrypt(ctx, c, token.KeyID)
}

// prepareImport creates a key without material, and returns the token for importing material into it.
func prepareImport(ctx context.Context, c *client.Client) (harness.ImportToken, error) {
	var created harness.KeyResponse
	if _, err := c.Call(ctx, protocol.ActionCreateKey, params{"Origin": "EXTERNAL"}, &created); err != nil {
		return harness.ImportToken{}, err
	}
	return harness.GetImportToken(ctx, c, created.KeyMetadata.KeyId)
}

func randomMaterial() []byte {
	material := make([]byte, 32)
	rand.Read(material)
	return material
}

func (l *load) createAccessKey(ctx context.Context, c *caller) error {
	var created struct{ AccessKey accessKey }
	user := params{"UserName": rand.Text()}
	for _, action := range []string{protocol.ActionCreateUser, protocol.ActionCreateAccessKey} {
		if _, err := c.CallVersion(ctx, client.RAMVersion, action, user, &created); err != nil {
			return err
		}
	}
	l.accessKeys.Add(created.AccessKey)
	return created.AccessKey.use(ctx, c.node)
}

// waitForProgress waits until each kind of call that the load makes has succeeded once more.
func (l *load) waitForProgress(t testing.TB) {
	t.Helper()
	var kinds []string
	for _, o := range operations {
		kinds = append(kinds, o.name)
	}
	l.WaitForCalls(t, 1, kinds...)
}

// resultsSoFar returns a stopped copy of the load, with the ciphertexts and access keys that it has created so far.
func (l *load) resultsSoFar() *load {
	past := new(load)
	past.ciphertexts.Add(l.ciphertexts.All()...)
	past.accessKeys.Add(l.accessKeys.All()...)
	return past
}

// verify decrypts every ciphertext and uses every access key. The load must have stopped.
func (l *load) verify(t testing.TB, nodes []*devregion.Node) {
	t.Helper()
	var clients []*client.Client
	for _, n := range nodes {
		clients = append(clients, harness.RootClient(t, n))
	}
	for i, c := range l.ciphertexts.All() {
		if err := c.Decrypt(t.Context(), clients[i%len(nodes)]); err != nil {
			t.Fatalf("an earlier ciphertext does not decrypt: %v", err)
		}
	}
	for i, k := range l.accessKeys.All() {
		if err := k.use(t.Context(), nodes[i%len(nodes)]); err != nil {
			t.Fatalf("an earlier access key does not work: %v", err)
		}
	}
	t.Logf("%d ciphertexts decrypt, and %d access keys work", len(l.ciphertexts.All()), len(l.accessKeys.All()))
}
