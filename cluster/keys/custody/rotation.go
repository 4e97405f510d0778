package custody

import (
	"context"
	"fmt"
	"slices"
	"time"

	"meridian/cluster/base/wait"
	"meridian/cluster/protocol"
	"meridian/store/storepb"
)

// The delays after which the leader looks at a rotation again, if nothing has woken it.
const (
	pollInterval    = 200 * time.Millisecond // while it waits for the members to delete their old keys
	retryInterval   = time.Second
	damagedInterval = time.Minute // each look reads every secret
	idleInterval    = time.Hour
	// maxSealedTime is how long a leader may be sealed before it hands over, in a region with key holders.
	maxSealedTime = 3 * time.Second
)

// MembersChanged notifies the leader that a node may have been removed. It does not block.
func (c *Custody) MembersChanged() { wait.Signal(c.membersChanged) }

// Lead removes the keys of removed nodes and advances rotations, until ctx is done. The leader runs it during its term.
// All progress is in the state, so the next leader continues.
func (c *Custody) Lead(ctx context.Context) {
	defer c.progress.Store(nil)
	for {
		changed := c.cfg.Keys.Changed()
		delay, err := c.advance(ctx)
		if err != nil && ctx.Err() == nil {
			delay = retryInterval
			c.reportFailure(err)
		}
		select {
		case <-changed:
		case <-c.membersChanged:
		case <-time.After(delay):
		case <-ctx.Done():
			return
		}
	}
}

// reportFailure shows an error in the status, and logs it unless it is the same as the last one.
func (c *Custody) reportFailure(err error) {
	var progress protocol.RewrapProgress
	if last := c.progress.Load(); last != nil {
		progress = *last
	}
	if progress.Error != oneLine(err) {
		c.cfg.Logger.Warn("failed to update the keyring", "event", "keyring_update_failed", "error", err)
	}
	progress.Error = oneLine(err)
	c.progress.Store(&progress)
}

// advance takes the next step that is possible, and returns when to look again.
func (c *Custody) advance(ctx context.Context) (delay time.Duration, err error) {
	if generation, content := c.cfg.Keys.Content(); content == nil {
		return maxSealedTime, c.handOverIfStillSealed(ctx)
	} else if generation == 0 {
		return idleInterval, nil
	}
	if err := c.edit(ctx, false, (*draft).dropRemovedNodes); err != nil {
		return 0, err
	}
	d, err := c.read(ctx)
	if err != nil {
		return 0, err
	}
	defer d.Close()
	if d.Content.Rotation.GetStep() == storepb.KeyringRotation_REWRAP {
		return c.rewrapAndRetire(ctx, d)
	}
	c.progress.Store(nil)
	if d.Content.Rotation == nil || len(withoutNewKey(d.Content, d.members)) > 0 {
		return idleInterval, nil
	}
	return pollInterval, c.edit(ctx, false, func(d *draft) error {
		if len(withoutNewKey(d.Content, d.members)) > 0 {
			return nil
		}
		switch d.Content.Rotation.GetStep() {
		case storepb.KeyringRotation_REPLACE_NODE_KEYS:
			return d.beginRewrap()
		case storepb.KeyringRotation_REPLACE_NODE_KEYS_AGAIN:
			statuses, err := c.cfg.Statuses(ctx)
			if err == nil && len(d.withOldKeyFile(statuses)) == 0 {
				d.finishRotation()
			}
			return err
		}
		return nil
	})
}

// handOverIfStillSealed makes another voter the leader unless this node is unsealed soon. A sealed leader could neither
// shut out a removed node nor check the other nodes' changes of the keyring.
func (c *Custody) handOverIfStillSealed(ctx context.Context) error {
	if err := wait.Sleep(ctx, maxSealedTime, c.cfg.Keys.Changed()); err != nil || !c.cfg.Keys.Sealed() {
		return err
	}
	region, _, err := c.cfg.State().Region()
	if err != nil || region.Keyring.Generation == 0 {
		return err
	}
	if err := c.cfg.HandOver(ctx); err != nil {
		return fmt.Errorf("the leader is sealed, and cannot hand over: %w", err)
	}
	return nil
}

// withOldKeyFile returns the members that are not known to have deleted the node key that they have replaced.
func (d *draft) withOldKeyFile(statuses []protocol.MemberStatus) []string {
	return slices.DeleteFunc(slices.Clone(d.members), func(id string) bool {
		own := d.nodeKey(id)
		status := statusOf(statuses, id)
		hasReported := status != nil && status.Keyring != nil
		return own != nil && !own.Stale && hasReported && status.Keyring.NodeKeyID == own.KeyId
	})
}

// rewrapAndRetire rewraps all secrets under the current KEK of d, and then retires the older KEKs.
func (c *Custody) rewrapAndRetire(ctx context.Context, d *draft) (delay time.Duration, err error) {
	r := newRewrapper(c, d)
	if done, err := r.rewrapAll(ctx); err != nil || !done {
		return 0, err
	}
	switch left, err := r.verify(ctx); {
	case err != nil || left > 0:
		return 0, err
	case r.progress.Damaged > 0 && !d.Content.Rotation.GiveUpDamaged:
		c.cfg.Logger.Error("the rotation of the keyring waits, because some secrets do not unwrap",
			"event", "keyring_secrets_damaged", "count", r.progress.Damaged, "first", r.progress.Names[0])
		return damagedInterval, nil
	}
	return 0, c.edit(ctx, false, func(d *draft) error {
		_, current := d.Epochs()
		if current != r.current || d.Content.Rotation.GetStep() != storepb.KeyringRotation_REWRAP {
			return nil
		}
		if r.progress.Damaged > 0 {
			d.note("give up %d damaged secrets", r.progress.Damaged)
		}
		return d.retireKEKs()
	})
}
