package setup

import (
	"bytes"
	"cmp"
	"context"
	"crypto"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"meridian/cluster/authority"
	"meridian/cluster/disk"
	"meridian/cluster/join"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/config"
	"meridian/store/bounded"
	"meridian/store/durable"
)

const rootKeyFile = "root.key"

// staging is the folder of a command that has not come to its end.
func (h *host) staging(name ...string) string {
	return filepath.Join(append([]string{h.dir, "unfinished"}, name...)...)
}

// stage makes that folder, and keeps a second command out of it until release.
func (h *host) stage() (release func() error, err error) {
	if err := os.MkdirAll(h.staging(), 0o700); err != nil {
		return nil, fmt.Errorf("%w: run this as a user who may write there, or name another folder with --dir", err)
	}
	folder, err := os.Open(h.dir)
	if err != nil {
		return nil, err
	}
	err = errors.Join(durable.Sync(folder), durable.SyncDir(filepath.Dir(h.dir)))
	if !disk.TryLock(folder) {
		err = fmt.Errorf("another init, join or restore is at work in %s: wait for it", h.dir)
	}
	if err != nil {
		return nil, errors.Join(err, folder.Close())
	}
	return folder.Close, nil
}

// key is a private key, and its file.
type key struct {
	crypto.Signer
	text []byte
}

// stagedKey returns the key of this name, which is on disk. Those of a host's next node have other names than its last one's.
func (h *host) stagedKey(name string) (k key, err error) {
	if h.node != nil {
		name += "-after-" + h.node.Node.ID
	}
	path := h.staging(name + ".key")
	k.text, err = bounded.ReadFile(path, bounded.Settings)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		k.Signer, k.text, err = authority.NewKey()
		if err == nil {
			err = durable.WriteFile(path, k.text, 0o600)
		}
	case err == nil:
		k.Signer, err = authority.ParseKey(k.text)
		if err != nil {
			err = fmt.Errorf("%s: %w; remove it", path, err)
		}
	}
	return k, err
}

// readRootKey returns the file of --root-key, and the id of its key.
func (h *host) readRootKey(ctx context.Context) (text []byte, id string, err error) {
	k, err := cli.ReadRootKey(h.rootKey)
	if err != nil {
		return nil, "", err
	}
	defer k.Close()
	wrapped, err := k.Wrap(ctx, []byte("probe"), nil)
	return k.Text, wrapped.KeyID, err
}

// inherit returns the files and the values of what the nodes of a region have alike.
func (h *host) inherit(s join.Settings) (files, []string) {
	all := files{filepath.Join(h.dir, "root.secret"): append(s.RootSecret, '\n')}
	if s.PreviousSecret != nil {
		all[filepath.Join(h.dir, "previous.secret")] = append(s.PreviousSecret, '\n')
		s.Values = append(s.Values, "access.root.previous.secret=file://previous.secret")
	}
	return all, s.Values
}

// files are contents by path.
type files map[string][]byte

// write keeps a file with other content under another name: it may be the only root key of some region.
func (f files) write() error {
	for path, text := range f {
		if text == nil {
			continue
		}
		old, err := bounded.ReadFile(path, bounded.Settings)
		if err == nil && !bytes.Equal(bytes.TrimSpace(old), bytes.TrimSpace(text)) {
			err = durable.WriteFile(path+time.Now().UTC().Format(".before-20060102T150405.000"), old, 0o600)
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		if err := errors.Join(durable.WriteFile(path, text, 0o600), os.Chmod(path, 0o600)); err != nil {
			return err
		}
	}
	return nil
}

// begin reports whether a verb with the same flags has written the folder's configuration, whose first line says so.
func (h *host) begin(verb string, flags ...any) bool {
	sum := sha256.Sum256(fmt.Appendln(nil, h.address, h.name, h.port, h.set, flags))
	h.heading = fmt.Sprintf("# Written by meridian %s (%x). Every setting: meridian config show --defaults\n", verb, sum[:6])
	text, err := bounded.ReadFile(h.file, bounded.Settings)
	return err == nil && bytes.HasPrefix(text, []byte(h.heading))
}

// commit writes the configuration. It takes the place of a former one in one step, and gets its own name afterwards.
func (h *host) commit(l *config.Loaded) error {
	text := bytes.NewBufferString(h.heading)
	if err := l.WriteSet(text); err != nil {
		return err
	}
	if err := h.passTrailOn(&l.Config); err != nil {
		return err
	}
	h.node = &l.Config
	h.file = cmp.Or(h.file, h.ownFile())
	if err := cmp.Or(durable.Sweep(h.dir), durable.Sweep(h.node.Node.Data)); err != nil { // copies of secrets among them
		return err
	}
	return files{h.file: text.Bytes()}.write()
}

func (h *host) ownFile() string { return filepath.Join(h.dir, h.node.Node.ID+".yaml") }

// makeWay retires the host's former node.
func (h *host) makeWay(ctx context.Context) (err error) {
	if h.node == nil {
		return nil
	}
	if h.systemd && exists(unitFile) {
		err = h.retireUnit(ctx)
	}
	if err == nil {
		h.aside, err = h.setDataAside()
	}
	return err
}

// setDataAside moves what the former node has left into a folder within its own, which may be a disk, and returns that. Its audit
// trail stays, for the next node to search and to keep.
func (h *host) setDataAside() (string, error) {
	const prefix = "removed-"
	dir := h.node.Node.Data
	aside := filepath.Join(dir, prefix+h.node.Node.ID)
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	if err != nil || exists(aside) {
		return aside, err
	}
	partial := aside + ".partial"
	if err := os.MkdirAll(partial, 0o700); err != nil {
		return "", err
	}
	for _, e := range entries {
		if name := e.Name(); name != "lost+found" && filepath.Join(dir, name) != h.node.TrailDir() && !strings.HasPrefix(name, prefix) {
			if err := os.Rename(filepath.Join(dir, name), filepath.Join(partial, name)); err != nil {
				return "", err
			}
		}
	}
	return aside, errors.Join(durable.SyncDir(partial), os.Rename(partial, aside), durable.SyncDir(dir))
}

// passTrailOn moves the audit trail of the host's former node to a next one that has another data folder. It comes last before that
// one's configuration, so that a join which is given up hardly ever takes it along.
func (h *host) passTrailOn(next *config.Config) error {
	if h.node == nil {
		return nil
	}
	from := h.node.TrailDir()
	to := next.TrailDir()
	if from == to || !exists(from) {
		return nil
	}
	err := os.Rename(from, to)
	if errors.Is(err, syscall.EXDEV) || errors.Is(err, syscall.EBUSY) || errors.Is(err, fs.ErrExist) || errors.Is(err, fs.ErrNotExist) {
		fmt.Fprintf(h.Err, "! the audit trail of %s stays in %s, where no node searches it: archive it\n", h.node.Node.ID, from)
		return nil
	}
	return cmp.Or(err, durable.SyncDir(filepath.Dir(to)), durable.SyncDir(filepath.Dir(from)))
}
