//go:build faults

package keyring

import (
	"bytes"
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"meridian/cluster/api/client"
	"meridian/cluster/base/wait"
	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/devregion"
	"meridian/cmd/meridian/tests/harness"
	"meridian/store/storetest/must"
)

type ciphertext struct{ blob, plaintext []byte }

func encrypt(ctx context.Context, c *client.Client, keyID string) (ciphertext, error) {
	plaintext := []byte(rand.Text())
	made, err := c.Encrypt(ctx, client.EncryptRequest{KeyID: keyID, Plaintext: plaintext})
	if err != nil {
		return ciphertext{}, err
	}
	return ciphertext{made.CiphertextBlob, plaintext}, nil
}

func (c ciphertext) decrypt(ctx context.Context, at *client.Client) error {
	opened, err := at.Decrypt(ctx, client.DecryptRequest{CiphertextBlob: c.blob})
	if err == nil && !bytes.Equal(opened.Plaintext, c.plaintext) {
		return fmt.Errorf("the plaintext is %q, want %q", opened.Plaintext, c.plaintext)
	}
	return err
}

type accessKey struct{ AccessKeyId, AccessKeySecret string }

// use makes a call that is signed with the access key.
func (k accessKey) use(ctx context.Context, n *node) error {
	c, err := plainClient(n, k.AccessKeyId, k.AccessKeySecret)
	if err != nil {
		return err
	}
	defer c.Close()
	_, err = c.CallVersion(ctx, client.STSVersion, protocol.ActionGetCallerIdentity, nil, nil)
	return err
}

// list is a slice that is safe for concurrent use.
type list[T any] struct {
	mu    sync.Mutex
	items []T
	next  int
}

func (l *list[T]) add(item T) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.items = append(l.items, item)
}

// pick returns the next item, round-robin. The list must not be empty.
func (l *list[T]) pick() T {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.next = (l.next + 1) % len(l.items)
	return l.items[l.next]
}

func (l *list[T]) all() []T {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.items)
}

// caller calls one node.
type caller struct {
	*client.Client
	node *node
	// outages is odd while the node's calls may fail. It is incremented at the start and end of each outage.
	outages atomic.Int64
}

// load is background traffic for a test. It makes calls that wrap and unwrap secrets at every node, without retries. It
// fails the test if a call fails at a node that was not excluded.
type load struct {
	t       *testing.T
	callers map[*node]*caller
	stop    func()
	done    []atomic.Int64 // for each kind of call, how many have succeeded

	keys        list[string]
	ciphertexts list[ciphertext]
	accessKeys  list[accessKey]
}

// operations are the calls that the load repeats at each node, with a pause between two runs. An operation may use the
// keys and ciphertexts of those listed before it, so startLoad first runs each once, in this order.
var operations = []struct {
	name  string
	pause time.Duration
	run   func(*load, context.Context, *caller) error
}{
	{"creating a key", time.Second, (*load).createKey},
	{"creating a key version", time.Second, (*load).createVersion},
	{"importing material", 4 * time.Second, (*load).importMaterial}, // each import generates an RSA key
	{"creating an access key", 2 * time.Second, (*load).createAccessKey},
	{"encrypting", 100 * time.Millisecond, func(l *load, ctx context.Context, c *caller) error {
		return l.encrypt(ctx, c, l.keys.pick())
	}},
	{"decrypting", 30 * time.Millisecond, func(l *load, ctx context.Context, c *caller) error {
		return l.ciphertexts.pick().decrypt(ctx, c.Client)
	}},
	{"using an access key", 100 * time.Millisecond, func(l *load, ctx context.Context, c *caller) error {
		return l.accessKeys.pick().use(ctx, c.node)
	}},
}

func startLoad(t *testing.T, nodes []*node) *load {
	ctx, cancel := context.WithCancel(t.Context())
	var workers sync.WaitGroup
	l := &load{t: t, callers: map[*node]*caller{}, done: make([]atomic.Int64, len(operations))}
	l.stop = func() {
		cancel()
		workers.Wait()
	}
	for _, n := range nodes {
		c, err := plainClient(n, devregion.AccessKeyID, devregion.AccessKeySecret)
		must.OK(t, err)
		t.Cleanup(c.Close)
		l.callers[n] = &caller{Client: c, node: n}
	}
	t.Cleanup(l.stop)
	for i, o := range operations {
		must.OK(t, o.run(l, ctx, l.callers[nodes[0]]))
		for _, c := range l.callers {
			workers.Go(func() { l.repeat(ctx, i, c) })
		}
	}
	return l
}

func (l *load) repeat(ctx context.Context, operation int, c *caller) {
	o := operations[operation]
	for wait.Sleep(ctx, o.pause, nil) == nil {
		outages := c.outages.Load()
		if outages%2 == 1 {
			continue
		}
		switch err := o.run(l, ctx, c); {
		case err == nil:
			l.done[operation].Add(1)
		case ctx.Err() == nil && c.outages.Load() == outages:
			l.t.Errorf("%s: %s at %s fails: %v", time.Now().Format(time.StampMilli), o.name, c.node.ID, err)
		}
	}
}

// exclude stops the load from calling the given nodes, and allows their calls in progress to fail.
func (l *load) exclude(nodes ...*node) { l.setExcluded(nodes, 1) }

// include lets the load call nodes again that were excluded.
func (l *load) include(nodes ...*node) { l.setExcluded(nodes, 0) }

func (l *load) setExcluded(nodes []*node, parity int64) {
	for _, n := range nodes {
		if c := l.callers[n]; c != nil && c.outages.Load()%2 != parity {
			c.outages.Add(1)
		}
	}
}

func (l *load) encrypt(ctx context.Context, c *caller, keyID string) error {
	made, err := encrypt(ctx, c.Client, keyID)
	if err == nil {
		l.ciphertexts.add(made)
	}
	return err
}

func (l *load) createKey(ctx context.Context, c *caller) error {
	created, err := c.CreateKey(ctx, client.CreateKeyRequest{})
	if err != nil {
		return err
	}
	l.keys.add(created.KeyMetadata.KeyID)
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
	l.accessKeys.add(created.AccessKey)
	return created.AccessKey.use(ctx, c.node)
}

// waitForProgress waits until each kind of call that the load makes has succeeded once more.
func (l *load) waitForProgress(t testing.TB) {
	t.Helper()
	before := make([]int64, len(operations))
	for i := range before {
		before[i] = l.done[i].Load()
	}
	eventually(t, "waiting for the load", func() error {
		for i, o := range operations {
			if l.done[i].Load() == before[i] {
				return fmt.Errorf("%s does not succeed", o.name)
			}
		}
		return nil
	})
}

// resultsSoFar returns a stopped copy of the load, with the ciphertexts and access keys that it has created so far.
func (l *load) resultsSoFar() *load {
	past := new(load)
	past.ciphertexts.items = l.ciphertexts.all()
	past.accessKeys.items = l.accessKeys.all()
	return past
}

// verify decrypts every ciphertext and uses every access key. The load must have stopped.
func (l *load) verify(t testing.TB, nodes []*node) {
	t.Helper()
	var clients []*client.Client
	for _, n := range nodes {
		c, err := plainClient(n, devregion.AccessKeyID, devregion.AccessKeySecret)
		must.OK(t, err)
		defer c.Close()
		clients = append(clients, c)
	}
	for i, c := range l.ciphertexts.items {
		if err := c.decrypt(t.Context(), clients[i%len(nodes)]); err != nil {
			t.Fatalf("an earlier ciphertext does not decrypt: %v", err)
		}
	}
	for i, k := range l.accessKeys.items {
		if err := k.use(t.Context(), nodes[i%len(nodes)]); err != nil {
			t.Fatalf("an earlier access key does not work: %v", err)
		}
	}
	t.Logf("%d ciphertexts decrypt, and %d access keys work", len(l.ciphertexts.items), len(l.accessKeys.items))
}
