package custody

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"meridian/cluster/keys"
	"meridian/store"
	"meridian/store/seal"
	"meridian/store/storepb"
)

const (
	// MaxOperatorKeys limits the shared and recovery keys of a region.
	MaxOperatorKeys = 16
	// RootHolder is the name that a region's original root key gets as a holder.
	RootHolder = "root"
	// NodeHolderPrefix, followed by a node's id, is the name of that node's key.
	NodeHolderPrefix = "node/"

	// maxFormerHolders limits the list of former holders. Beyond it, the oldest entries are merged into one.
	maxFormerHolders = 256
	mergedHolders    = "(earlier holders)"
)

// draft is a private copy of the keyring, on its way to becoming the next generation. Its methods are the rules of the
// package, and do no I/O.
type draft struct {
	*keys.Keyring
	region           store.Region
	at               *storepb.StatePosition // the state from which the keyring was read
	now              time.Time
	members, removed []string // node ids

	changes     []string // for the audit log
	needsBackup bool
}

func (d *draft) note(format string, args ...any) {
	d.changes = append(d.changes, fmt.Sprintf(format, args...))
}

// command encrypts the draft, and proves that this host opens the result.
func (d *draft) command(ctx context.Context, host keys.HostKeys) (*storepb.SetKeyring, error) {
	c, err := d.Next()
	if err != nil {
		return nil, err
	}
	c.NeedsBackup = d.needsBackup
	c.Change = strings.Join(d.changes, "; ")
	opened, err := host.OpenLoaded(ctx, d.region.WithKeyring(c))
	if err != nil {
		return nil, fmt.Errorf("this node could not open the changed keyring: %w", err)
	}
	opened.Close()
	return c, nil
}

func findByName(holders []*storepb.KeyHolder, name string) *storepb.KeyHolder {
	return find(holders, func(h *storepb.KeyHolder) bool { return h.Name == name })
}

func findByKey(holders []*storepb.KeyHolder, keyID string) *storepb.KeyHolder {
	return find(holders, func(h *storepb.KeyHolder) bool { return h.KeyId == keyID })
}

func find(holders []*storepb.KeyHolder, matches func(*storepb.KeyHolder) bool) *storepb.KeyHolder {
	if i := slices.IndexFunc(holders, matches); i >= 0 {
		return holders[i]
	}
	return nil
}

func without(holders []*storepb.KeyHolder, h *storepb.KeyHolder) []*storepb.KeyHolder {
	return slices.DeleteFunc(holders, func(other *storepb.KeyHolder) bool { return other == h })
}

func earlier(a, b *storepb.StatePosition) *storepb.StatePosition {
	if b.GetIndex() < a.GetIndex() {
		return b
	}
	return a
}

// opensFrom returns the position up to which material is erased for a current holder. Until a rotation has ended, a
// node may still have a key file from before it.
func opensFrom(content *storepb.KeyringContent, h *storepb.KeyHolder) *storepb.StatePosition {
	if rotation := content.Rotation; rotation != nil && isNodeKey(h) {
		return earlier(h.OpensFrom, rotation.OldestKek)
	}
	return h.OpensFrom
}

func isNodeKey(h *storepb.KeyHolder) bool { return h.GetKind() == storepb.KeyHolder_NODE }

// nodeKey returns the holder that is a node's key, or nil.
func (d *draft) nodeKey(id string) *storepb.KeyHolder {
	return findByName(d.Content.Holders, NodeHolderPrefix+id)
}

// operatorKeys returns the shared and recovery keys.
func (d *draft) operatorKeys() []*storepb.KeyHolder {
	return slices.DeleteFunc(slices.Clone(d.Content.Holders), isNodeKey)
}

// adoptRootKey makes the root key of a keyring of format 1 its first holder. That alone is not a change.
func (d *draft) adoptRootKey(root seal.Provider) error {
	if d.Generation > 0 {
		return nil
	}
	h, err := seal.HolderOf(root)
	if err != nil {
		return reject("the region's root key cannot be read: %v", err)
	}
	if h.KeyID != d.OpenedBy.KeyID {
		return reject("the file at seal.path is not the region's root key %s: put that key back", d.OpenedBy.KeyID)
	}
	holder := &storepb.KeyHolder{
		Name:      RootHolder,
		Kind:      storepb.KeyHolder_SHARED,
		KeyId:     h.KeyID,
		PublicKey: h.PublicKey,
		AuthKey:   h.AuthKey,
		AddedMs:   d.region.Created.UnixMilli(),
	}
	d.Content.Holders = append(d.Content.Holders, holder)
	return nil
}

// add adds a holder whose name is free. A key is never listed twice, and a removed key never returns.
func (d *draft) add(name string, kind storepb.KeyHolder_Kind, key seal.Holder) (*storepb.KeyHolder, error) {
	if err := key.Check(); err != nil {
		return nil, reject("%v", err)
	}
	if other := findByKey(d.Content.Holders, key.KeyID); other != nil {
		return nil, reject("the key %s is already the holder %s", key.KeyID, other.Name)
	}
	former := findByKey(d.Content.FormerHolders, key.KeyID)
	if former != nil && !former.LeftOut {
		return nil, reject("the key %s was removed as the holder %s, and cannot return: generate a new key with "+
			"meridian seal keygen", key.KeyID, former.Name)
	}
	h := &storepb.KeyHolder{
		Name:      name,
		Kind:      kind,
		KeyId:     key.KeyID,
		PublicKey: key.PublicKey,
		AuthKey:   key.AuthKey,
		OpensFrom: d.Content.OldestKek,
		AddedMs:   d.now.UnixMilli(),
	}
	// An attempt that lost against the retirement of a KEK is still in the log, and has given that KEK to the holder.
	if rotation := d.Content.Rotation; rotation != nil {
		h.OpensFrom = rotation.OldestKek
	}
	if former != nil {
		h.OpensFrom = earlier(h.OpensFrom, former.OpensFrom)
		d.Content.FormerHolders = without(d.Content.FormerHolders, former)
	}
	if !isNodeKey(h) {
		h.ProvedMs = h.AddedMs
		d.needsBackup = true
	}
	d.Content.Holders = append(d.Content.Holders, h)
	d.note("add holder %s (%s)", name, key.KeyID)
	return h, nil
}

// drop takes a holder off the list, without a trace.
func (d *draft) drop(h *storepb.KeyHolder) { d.Content.Holders = without(d.Content.Holders, h) }

// remove makes a holder a former one.
func (d *draft) remove(h *storepb.KeyHolder) {
	h.OpensFrom = opensFrom(d.Content, h)
	d.drop(h)
	d.addFormer(h)
	d.note("remove holder %s (%s)", h.Name, h.KeyId)
}

func (d *draft) addFormer(h *storepb.KeyHolder) {
	h.PublicKey = nil
	h.AuthKey = nil
	h.Stale = false
	h.RemovedMs = cmp.Or(h.RemovedMs, d.now.UnixMilli())
	former := append(d.Content.FormerHolders, h)
	if len(former) > maxFormerHolders {
		merged := &storepb.KeyHolder{Name: mergedHolders, Kind: former[0].Kind, RemovedMs: former[1].RemovedMs}
		merged.OpensFrom = earlier(former[0].OpensFrom, former[1].OpensFrom)
		former = slices.Replace(former, 0, 2, merged)
	}
	d.Content.FormerHolders = former
}

// newNodeKey is a key that is to become the holder for a node.
type newNodeKey struct {
	seal.Holder
	node string
	// notBefore is a generation that existed before the key did, or 0 if none is known.
	notBefore uint64
	// deletes is the id of the key whose file the node will delete afterwards, if any.
	deletes string
}

// setNodeKey makes a key the holder for its node. A previous key that the node will not delete counts as removed,
// because a copy of it may be anywhere.
func (d *draft) setNodeKey(key newNodeKey) error {
	if !slices.Contains(d.members, key.node) {
		return reject("%s is not a member of the region", key.node)
	}
	old := d.nodeKey(key.node)
	isLost := old != nil && old.KeyId != key.deletes
	switch {
	case old.GetKeyId() == key.KeyID:
		return nil
	case isLost:
		d.remove(old)
	case old != nil:
		d.drop(old)
	}
	h, err := d.add(NodeHolderPrefix+key.node, storepb.KeyHolder_NODE, key.Holder)
	if err != nil {
		return err
	}
	// An older key may have leaked with its predecessor, or have been given a retired KEK by an attempt that failed.
	h.Stale = key.notBefore < d.Content.Rotation.GetAskedAt()
	if !h.Stale {
		h.OpensFrom = d.Content.OldestKek
	}
	if isLost {
		return d.shutOutFormerHolders()
	}
	return nil
}

// dropRemovedNodes removes the keys of the nodes that have left the region, and shuts them out.
func (d *draft) dropRemovedNodes() error {
	found := false
	for _, id := range d.removed {
		if h := d.nodeKey(id); h != nil {
			d.remove(h)
			found = true
		}
	}
	if !found {
		return nil
	}
	return d.shutOutFormerHolders()
}

// shutOutFormerHolders adds a KEK immediately, so that a removed holder opens nothing that is wrapped from now on,
// and starts a rotation for the secrets that exist.
func (d *draft) shutOutFormerHolders() error {
	d.needsBackup = true
	d.startRotation()
	return d.addKEK()
}

func (d *draft) addKEK() error {
	err := d.AddKEK(d.at)
	_, epoch := d.Epochs()
	d.note("add KEK %d", epoch)
	return err
}

// startRotation starts a rotation, or starts the running one over.
func (d *draft) startRotation() {
	if d.Content.Rotation == nil {
		d.Content.Rotation = &storepb.KeyringRotation{StartedMs: d.now.UnixMilli(), OldestKek: d.Content.OldestKek}
	}
	d.requireNewNodeKeys(storepb.KeyringRotation_REPLACE_NODE_KEYS)
	d.note("start a rotation")
}

func (d *draft) requireNewNodeKeys(step storepb.KeyringRotation_Step) {
	d.Content.Rotation.Step = step
	d.Content.Rotation.AskedAt = d.Generation + 1
	for _, h := range d.Content.Holders {
		h.Stale = isNodeKey(h)
	}
}

// withoutNewKey returns the members that have no node key, or one that the rotation wants replaced.
func withoutNewKey(content *storepb.KeyringContent, members []string) []string {
	return slices.DeleteFunc(slices.Clone(members), func(id string) bool {
		h := findByName(content.Holders, NodeHolderPrefix+id)
		return h != nil && !h.Stale
	})
}

// beginRewrap ends the first step of a rotation.
func (d *draft) beginRewrap() error {
	d.Content.Rotation.Step = storepb.KeyringRotation_REWRAP
	return d.addKEK()
}

// retireKEKs ends the second step of a rotation. No secret may need an old KEK any more.
func (d *draft) retireKEKs() error {
	_, current := d.Epochs()
	d.requireNewNodeKeys(storepb.KeyringRotation_REPLACE_NODE_KEYS_AGAIN)
	d.note("retire the KEKs before %d", current)
	return d.RetireKEKs()
}

func (d *draft) finishRotation() {
	d.Content.Rotation = nil
	d.Content.RotatedMs = d.now.UnixMilli()
	d.needsBackup = true
	d.note("finish the rotation")
}
