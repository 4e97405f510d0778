package actions

import (
	"cmp"
	"strings"
	"time"

	"meridian/cluster/protocol"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/policy"
)

// batchCache holds the view that the items of a batch share, and caches their lookups in that view. The cache lasts for
// one run on one view, in which the state and the caller cannot change.
//
// The cache decides nothing. It holds only successful results of the code that serves single calls, so an item that is
// not found in it, or that is rejected, takes that code's whole path and gets the same error.
type batchCache struct {
	view     *store.View
	now      time.Time // at which all items see the states of keys
	refs     smallMap[string, resolvedRef]
	grants   smallMap[grantID, *keyGrant]
	versions smallMap[versionID, batchVersion]
}

// resolvedRef is the key that the text of a parameter refers to, and the alias through which it does, if any.
type resolvedRef struct {
	id    crypto.KeyID
	alias string
}

// grantID has the parts of a policy request that can differ between items, except for the encryption context.
type grantID struct {
	key                   crypto.KeyID
	action, decryptAction string
}

// keyGrant is a permission on a key that an earlier item was allowed.
type keyGrant struct {
	key     *store.Key
	request policy.Request
	// conditional has the statements that can apply, or is nil if the decision does not depend on the context.
	conditional *policy.Policy
}

type versionID struct {
	key     crypto.KeyID
	version crypto.VersionID
}

type batchVersion struct {
	*store.Version
	cipher *crypto.BatchCipher
}

// findKeyInBatch is resolveAndFindKey for an item. A reference resolves to the same key for all items.
func (c *Call) findKeyInBatch(v *store.View, param string, permission protocol.Permission) (*store.Key, error) {
	text := c.Params.Value(param)
	if ref, found := c.batch.refs.get(text); found {
		c.Record.Alias = cmp.Or(ref.alias, c.Record.Alias)
		return c.findResolvedKey(v, ref.id, permission.Action, ref.alias)
	}
	earlierAlias := c.Record.Alias // of another parameter
	c.Record.Alias = ""
	k, err := c.resolveAndFindKey(v, param, permission)
	if err == nil && !c.batch.refs.isFull() {
		c.batch.refs.add(strings.Clone(text), resolvedRef{k.ID, strings.Clone(c.Record.Alias)})
	}
	c.Record.Alias = cmp.Or(c.Record.Alias, earlierAlias)
	return k, err
}

// grantedKey returns the key if an earlier item was allowed the permission on it, and this item's encryption context
// is allowed too. Otherwise it returns nil.
func (c *Call) grantedKey(id crypto.KeyID, action string) *store.Key {
	grant, found := c.batch.grants.get(grantID{id, action, c.decryptAction(action)})
	if !found {
		return nil
	}
	if grant.conditional != nil {
		grant.request.Context = c.policyContext(action)
		if !policy.Allowed(&grant.request, nil, grant.conditional) {
			return nil
		}
	}
	return grant.key
}

// rememberGrant notes that the item was allowed a permission on a key.
func (c *Call) rememberGrant(v *store.View, k *store.Key, action string) error {
	if c.batch.grants.isFull() {
		return nil
	}
	grant := &keyGrant{key: k}
	if !c.Identity.IsRoot() {
		attributes, err := v.KeyAttributes(k.ID)
		if err != nil {
			return err
		}
		grant.request = c.policyRequest(action, strings.Clone(c.KeyARN(k.ID)), attributes)
		narrowed := policy.Narrow(&grant.request, c.Identity.Policies, attributes.Policy)
		if narrowed.ReadsContext() {
			grant.conditional = narrowed
		}
	}
	c.batch.grants.add(grantID{k.ID, action, c.decryptAction(action)}, grant)
	return nil
}

// LoadVersion reads a key version without checking any permission.
func (c *Call) LoadVersion(v *store.View, k *store.Key, id crypto.VersionID) (*store.Version, error) {
	if c.batch != nil {
		if cached, found := c.batch.versions.get(versionID{k.ID, id}); found {
			return cached.Version, nil
		}
	}
	return v.Version(k.ID, id)
}

// Cipher returns the cipher of a symmetric key version, which is valid as long as v. The items of a batch share one
// [crypto.BatchCipher] for each version.
func (c *Call) Cipher(v *store.View, k *store.Key, version *store.Version) (crypto.Cipher, error) {
	if c.batch == nil {
		return c.Config().Backend.Cipher(v, k, version.ID)
	}
	id := versionID{k.ID, version.ID}
	if cached, found := c.batch.versions.get(id); found {
		return cached.cipher, nil
	}
	cipher, err := c.Config().Backend.Cipher(v, k, version.ID)
	if err != nil || c.batch.versions.isFull() {
		return cipher, err
	}
	shared := crypto.NewBatchCipher(cipher)
	c.batch.versions.add(id, batchVersion{version, shared})
	return shared, nil
}

// MaxBatchCacheEntries limits each kind of lookup that a batch remembers. It bounds the cache's memory, and the time
// that a batch wastes if every item has another key.
const MaxBatchCacheEntries = 16

// smallMap is a map of up to MaxBatchCacheEntries, for which a linear search is faster than hashing.
type smallMap[K comparable, V any] []mapEntry[K, V]

type mapEntry[K comparable, V any] struct {
	key   K
	value V
}

func (m smallMap[K, V]) get(key K) (value V, found bool) {
	for i := range m {
		if m[i].key == key {
			return m[i].value, true
		}
	}
	return value, false
}

func (m smallMap[K, V]) isFull() bool { return len(m) >= MaxBatchCacheEntries }

func (m *smallMap[K, V]) add(key K, value V) { *m = append(*m, mapEntry[K, V]{key, value}) }
