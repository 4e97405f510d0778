package setup

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"

	"meridian/cmd/meridian/internal/cli/backupfile"
	"meridian/cmd/meridian/internal/config"
	"meridian/cmd/meridian/internal/install"
	"meridian/store/bounded"
	"meridian/store/durable"
)

const rootKeyFile = "root.key"

// stagingPath returns a path in the staging directory, which holds the state of a command that has not finished yet.
func (h *host) stagingPath(name ...string) string {
	return filepath.Join(append([]string{h.dir, "unfinished"}, name...)...)
}

// lockStaging creates the staging directory and locks out other setup commands until release is called.
func (h *host) lockStaging() (release func() error, err error) {
	if err := os.MkdirAll(h.stagingPath(), 0o700); err != nil {
		return nil, fmt.Errorf(
			"%w: run this command as a user with write access there, or choose another directory with --dir", err)
	}
	return install.LockDir(h.dir)
}

// stagedKey returns the named private key from the staging directory, and creates it on first use. If the host
// already has a node, that node's ID becomes part of the file name, so that its replacement gets new keys.
func (h *host) stagedKey(name string) (install.Key, error) {
	if h.node != nil {
		name += "-after-" + h.node.Node.ID
	}
	return install.LoadOrCreateKey(h.stagingPath(name + ".key"))
}

// readRootKey returns the content of the --root-key file and the ID of the key in it.
func (h *host) readRootKey(ctx context.Context) (text []byte, id string, err error) {
	k, err := backupfile.ReadRootKey(h.rootKey)
	if err != nil {
		return nil, "", err
	}
	defer k.Close()
	wrapped, err := k.Wrap(ctx, []byte("probe"), nil)
	return k.Text, wrapped.KeyID, err
}

// isResuming reports whether the existing configuration was written by the same command with the same flags. It also
// sets h.configHeader, the configuration's first line, which holds a hash of the flags for this comparison.
func (h *host) isResuming(command string, flags ...any) bool {
	sum := sha256.Sum256(fmt.Appendln(nil, h.address, h.name, h.port, h.set, flags))
	h.configHeader = fmt.Sprintf("# Written by meridian %s (%x). Every setting: meridian config show --defaults\n",
		command, sum[:6])
	text, err := bounded.ReadFile(h.configFile, bounded.MaxConfigBytes)
	return err == nil && bytes.HasPrefix(text, []byte(h.configHeader))
}

// commitConfig writes the configuration, which is the commit point of a setup command, and makes h.node the new node.
// If the host had a node, its audit log is moved first. Its configuration file is then replaced atomically, and
// finishInstall renames that file afterwards.
func (h *host) commitConfig(l *config.Loaded) error {
	text := bytes.NewBufferString(h.configHeader)
	if err := l.WriteExplicit(text); err != nil {
		return err
	}
	if err := h.moveAuditLog(&l.Config); err != nil {
		return err
	}
	h.node = &l.Config
	h.configFile = cmp.Or(h.configFile, h.nodeConfigPath())
	// Remove the temporary files of interrupted writes, which may hold copies of secrets.
	if err := cmp.Or(durable.RemoveTempFiles(h.dir), durable.RemoveTempFiles(h.node.Node.Data)); err != nil {
		return err
	}
	return install.Files{h.configFile: text.Bytes()}.Write()
}

// nodeConfigPath returns the final path of the configuration file, which is named after the node.
func (h *host) nodeConfigPath() string { return filepath.Join(h.dir, h.node.Node.ID+".yaml") }

// retireOldNode stops and disables the systemd unit of the host's existing node, if there is one, archives the node's
// data and sets h.oldDataDir.
func (h *host) retireOldNode(ctx context.Context) (err error) {
	if h.node == nil {
		return nil
	}
	if h.systemd && install.UnitFileExists() {
		err = h.unit().Retire(ctx)
	}
	if err == nil {
		h.oldDataDir, err = install.ArchiveData(h.node)
	}
	return err
}

// moveAuditLog moves the audit log of the host's old node to where the next node expects it. This is the last step
// before the new configuration is written, so that an abandoned join is very unlikely to have moved the log.
func (h *host) moveAuditLog(next *config.Config) error {
	if h.node == nil {
		return nil
	}
	stranded, err := install.MoveAuditLog(h.node, next)
	if stranded {
		fmt.Fprintf(h.Err, "! the audit log of %s remains in %s, where searches will not find it: archive it\n",
			h.node.Node.ID, h.node.AuditDir())
	}
	return err
}
