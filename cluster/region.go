package cluster

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"time"

	"meridian/cluster/wait"
	"meridian/store"
	"meridian/store/storepb"
)

func lastStamp(v *store.View) (time.Time, error) { return v.LastStamp(), nil }

// makeRegion proposes InitRegion unless the region is there. The seal provider
// is tried with wrap and unwrap before anything is written.
func (n *Node) makeRegion(ctx context.Context) error {
	if _, ok, err := n.store.Region(); err != nil || ok {
		return err
	}
	clusterID := make([]byte, 16)
	epoch := make([]byte, 16)
	rand.Read(clusterID)
	rand.Read(epoch)
	wrapped, canary, err := n.keys.Generate(ctx, clusterID)
	if err != nil {
		return err
	}
	result, err := n.Propose(ctx, &storepb.Command{
		Body: &storepb.Command_InitRegion{InitRegion: &storepb.InitRegion{
			ClusterId: clusterID, DataEpoch: epoch, Region: n.cfg.Region, Account: n.cfg.Account,
			Keyrings:     []*storepb.WrappedKeyring{{Provider: wrapped.Provider, KeyId: wrapped.KeyID, Ciphertext: wrapped.Ciphertext}},
			Canary:       canary,
			FeatureLevel: store.FirstFeatureLevel, // raised as soon as every voter is heard
		}},
	})
	if err != nil {
		return err
	}
	switch result.Code {
	case storepb.Code_OK:
		n.log.Info("the region was made", "region", n.cfg.Region, "cluster", fmt.Sprintf("%x", clusterID))
		return nil
	case storepb.Code_REGION_EXISTS:
		return nil
	}
	return fmt.Errorf("making the region: %s %s", result.Code, result.What)
}

// keepRegistered registers the incarnation of the data folder once the region is
// there. It ends when the state has it.
func (n *Node) keepRegistered() {
	retry := wait.Backoff{Least: 50 * time.Millisecond, Most: time.Second}
	for n.ctx.Err() == nil {
		done, err := n.register()
		switch {
		case err != nil && errors.Is(err, ErrReplaced):
			n.fail(err)
			return
		case err != nil:
			n.log.Debug("the node is not registered yet", "error", err)
		case done:
			return
		}
		if !retry.Wait(n.ctx) {
			return
		}
	}
}

func (n *Node) register() (done bool, err error) {
	if _, ok, err := n.store.Region(); err != nil || !ok {
		return false, err
	}
	known, err := n.registered(n.cfg.NodeID)
	if err != nil {
		return false, err
	}
	if known == nil {
		result, err := n.Propose(n.ctx, &storepb.Command{
			Body: &storepb.Command_RegisterNode{RegisterNode: &storepb.RegisterNode{
				Id: n.cfg.NodeID, Incarnation: n.identity.incarnation,
			}},
		})
		if err != nil {
			return false, err
		}
		switch result.Code {
		case storepb.Code_OK:
			return true, nil
		case storepb.Code_NODE_EXISTS:
		default:
			return false, fmt.Errorf("registering the node: %s", result.Code)
		}
	}
	if !bytes.Equal(known, n.identity.incarnation) {
		return false, fmt.Errorf("%w: node %q is registered with another data folder", ErrReplaced, n.cfg.NodeID)
	}
	return true, nil
}

// TryRootKey opens the region's keyring with the root key as it is now, for it may
// have been replaced. The error is why it does not open; an open node goes on.
func (n *Node) TryRootKey() error { return n.keys.Try(n.ctx) }
