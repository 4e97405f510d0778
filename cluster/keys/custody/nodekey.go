package custody

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"slices"
	"time"

	"meridian/cluster/base/wait"
	"meridian/cluster/protocol"
	"meridian/store/seal"
	"meridian/store/storepb"
)

// VerifyInterval is the time between two tests of a node key's file and provider.
const VerifyInterval = 24 * time.Hour

// pathInterval is how often seal.path is read while it holds a key that the operator has to remove.
const pathInterval = 2 * time.Second

// hostStatus holds the results of the last check of the host's keys.
type hostStatus struct {
	nodeKeyError string
	pathKeyID    string // of the key at seal.path; empty if there is none
}

// nodeKeyError is a failure of the node key's file or provider, as opposed to one of the region.
type nodeKeyError struct{ error }

// Recheck makes the node test its key files and its provider now. It does not wait for the result.
func (c *Custody) Recheck() {
	c.AllowLogin()
	wait.Signal(c.recheck)
}

// AllowLogin lets the provider try a rejected login once more, within this node's share of the region's failed logins.
func (c *Custody) AllowLogin() {
	if key := c.cfg.Keys.Host().NodeKey; key != nil {
		key.AllowLogin(len(c.cfg.MemberIDs()))
	}
}

// KeepNodeKey ensures that the keyring lists a node key that this node can load, until ctx is done. It replaces the
// key when a rotation asks for that, when its file has become unusable, and when seal.type has changed. It also
// repeats a probe that has failed, until it passes.
func (c *Custody) KeepNodeKey(ctx context.Context) {
	const minRetry, maxRetry = 100 * time.Millisecond, 30 * time.Second
	keeper := &nodeKeyKeeper{Custody: c, key: c.cfg.Keys.Host().NodeKey, verifyDue: true}
	daily := time.NewTicker(VerifyInterval)
	defer daily.Stop()
	for delay := minRetry; ; {
		changed := c.cfg.Keys.Changed()
		var retry <-chan time.Time
		isProbeOK := *c.probeError.Load() == "" || c.probeNodeKey(ctx) == nil
		if keeper.runOnce(ctx) && isProbeOK {
			delay = minRetry
		} else {
			retry = time.After(wait.Jitter(delay))
			delay = min(2*delay, maxRetry)
		}
		if !keeper.awaitWork(ctx, changed, retry, daily.C) {
			return
		}
	}
}

// probeNodeKey tests that this node can write a node key and read it back, and publishes the result in its status.
func (c *Custody) probeNodeKey(ctx context.Context) error {
	err := c.cfg.Keys.Host().NodeKey.Probe(ctx)
	switch {
	case err == nil:
		c.probeError.Store(new(string))
	case errors.Is(ctx.Err(), context.Canceled): // the caller has left, which says nothing about the provider
	default:
		text := oneLine(err)
		if previous := c.probeError.Swap(&text); *previous != text {
			c.logNodeKeyError(err)
		}
	}
	return err
}

func (c *Custody) logNodeKeyError(err error) {
	c.cfg.Logger.Error("the node key cannot be read or replaced", "event", "node_key_failed", "error", err)
}

// nodeKeyKeeper holds the state of KeepNodeKey.
type nodeKeyKeeper struct {
	*Custody
	key       *seal.NodeKey // nil if the node has none
	verifyDue bool
	prepared  newNodeKey // the last key that this process has generated
}

// awaitWork waits for a reason to call runOnce, and keeps the status of seal.path current meanwhile. It returns false
// once ctx is done.
func (k *nodeKeyKeeper) awaitWork(ctx context.Context, changed <-chan struct{}, retry, daily <-chan time.Time) bool {
	for {
		var poll <-chan time.Time
		if k.hasMisplacedKey() {
			poll = time.After(pathInterval)
		}
		select {
		case <-poll:
			status := *k.host.Load()
			status.pathKeyID = readPathKeyID(k.cfg.Keys.Host().Seal, k.cfg.Logger)
			k.host.Store(&status)
			continue
		case <-changed:
		case <-retry:
		case <-k.probeFailed:
		case <-daily:
			k.verifyDue = true
		case <-k.recheck:
			k.verifyDue = true
		case <-ctx.Done():
			return false
		}
		return true
	}
}

// hasMisplacedKey reports whether the last read of seal.path found a recovery key or a removed key.
func (k *nodeKeyKeeper) hasMisplacedKey() bool {
	id := k.host.Load().pathKeyID
	_, content := k.cfg.Keys.Content()
	if id == "" || content == nil {
		return false
	}
	return findByKey(content.Holders, id).GetKind() == storepb.KeyHolder_RECOVERY ||
		findByKey(content.FormerHolders, id) != nil
}

// readPathKeyID returns the id of the key at seal.path, or "" if there is none, as on most hosts. It logs a file that
// exists but cannot be used, because that file may hold a key that the operator has to remove.
func readPathKeyID(p seal.Provider, log *slog.Logger) string {
	holder, err := seal.HolderOf(p)
	_, isFile := p.(seal.Path)
	if isFile && err != nil && !errors.Is(err, fs.ErrNotExist) {
		log.Warn("the file at seal.path cannot be used, and would prevent the next start: repair or delete it",
			"error", err)
	}
	return holder.KeyID
}

// runOnce brings the node key up to date, publishes the result, and reports whether nothing is left to do.
func (k *nodeKeyKeeper) runOnce(ctx context.Context) bool {
	if generation, _ := k.cfg.Keys.Content(); generation == 0 { // the node is sealed, or needs no node key
		return true
	}
	status := *k.host.Load()
	status.pathKeyID = readPathKeyID(k.cfg.Keys.Host().Seal, k.cfg.Logger)
	var err error
	if k.key != nil {
		err = k.reconcile(ctx)
	}
	switch {
	case ctx.Err() != nil:
	case err == nil:
		status.nodeKeyError = ""
	case errors.As(err, new(nodeKeyError)) || errors.As(err, new(*RejectedError)):
		if status.nodeKeyError != oneLine(err) {
			k.logNodeKeyError(err)
		}
		status.nodeKeyError = oneLine(err)
	default: // the node reports elsewhere that it cannot read or write
		k.cfg.Logger.Debug("the node key is not up to date yet", "error", err)
	}
	k.host.Store(&status)
	return err == nil
}

func (k *nodeKeyKeeper) reconcile(ctx context.Context) error {
	d, err := k.read(ctx)
	if err != nil {
		return err
	}
	d.Close()
	if !slices.Contains(d.members, k.cfg.NodeID) {
		return nil
	}
	listed := d.nodeKey(k.cfg.NodeID)
	errUnusable := k.adopt(ctx, listed)
	current, _ := k.key.Loaded()
	if errUnusable == nil && !listed.Stale && current.Protection == k.key.Name() {
		return nil
	}
	if _, pending := k.key.Loaded(); listed != nil && pending.ID == listed.KeyId { // it could not be committed
		return nodeKeyError{errUnusable}
	}
	isOnDisk := k.key.IsOnDisk(listed.GetKeyId())
	next, err := k.prepare(ctx, d.Generation)
	if err != nil {
		return nodeKeyError{err}
	}
	if isOnDisk {
		next.deletes = listed.KeyId
	} else if listed != nil {
		k.cfg.Logger.Warn("replacing the node key, because it is lost", "event", "node_key_lost", "error", errUnusable)
	}
	// The change of the keyring wakes KeepNodeKey, which then adopts the key.
	return k.edit(ctx, false, func(d *draft) error { return d.setNodeKey(next) })
}

// prepare returns the successor of the node key. generation is that of the keyring now.
func (k *nodeKeyKeeper) prepare(ctx context.Context, generation uint64) (newNodeKey, error) {
	_, errFile := os.Lstat(k.key.Path() + seal.PendingSuffix)
	_, pending := k.key.Loaded()
	holder, err := k.key.Prepare(ctx)
	if err != nil || holder.KeyID == k.prepared.KeyID {
		return k.prepared, err
	}
	k.prepared = newNodeKey{Holder: holder, node: k.cfg.NodeID}
	if errors.Is(errFile, fs.ErrNotExist) && pending.ID == "" { // so the key has just been generated
		k.prepared.notBefore = generation
	}
	return k.prepared, nil
}

// adopt makes the key that the keyring lists the node's current key. It returns an error if the node could not load
// that key at its next start.
func (k *nodeKeyKeeper) adopt(ctx context.Context, listed *storepb.KeyHolder) error {
	if listed == nil {
		return errors.New("the keyring has no key for this node")
	}
	var errLoad error
	current, pending := k.key.Loaded()
	if current.ID != listed.KeyId && pending.ID != listed.KeyId {
		errLoad = k.key.Load(ctx)
		current, pending = k.key.Loaded()
	}
	switch listed.KeyId {
	case pending.ID:
		// This node has applied the command that lists the key, so it never needs the old key again.
		if err := k.key.Commit(); err != nil {
			return err
		}
	case current.ID:
		if k.verifyDue {
			if err := k.key.Verify(ctx); err != nil {
				return err
			}
		}
	default:
		return errors.Join(errLoad, fmt.Errorf("%s does not have the key %s", k.key, listed.KeyId))
	}
	k.verifyDue = false
	return nil
}

// Status returns this node's view of the keyring, or nil if the node is sealed. It does not block.
func (c *Custody) Status() *protocol.KeyringStatus {
	generation, content := c.cfg.Keys.Content()
	if content == nil {
		return nil
	}
	host := c.host.Load()
	s := &protocol.KeyringStatus{
		Generation:   generation,
		NodeKeyError: cmp.Or(host.nodeKeyError, *c.probeError.Load()),
		SharedKey:    generation == 0,
		Rotation:     describeRotation(content, c.cfg.MemberIDs()),
	}
	if key := c.cfg.Keys.Host().NodeKey; key != nil {
		current, _ := key.Loaded()
		s.Provider = cmp.Or(current.Protection, key.Name())
		s.NodeKeyID = current.ID
	}
	for _, h := range DescribeHolders(content) {
		isCurrent := h.Removed.IsZero()
		if isCurrent {
			s.KeyIDs = append(s.KeyIDs, h.KeyID)
		}
		s.SharedKey = s.SharedKey || isCurrent && h.Kind == protocol.HolderShared
		if isCurrent && h.Kind == protocol.HolderRecovery && h.Proved.After(s.RecoveryProved) {
			s.RecoveryProved = h.Proved
		}
		if h.KeyID != "" && h.KeyID == host.pathKeyID {
			s.PathHolder = &h
		}
	}
	if progress := c.progress.Load(); progress != nil && s.Rotation != nil {
		s.Rotation.RewrapProgress = *progress
	}
	return s
}
