package formation

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"time"

	"meridian/cluster/base/wait"
	"meridian/cluster/keys"
	"meridian/cluster/node/internal/datadir"
	"meridian/cluster/node/nodeerr"
	"meridian/store"
	"meridian/store/seal"
	"meridian/store/storepb"
)

// EnsureRegion creates the region on the leader unless it exists, and retries until ctx is done. It reports whether the
// region exists.
func (f *Formation) EnsureRegion(ctx context.Context) bool {
	retry := wait.Backoff{Min: 100 * time.Millisecond, Max: 10 * time.Second}
	defer f.cfg.Life.SetPhase("")
	for {
		err := f.createRegion(ctx)
		if err == nil {
			return true
		}
		if ctx.Err() != nil {
			return false
		}
		f.cfg.Life.SetPhase("forming: cannot create the region: " + err.Error())
		f.cfg.Logger.Error("failed to create the region", "error", err)
		if !retry.Wait(ctx) {
			return false
		}
	}
}

// createRegion generates a keyring and proposes InitRegion, unless the region exists. The seal provider must wrap and
// unwrap the keyring successfully before anything is written.
func (f *Formation) createRegion(ctx context.Context) error {
	if _, ok, err := f.cfg.Store.Region(); err != nil || ok {
		return err
	}
	clusterID := make([]byte, 16)
	epoch := make([]byte, 16)
	rand.Read(clusterID)
	rand.Read(epoch)
	var bootstrap seal.Wrapped // the key that has wrapped the region's first CAs also wraps its keyring
	if err := f.cfg.Identity.Stable.Load(datadir.KeyBootstrapCAs, &bootstrap); err != nil {
		return err
	}
	root, err := f.cfg.Keys.Host().Provider(ctx, bootstrap.KeyID)
	if err != nil {
		return err
	}
	wrapped, canary, err := keys.Generate(ctx, root, f.cfg.Region, clusterID)
	if err != nil {
		return err
	}
	result, err := f.cfg.Propose(ctx, &storepb.Command{
		Body: &storepb.Command_InitRegion{InitRegion: &storepb.InitRegion{
			ClusterId: clusterID, DataEpoch: epoch, Region: f.cfg.Region, Account: f.cfg.Account,
			Keyrings: []*storepb.WrappedKeyring{
				{Provider: wrapped.Provider, KeyId: wrapped.KeyID, Ciphertext: wrapped.Ciphertext},
			},
			Canary:       canary,
			FeatureLevel: store.FeatureLevel,
		}},
	})
	if err != nil {
		return err
	}
	switch result.Code {
	case storepb.Code_OK:
		f.cfg.Logger.Info("region created", "region", f.cfg.Region, "cluster", fmt.Sprintf("%x", clusterID))
		return nil
	case storepb.Code_REGION_EXISTS:
		return nil
	}
	return fmt.Errorf("creating the region: %s %s", result.Code, result.What)
}

// EnsureRegistered registers this node's incarnation in the replicated state once the region exists. It retries until
// that is done or the node closes. It stops the node if its id is registered with a different incarnation.
func (f *Formation) EnsureRegistered() {
	retry := wait.Backoff{Min: 50 * time.Millisecond, Max: time.Second}
	for f.cfg.Life.Ctx.Err() == nil {
		done, err := f.register()
		switch {
		case err != nil && errors.Is(err, nodeerr.ErrReplaced):
			f.cfg.Fail(err)
			return
		case err != nil:
			f.cfg.Logger.Debug("the node is not registered yet", "error", err)
		case done:
			return
		}
		if !retry.Wait(f.cfg.Life.Ctx) {
			return
		}
	}
}

// register makes one attempt to register this node's incarnation. done is false while the region does not exist.
func (f *Formation) register() (done bool, err error) {
	if _, ok, err := f.cfg.Store.Region(); err != nil || !ok {
		return false, err
	}
	known, err := f.registeredIncarnation(f.cfg.NodeID)
	if err != nil {
		return false, err
	}
	if known == nil {
		result, err := f.cfg.Propose(f.cfg.Life.Ctx, &storepb.Command{
			Body: &storepb.Command_RegisterNode{RegisterNode: &storepb.RegisterNode{
				Id: f.cfg.NodeID, Incarnation: f.cfg.Identity.Incarnation,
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
	if !bytes.Equal(known, f.cfg.Identity.Incarnation) {
		return false, fmt.Errorf(
			"%w: node %q is registered with a different data directory", nodeerr.ErrReplaced, f.cfg.NodeID,
		)
	}
	return true, nil
}
