package custody

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"meridian/cluster/base/wait"
	"meridian/cluster/keys"
	"meridian/cluster/protocol"
	"meridian/store/seal"
	"meridian/store/storepb"
)

var operatorKinds = map[protocol.HolderKind]storepb.KeyHolder_Kind{
	protocol.HolderShared:   storepb.KeyHolder_SHARED,
	protocol.HolderRecovery: storepb.KeyHolder_RECOVERY,
}

// editAsOperator is edit for the operations that can give a region its first keyring of format 2.
func (c *Custody) editAsOperator(ctx context.Context, dryRun bool, change func(*draft) error) error {
	return c.edit(ctx, dryRun, func(d *draft) error {
		if err := d.adoptRootKey(c.cfg.Keys.Host().Seal); err != nil {
			return err
		}
		return change(d)
	})
}

// Effect is the change that a request made to a holder.
type Effect string

// The effects of a request.
const (
	EffectNone    Effect = "none" // the holder had been removed already, or the request was a dry run
	EffectAdded   Effect = "added"
	EffectProved  Effect = "proved" // the region had the holder already
	EffectRemoved Effect = "removed"
)

// HolderChange is the result of Add and Remove.
type HolderChange struct {
	Name, KeyID string // of the holder that the request is about
	Effect      Effect
}

// editHolder is editAsOperator for a change of one holder.
func (c *Custody) editHolder(
	ctx context.Context, dryRun bool, change func(*draft, *HolderChange) error,
) (HolderChange, error) {
	var result HolderChange
	if err := c.editAsOperator(ctx, dryRun, func(d *draft) error { return change(d, &result) }); err != nil {
		return HolderChange{}, err
	}
	if dryRun {
		result.Effect = EffectNone
	}
	return result, nil
}

// Add adds the shared or recovery key of a request from NewAddRequest. If the region has that holder already, Add only
// records that the key was shown.
func (c *Custody) Add(ctx context.Context, r Request, dryRun bool) (HolderChange, error) {
	return c.editHolder(ctx, dryRun, func(d *draft, result *HolderChange) error {
		a, err := openRequest[addition](d, purposeAdd, r)
		*result = HolderChange{a.Name, a.Holder.KeyID, EffectAdded}
		if findByKey(d.Content.Holders, a.Holder.KeyID) != nil {
			result.Effect = EffectProved
		}
		if err == nil {
			err = d.addOperatorKey(a)
		}
		if err == nil && d.Generation == 0 { // from now on, the members need node keys
			err = c.probeMembers(ctx, d.members)
		}
		return err
	})
}

func (d *draft) addOperatorKey(a addition) error {
	kind, known := operatorKinds[a.Kind]
	if err := CheckName(a.Name); err != nil {
		return err
	}
	switch old := findByName(d.Content.Holders, a.Name); {
	case !known:
		return reject("a holder that is added must be a shared key or a recovery key")
	case old != nil && old.KeyId != a.Holder.KeyID:
		return reject("the holder %s has another key: choose another name, and remove %[1]s afterwards", a.Name)
	case old != nil && old.Kind != kind:
		return reject("the holder %s is a %s key, and its kind cannot change", a.Name, holderKinds[old.Kind])
	case old != nil:
		d.markProved(old)
		return nil
	case len(d.operatorKeys()) >= MaxOperatorKeys:
		return reject("the region has the maximum of %d shared and recovery keys: remove one first", MaxOperatorKeys)
	}
	_, err := d.add(a.Name, kind, a.Holder)
	return err
}

func (d *draft) markProved(h *storepb.KeyHolder) {
	h.ProvedMs = d.now.UnixMilli()
	d.note("prove holder %s (%s)", h.Name, h.KeyId)
}

// Remove removes the shared or recovery key that a request from NewRemoveRequest names, adds a KEK and starts a
// rotation. It is idempotent.
func (c *Custody) Remove(ctx context.Context, r Request, dryRun bool) (HolderChange, error) {
	return c.editHolder(ctx, dryRun, func(d *draft, result *HolderChange) error {
		request, err := openRequest[removal](d, purposeRemove, r)
		if err != nil {
			return err
		}
		if former := findByKey(d.Content.FormerHolders, request.KeyID); former != nil {
			*result = HolderChange{former.Name, former.KeyId, EffectNone}
			if former.LeftOut {
				result.Effect = EffectRemoved
				former.LeftOut = false
				d.note("remove holder %s (%s)", former.Name, former.KeyId)
			}
			return nil
		}
		statuses, err := c.cfg.Statuses(ctx)
		if err != nil {
			return err
		}
		h := findByKey(d.Content.Holders, request.KeyID)
		kept := findByKey(d.Content.Holders, r.KeyID)
		if err := d.checkRemovable(h, kept, statuses); err != nil {
			return err
		}
		*result = HolderChange{h.Name, h.KeyId, EffectRemoved}
		d.markProved(kept)
		d.remove(h)
		return d.shutOutFormerHolders()
	})
}

// checkRemovable rejects a removal after which a node could not start, or the backups might not open.
func (d *draft) checkRemovable(h, kept *storepb.KeyHolder, statuses []protocol.MemberStatus) error {
	switch _, backupPending := d.backupState(statuses); {
	case h == nil:
		return reject("the keyring has no such holder: see meridian seal status")
	case isNodeKey(h):
		return reject("%s is a node key: meridian seal rotate replaces it, and meridian cluster remove removes it",
			h.Name)
	case kept == h || isNodeKey(kept):
		return reject("--keep must be another shared or recovery key than %s: add one with meridian seal add", h.Name)
	case backupPending:
		return reject("no scheduled backup has been made since the last change of the keyring, so %s may open none: "+
			"wait for the backup, and see meridian status if it does not come", kept.Name)
	}
	dependent := slices.DeleteFunc(slices.Clone(d.members), func(id string) bool {
		return !d.mayDependOn(h, id, statusOf(statuses, id))
	})
	if len(dependent) > 0 {
		return reject("%s may be the only working key of %s: wait until meridian seal status shows a node key without "+
			"an error for each member", h.Name, strings.Join(dependent, ", "))
	}
	return nil
}

// mayDependOn reports whether a member might be sealed without a holder. status is nil if the member has not responded.
func (d *draft) mayDependOn(h *storepb.KeyHolder, id string, status *protocol.NodeStatus) bool {
	own := d.nodeKey(id)
	isShared := h.Kind == storepb.KeyHolder_SHARED
	if status == nil || status.Keyring == nil {
		return isShared && own == nil
	}
	k := status.Keyring
	isOnHost := k.PathHolder != nil && k.PathHolder.KeyID == h.KeyId
	return (isShared || isOnHost) && (own == nil || own.KeyId != k.NodeKeyID || k.NodeKeyError != "")
}

// Rotate starts a rotation, and reports whether none was running. A running rotation starts over, because a key may
// have leaked or been destroyed since it began. Rotate first checks that every member can write a node key. With
// giveUpDamaged, the rotation retires the old KEKs although some secrets do not unwrap.
func (c *Custody) Rotate(ctx context.Context, giveUpDamaged, dryRun bool) (started bool, err error) {
	probed := false
	err = c.editAsOperator(ctx, dryRun, func(d *draft) error {
		if !probed {
			if err := c.probeMembers(ctx, d.members); err != nil {
				return err
			}
			probed = true
		}
		started = d.Content.Rotation == nil
		d.startRotation()
		if giveUpDamaged && !d.Content.Rotation.GiveUpDamaged {
			d.Content.Rotation.GiveUpDamaged = true
			d.note("give up damaged secrets")
		}
		return nil
	})
	return started, err
}

// probeTimeout limits the probe of a member, which calls its provider twice.
const probeTimeout = 2*seal.ProtectorTimeout + 2*time.Second

// probeMembers rejects an operation unless every member is able to follow it.
func (c *Custody) probeMembers(ctx context.Context, members []string) error {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	problems := make([]string, len(members))
	var wg sync.WaitGroup
	for i, id := range members {
		wg.Go(func() {
			if problem, err := c.probe(ctx, id); err != nil {
				problems[i] = id + " does not respond: start it, or remove it from the region"
			} else if len(problem) > 0 {
				problems[i] = fmt.Sprintf("%s cannot replace its node key: %s", id, problem)
			}
		})
	}
	wg.Wait()
	problems = slices.DeleteFunc(problems, func(p string) bool { return p == "" })
	if len(problems) > 0 {
		return reject("%s", strings.Join(problems, "; "))
	}
	return nil
}

// probe calls ServeProbe on a member. It retries for a moment, because the connection to a node that has just restarted
// may not be back yet.
func (c *Custody) probe(ctx context.Context, id string) (problem []byte, err error) {
	const attempts, pause = 8, 250 * time.Millisecond
	for range attempts {
		if problem, err = c.cfg.Probe(ctx, id); err == nil || wait.Sleep(ctx, pause, nil) != nil {
			break
		}
	}
	return problem, err
}

// ServeProbe tests whether this node could open the next keyring and write a node key. It returns the reason why not,
// or nothing. A failure of the node key stays in the node's status until KeepNodeKey or another probe sees it work.
func (c *Custody) ServeProbe(ctx context.Context, _ []byte) ([]byte, error) {
	if c.cfg.Keys.Host().NodeKey == nil {
		return []byte("it has no seal.node_key"), nil
	}
	if err := c.cfg.Keys.TryRootKey(ctx); err != nil {
		return []byte(oneLine(err)), nil
	}
	if err := c.probeNodeKey(ctx); err != nil {
		wait.Signal(c.probeFailed)
		return []byte(oneLine(err)), nil
	}
	return nil, nil
}

func oneLine(err error) string { return strings.ReplaceAll(err.Error(), "\n", "; ") }

// Found gives a new region its first holders: this node's key, which has wrapped the keyring so far, and a recovery
// key. It does nothing if the keyring has holders.
func (c *Custody) Found(ctx context.Context, recovery seal.Holder) error {
	own, err := c.cfg.Keys.Host().NodeKey.Holder()
	if err != nil {
		return err
	}
	return c.edit(ctx, false, func(d *draft) error {
		if d.Generation > 0 {
			return nil
		}
		if _, err := d.add(defaultRecoveryName, storepb.KeyHolder_RECOVERY, recovery); err != nil {
			return err
		}
		return d.setNodeKey(newNodeKey{Holder: own, node: c.cfg.NodeID})
	})
}

const defaultRecoveryName = "recovery"

// AddNodeKey makes a key the node key of a host that is joining, and that the desired membership already lists.
func (c *Custody) AddNodeKey(ctx context.Context, id string, key seal.Holder) error {
	return c.edit(ctx, false, func(d *draft) error { return d.setNodeKey(newNodeKey{Holder: key, node: id}) })
}

// AdmitWithSharedKey checks that the shared key of a joining host is still a holder. The desired membership must list
// the host already. It writes a new generation, so that a concurrent removal of that key has to notice the host.
func (c *Custody) AdmitWithSharedKey(ctx context.Context, id, keyID string) error {
	return c.edit(ctx, false, func(d *draft) error {
		if d.Generation == 0 {
			return nil
		}
		h := findByKey(d.Content.Holders, keyID)
		if h == nil {
			return reject("the shared key %s has just been removed", keyID)
		}
		d.note("admit %s with holder %s (%s)", id, h.Name, keyID)
		return nil
	})
}

// KindOf returns the kind of the current holder with a key id, or "" if there is none. In a keyring of format 1, every
// key counts as shared.
func (c *Custody) KindOf(keyID string) (protocol.HolderKind, error) {
	switch generation, content := c.cfg.Keys.Content(); {
	case content == nil:
		return "", keys.ErrSealed
	case generation == 0:
		return protocol.HolderShared, nil
	default:
		return holderKinds[findByKey(content.Holders, keyID).GetKind()], nil
	}
}
