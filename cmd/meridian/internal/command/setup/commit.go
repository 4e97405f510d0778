package setup

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"path/filepath"
	"slices"

	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/config"
	"meridian/cmd/meridian/internal/install"
	"meridian/store/bounded"
	"meridian/store/durable"
)

// stagingPath returns a path in the staging directory, which holds the state of a command that has not finished yet.
func (h *host) stagingPath(name ...string) string {
	return filepath.Join(append([]string{h.dir, "unfinished"}, name...)...)
}

// lockStaging creates the staging directory and locks out other setup commands until release is called.
func (h *host) lockStaging() (release func() error, err error) {
	if err := durable.MkdirAll(h.stagingPath(), 0o700); err != nil {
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

// isResuming reports whether the existing configuration was written by the same command with the same flags. It also
// sets h.configHeader, the configuration's first line, which holds a hash of the flags for this comparison.
func (h *host) isResuming(command string, flags ...any) bool {
	sum := sha256.Sum256(fmt.Appendln(nil, h.address, h.name, h.port, h.set, flags))
	h.setConfigHeader(fmt.Sprintf("%s (%x)", command, sum[:6]))
	return h.configStartsWith(h.configHeader)
}

// warnIfFilesInPlaceDiffer warns if a command that resumes names other files to use in place than its configuration
// has. isResuming does not compare those flags, and the configuration is not written again.
func (h *host) warnIfFilesInPlaceDiffer() error {
	if h.rootSecret == "" && !h.inPlace {
		return nil
	}
	_, changed, err := h.reconfigured()
	if slices.Contains(changed, "access.root.secret") {
		h.WarnAlways("--root-secret is ignored, because an earlier run has written %s: set access.root.secret there",
			h.configFile)
	}
	if slices.Contains(changed, "seal.path") {
		h.WarnAlways("--root-key is ignored, because an earlier run has written %s: set seal.path there", h.configFile)
	}
	return err
}

const configHeaderPrefix = "# Written by meridian "

func (h *host) setConfigHeader(command string) {
	h.configHeader = configHeaderPrefix + command + ". Every setting: meridian config show --defaults\n"
}

// configStartsWith reports whether the host has a configuration file that begins with prefix.
func (h *host) configStartsWith(prefix string) bool {
	text, err := bounded.ReadFile(h.configFile, bounded.MaxConfigBytes)
	return err == nil && bytes.HasPrefix(text, []byte(prefix))
}

// reconfigured returns the configuration of the host's existing node with the flags applied, and the paths of the
// stored settings that they change.
func (h *host) reconfigured() (l *nodeConfig, changed []string, err error) {
	l, err = h.loadConfig(config.Options{File: h.configFile, Base: h.withHealthPort(h.listenSettings(), "")})
	if err != nil {
		return nil, nil, err
	}
	changed = config.Changed(h.node, &l.stored.Config)
	if h.node.Listen.Cluster.Advertise == "" && l.stored.Config.Advertised() == h.node.Advertised() {
		changed = slices.DeleteFunc(changed, func(path string) bool { return path == "listen.cluster.advertise" })
	}
	if slices.Contains(changed, "node.data") {
		return nil, nil, clierr.UsageError("--set node.data: %s has its data in %s; to move it, stop the node, move the "+
			"directory and edit %s", h.node.Node.ID, h.node.Node.Data, h.configFile)
	}
	return l, changed, nil
}

// writeConfig writes l to h.configFile and makes it h.node. It keeps a copy of a file that it replaces.
func (h *host) writeConfig(l *nodeConfig) error {
	text := bytes.NewBufferString(h.configHeader)
	if err := l.stored.WriteExplicit(text); err != nil {
		return err
	}
	h.node = &l.Config
	return install.Files{h.configFile: text.Bytes()}.Write()
}

// commitConfig writes the configuration, which is the commit point of a setup command, and makes h.node the new node.
// If the host had a node, its audit log is moved first. Its configuration file is then replaced atomically, and
// finishInstall renames that file afterwards.
func (h *host) commitConfig(l *nodeConfig) error {
	if err := h.moveAuditLog(&l.Config); err != nil {
		return err
	}
	if h.node != nil && h.node.Seal.HasNodeKey() && h.node.Seal.NodeKey != l.Config.Seal.NodeKey {
		h.WarnAlways("%s is the key of the former node %s, and opens the data and backups of its time: delete it "+
			"along with the old data", h.node.Seal.NodeKey, h.node.Node.ID)
	}
	h.node = &l.Config
	h.configFile = cmp.Or(h.configFile, h.nodeConfigPath())
	// Remove the temporary files of interrupted writes, which may hold copies of secrets.
	if err := cmp.Or(durable.RemoveTempFiles(h.dir), durable.RemoveTempFiles(h.node.Node.Data)); err != nil {
		return err
	}
	return h.writeConfig(l)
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
