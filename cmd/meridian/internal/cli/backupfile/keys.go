package backupfile

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"strings"

	"meridian/cluster/backup"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/cmd/meridian/internal/config"
	"meridian/cmd/meridian/internal/target"
	"meridian/store/seal"
	"meridian/store/textfile"
)

// maxKeyFileBytes limits a key file, because the path may name the backup by mistake.
const maxKeyFileBytes = 64 << 10

// RootKey is a key that may open a keyring: a root key, or a shared, recovery or node key. The caller must close it.
type RootKey struct {
	seal.Provider
	ID   string
	Text []byte // the contents of the file; nil for a key that must not be stored

	borrowed bool // the key is KeySource.Recovery
}

// ReadRootKey reads the file that --root-key names.
func ReadRootKey(path string) (RootKey, error) { return ReadKey("--root-key", path, nil) }

// ReadKey reads the key file that a flag names. The path "-" stands for stdin, unless that is nil.
func ReadKey(flag, path string, stdin io.Reader) (RootKey, error) {
	k, err := readKey(path, stdin)
	if err != nil {
		return RootKey{}, clierr.UsageError("%s: %w", flag, err)
	}
	return k, nil
}

func readKey(path string, stdin io.Reader) (k RootKey, err error) {
	if path == "-" && stdin != nil {
		path = "stdin"
		k.Text, err = textfile.Read(stdin, path, maxKeyFileBytes)
	} else {
		k.Text, err = textfile.ReadFile(path, maxKeyFileBytes)
	}
	if err != nil {
		return k, err
	}
	k.Provider, err = seal.OpenCopy(path, k.Text)
	if err != nil {
		return k, err
	}
	holder, err := seal.HolderOf(k.Provider)
	k.ID = holder.KeyID
	return k, err
}

// KeySource says where the key for a backup comes from.
type KeySource struct {
	Flag  string    // the value of --root-key; if it is empty, the keys of Node are tried
	Stdin io.Reader // read if Flag is "-"
	// Node is the configuration of this host's node. If it is nil, it is looked up as for any other command.
	Node *config.Config
	// Recovery is the key of --recovery-key, or nil. It is tried if Flag is empty, and stays the caller's to close.
	Recovery seal.Provider
}

// findKey returns the first holder of the backup among the key at seal.path, the recovery key and the node key. The
// node key's provider is called only if no other key fits. If none does, the error says which is needed.
func (b *Backup) findKey(ctx context.Context, source KeySource) (RootKey, error) {
	r, err := backup.NewReader(ctx, io.TeeReader(b.File, &b.header))
	if err != nil {
		return RootKey{}, BackupError(b.Name, err)
	}
	advice := fmt.Sprintf("%s is a backup of region %s from %s; pass --root-key FILE with %s",
		b.Name, r.Region, cliout.FormatTime(r.Time), r.NeededKey())
	recovery, errRecovery := seal.HolderOf(source.Recovery) // fails only for nil
	recoveryOpens := errRecovery == nil && r.HasHolder(recovery.KeyID)
	recoveryKey := RootKey{Provider: source.Recovery, ID: recovery.KeyID, borrowed: true}
	if errRecovery == nil && !recoveryOpens {
		advice = "--recovery-key does not open the backup: " + advice
	}
	node := source.Node
	if node == nil {
		node, _, err = target.LoadHostConfig()
	}
	if err != nil || node == nil { // with the flag, the configuration is not needed
		if recoveryOpens {
			return recoveryKey, nil
		}
		return RootKey{}, clierr.UsageError("%s", advice)
	}

	var reasons []string
	exitCode := clierr.ExitUsage
	shared, err := readKey(node.Seal.Path, nil)
	switch {
	case err == nil && r.HasHolder(shared.ID):
		return shared, nil
	case err == nil:
		exitCode = clierr.ExitVerification
		reasons = append(reasons, node.Seal.Path+" has another key")
		_ = shared.Close() // it cannot fail
	case !errors.Is(err, fs.ErrNotExist):
		reasons = append(reasons, err.Error())
	}
	if recoveryOpens {
		return recoveryKey, nil
	}

	nodeKey := node.Seal.NewNodeKey()
	err = nodeKey.Load(ctx)
	current, pending := nodeKey.Loaded()
	for _, id := range []string{current.ID, pending.ID} {
		if r.HasHolder(id) {
			return RootKey{Provider: nodeKey, ID: id}, nil
		}
	}
	_ = nodeKey.Close() // it cannot fail
	switch {
	case err != nil:
		reasons = append(reasons, strings.ReplaceAll(err.Error(), "\n", "; "))
	case current.ID != "":
		exitCode = clierr.ExitVerification
		reasons = append(reasons, "the current key of node "+node.Node.ID+" does not open it")
	case len(reasons) == 0:
		reasons = append(reasons, node.Seal.Path+" does not exist")
	}
	return RootKey{}, clierr.Fail(exitCode, fmt.Errorf("%s. On this host, %s", advice, strings.Join(reasons, ", and ")))
}
