package node

import (
	"context"
	"errors"
	"fmt"

	"google.golang.org/protobuf/proto"

	"meridian/cluster/keys"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/storepb"
)

// proposeUnderCurrentKEK calls proposeWithRetry. If another KEK has become current since the command's secrets were
// wrapped, it rewraps them and tries again, so that a rotation of the keyring fails no write.
func (w *writer) proposeUnderCurrentKEK(ctx context.Context, c *storepb.Command) (*storepb.Result, error) {
	for {
		result, err := w.proposeWithRetry(ctx, c)
		if err != nil || result.Code != storepb.Code_OLD_KEK || c.GetRewrapSecrets() != nil {
			return result, err
		}
		c = proto.CloneOf(c)
		if err := w.rewrapCommand(ctx, c, result.CommandIndex); err != nil {
			return nil, fmt.Errorf("%w: the keyring was rotated during the write: %v", ErrUnavailable, err)
		}
	}
}

// rewrapCommand wraps the secrets of a command with the KEK that is current at a log index, or with a later one. It
// leaves those that do not unwrap, because a record may keep a damaged secret.
func (w *writer) rewrapCommand(ctx context.Context, c *storepb.Command, index uint64) error {
	n := w.node
	if err := n.reader.waitForIndex(ctx, index); err != nil {
		return err
	}
	errUnchanged := errors.New("its secrets cannot be rewrapped")
	for _, s := range store.CommandSecrets(n.cfg.Region, c) {
		before := s.Epoch()
		wrapped, err := keys.Rewrap(n.Material, s)
		if errors.Is(err, crypto.ErrUnwrap) {
			continue
		} else if err != nil {
			return err
		}
		if (store.WrappedSecret{Wrapped: &wrapped}).Epoch() != before {
			*s.Wrapped = wrapped
			errUnchanged = nil
		}
	}
	return errUnchanged
}

// checkForwardedKeyring rejects a keyring that this leader cannot open. A stolen node certificate could otherwise seal
// the whole region with one command.
func (w *writer) checkForwardedKeyring(c *storepb.SetKeyring) error {
	n := w.node
	region, _, err := n.store.Region()
	if err != nil || c.GetKeyring().GetGeneration() <= region.Keyring.Generation { // the state will reject it
		return err
	}
	k, err := n.keys.Host().OpenLoaded(n.life.Ctx, region.WithKeyring(c))
	if err != nil {
		return fmt.Errorf("the leader cannot open the proposed keyring: %w", err)
	}
	k.Close()
	return nil
}
