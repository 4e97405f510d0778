package setup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli/backupfile"
	"meridian/cmd/meridian/internal/config"
	"meridian/cmd/meridian/internal/nodeconfig"
	"meridian/store/seal"
)

// openKeys sets r.cluster, with this host's node key, the key at seal.path if that is readable, and the key of
// --recovery-key. The caller must call closeKeys, even after an error.
func (r *recoverer) openKeys() (err error) {
	r.cluster = nodeconfig.From(r.node)
	shared, err := backupfile.ReadRootKey(r.node.Seal.Path)
	r.cluster.Seal = shared.Provider
	r.errSharedKey = err
	if r.recoveryKey == "" {
		return nil
	}
	r.cluster.RecoveryKey, err = r.readRecoveryKey(r.in)
	return err
}

func (r *recoverer) closeKeys() {
	for _, k := range []seal.Provider{r.cluster.NodeKey, r.cluster.Seal, r.cluster.RecoveryKey} {
		if k != nil {
			_ = k.Close() // it cannot fail
		}
	}
}

// checkKeys returns an error if the keys on this host would make the recovery fail. It reads no data, so it works while
// the node runs. keyring is that node's report, or nil if the node is stopped or sealed; less is checked then.
// The recovery itself repeats every check, and decides which holders stay.
func (r *recoverer) checkKeys(ctx context.Context, keyring *protocol.KeyringStatus) error {
	if !r.node.Seal.HasNodeKey() && r.cluster.RecoveryKey == nil && (keyring == nil || keyring.Generation == 0) {
		return r.checkRootKey()
	}
	nodeKey := r.cluster.NodeKey
	if err := nodeKey.Probe(ctx); err != nil {
		if r.node.Seal.Type == config.SealFile {
			return fmt.Errorf("a recovery needs a new node key: %w", err)
		}
		// --set would not do: the node needs the same settings at its next start.
		return fmt.Errorf("a recovery needs a new node key: %w. Repair the provider. If it is lost, delete seal.type, "+
			"seal.transit and seal.command from %s and from the node's environment, and pass --recovery-key FILE",
			err, r.configFile)
	}
	errLoad := nodeKey.Load(ctx)
	current, pending := nodeKey.Loaded()
	ids := []string{current.ID, pending.ID, keyID(r.cluster.Seal), keyID(r.cluster.RecoveryKey)}
	opens := func(id string) bool {
		return id != "" && (keyring == nil || keyring.Generation == 0 || slices.Contains(keyring.KeyIDs, id))
	}
	if !slices.ContainsFunc(ids, opens) {
		cause := cmp.Or(errLoad, errors.New(nodeKey.Path()+" does not have the node's key"))
		return fmt.Errorf("no key on this host opens the keyring (%s): pass --recovery-key FILE with a recovery key "+
			"or a shared key of the region", strings.ReplaceAll(cause.Error(), "\n", "; "))
	}
	return nil
}

// checkRootKey is checkKeys for a region with a single root key, which only the list of destroyed keys needs.
func (r *recoverer) checkRootKey() error {
	if r.lists != nil && r.errSharedKey != nil {
		return fmt.Errorf(
			"reading the list of destroyed keys requires the root key: restore the key to %s, or pass --destroyed "+
				"none. If the region has a recovery key, pass --recovery-key FILE instead",
			r.node.Seal.Path)
	}
	return nil
}

// keyID returns the id of a key that was read from a file, or "" for nil.
func keyID(p seal.Provider) string {
	holder, _ := seal.HolderOf(p) // fails only for nil
	return holder.KeyID
}
