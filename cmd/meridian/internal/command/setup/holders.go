package setup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"meridian/cluster/node"
	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli/backupfile"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/cmd/meridian/internal/config"
	"meridian/cmd/meridian/internal/install"
	"meridian/store/bounded"
	"meridian/store/durable"
	"meridian/store/seal"
)

// recoveryIDFile is the file in the staging directory that has the id of the new region's recovery key. It tells an
// init that resumes whether --recovery-key still names that key.
const recoveryIDFile = "recovery.id"

// minAssumedNodes is the least number of hosts that a setup command shares failed logins with, because cluster.peers
// does not list the other hosts that are about to join.
const minAssumedNodes = 4

// checkProvider tests that seal.type can protect a node key on this host. After a rejected login, each run
// tries once more within the host's share of logins, because a container is restarted whatever its exit code.
func (h *host) checkProvider(ctx context.Context, cfg *config.Config) error {
	if cfg.Seal.Type == config.SealFile {
		return nil
	}
	key := cfg.Seal.NewNodeKey()
	key.AllowLogin(max(len(cfg.Cluster.Peers), minAssumedNodes))
	if err := key.CheckProtector(ctx); err != nil {
		// The outer error only names the key of the test.
		err = fmt.Errorf("seal.type %s cannot protect a node key on this host: %w",
			cfg.Seal.Type, cmp.Or(errors.Unwrap(err), err))
		if !h.setsProvider() {
			err = fmt.Errorf("%w. To do without that provider, use --set seal.type=file and no other seal setting", err)
		}
		return err
	}
	return nil
}

// installNodeKey stores the key that the region has accepted for a new node. A file that is in its place is kept as
// PATH.before-TIME, because seal.node_key may name the key of another node.
func installNodeKey(ctx context.Context, cfg *config.Config, key *seal.Key) error {
	nodeKey := cfg.Seal.NewNodeKey()
	defer nodeKey.Close()
	path := nodeKey.Path()
	err := os.Link(path, path+time.Now().UTC().Format(".before-20060102T150405.000"))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nodeKey.Install(ctx, key)
}

// addRecoveryKeyFlag adds --recovery-key to a command that restores or recovers a region.
func (h *host) addRecoveryKeyFlag(c *cobra.Command) {
	c.Flags().StringVar(&h.recoveryKey, "recovery-key", "",
		"`FILE` with a current or new recovery key, or - for stdin; it becomes a key holder, and is not stored")
}

// readRecoveryKey returns the key that --recovery-key names, which the caller must close. stdin may be nil.
func (h *host) readRecoveryKey(stdin io.Reader) (seal.Provider, error) {
	k, err := backupfile.ReadKey("--recovery-key", h.recoveryKey, stdin)
	clear(k.Text)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, clierr.UsageError("%w; to create a key, run: meridian seal keygen FILE", err)
	}
	return k.Provider, err
}

// checkResumedRecoveryKey returns an error if --recovery-key names a key that is not a holder of the region that an
// interrupted restore or recovery has built. A command that resumes does not change the keyring.
func (h *host) checkResumedRecoveryKey(built *node.RecoveryReport, stdin io.Reader) error {
	if h.recoveryKey == "" {
		return nil
	}
	key, err := h.readRecoveryKey(stdin)
	if err != nil {
		return err
	}
	defer key.Close()
	id := keyID(key)
	if slices.ContainsFunc(built.KeyHolders, func(holder protocol.KeyHolder) bool { return holder.KeyID == id }) {
		return nil
	}
	return clierr.UsageError("--recovery-key: an interrupted run has already built the region without this key. Omit "+
		"the flag to finish, and then add the key: meridian seal add NAME %s", cliout.ShellQuote(h.recoveryKey))
}

// checkNewRecoveryKey returns an error unless a new region can be created with the file of --recovery-key, if the flag
// is set. Its hosts must end up without any key that opens all backups.
func (h *host) checkNewRecoveryKey(cfg *config.Config) error {
	switch {
	case h.recoveryKey == "":
		return nil
	case h.recoveryKey == "-":
		return clierr.UsageError("--recovery-key must name a file when a region is created")
	case h.suppliedRootKey(cfg) != "":
		return clierr.UsageError("--recovery-key creates a region without a root key: omit --root-key and seal.path, " +
			"or add the recovery key later with meridian seal add")
	case install.Exists(cfg.Seal.Path):
		return clierr.UsageError("--recovery-key creates a region without a root key, but %s exists: move that file "+
			"away, or omit the flag to use it", cfg.Seal.Path)
	}
	file := resolvePath(h.recoveryKey)
	for _, dir := range []string{h.dir, cfg.Node.Data, cfg.AuditDir(), cfg.Backups.To, cfg.Seal.NodeKey} {
		if dir != "" && strings.HasPrefix(file+"/", resolvePath(dir)+"/") {
			return clierr.UsageError("--recovery-key: the key must stay apart from the node's files and backups: "+
				"choose a path outside %s", dir)
		}
	}
	return nil
}

// resolvePath returns an absolute path without symbolic links, as far as its directories exist.
func resolvePath(path string) string {
	if absolute, err := filepath.Abs(path); err == nil {
		path = absolute
	}
	if resolved, err := filepath.EvalSymlinks(path); err == nil {
		return resolved
	}
	if parent := filepath.Dir(path); parent != path {
		return filepath.Join(resolvePath(parent), filepath.Base(path))
	}
	return path
}

// useRecoveryKey gives the configuration of a new region its recovery key, and records the key's id in the staging
// directory. The caller must close the key.
func (h *host) useRecoveryKey(c *node.Config) error {
	k, err := h.readRecoveryKey(nil)
	if err != nil {
		return err
	}
	holder, err := seal.HolderOf(k)
	if err == nil {
		err = durable.WriteFile(h.stagingPath(recoveryIDFile), []byte(holder.KeyID), 0o600)
	}
	if err != nil {
		return errors.Join(err, k.Close())
	}
	c.RecoveryKey = k
	h.madeWithRecoveryKey = true
	return nil
}

// checkSameRecoveryKey handles --recovery-key on a host whose node exists. The flag must never look as if it had given
// the region a key, so it is accepted silently only by a command that resumes with the same key.
func (h *host) checkSameRecoveryKey() error {
	if h.recoveryKey == "" {
		return nil
	}
	region := h.node.Region.ID
	id, err := bounded.ReadFile(h.stagingPath(recoveryIDFile), bounded.MaxConfigBytes)
	switch {
	case errors.Is(err, fs.ErrNotExist) && h.node.Seal.HasNodeKey():
		h.WarnAlways("--recovery-key is ignored, because region %s already exists: meridian seal status lists its keys",
			region)
		return nil
	case errors.Is(err, fs.ErrNotExist):
		return clierr.UsageError("--recovery-key: region %s already exists, and has a root key: omit the flag, and "+
			"add a recovery key with meridian seal add", region)
	case err != nil:
		return err
	}
	k, err := backupfile.ReadRootKey(h.recoveryKey)
	if err == nil {
		defer k.Close()
	}
	if k.ID != string(id) {
		return clierr.UsageError("--recovery-key: region %s was created with the recovery key %s, which is not in %s: "+
			"correct the flag, or omit it if that key is safe", region, id, h.recoveryKey)
	}
	h.madeWithRecoveryKey = true
	return nil
}
