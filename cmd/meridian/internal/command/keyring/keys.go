package keyring

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"strings"

	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/cmd/meridian/internal/config"
	"meridian/cmd/meridian/internal/kms"
	"meridian/cmd/meridian/internal/target"
	"meridian/store/seal"
	"meridian/store/textfile"
)

// maxKeyFileBytes limits the input of a key, because a path may name a backup by mistake.
const maxKeyFileBytes = 64 << 10

// givenKey is a key that the command has read. The caller must close it.
type givenKey struct {
	seal.Provider
	holder seal.Holder
	source string // where the key came from, for messages
}

// readKey reads the key in a file, or on standard input if path is "-". label names the argument in an error.
func readKey(s *cli.Session, label, path string) (key *givenKey, err error) {
	switch {
	case path != "-":
		key, err = readKeyFile(path)
	case cliout.IsTerminal(s.In):
		err = errors.New("standard input is a terminal: pipe the key into the command, or name its file")
	default:
		key, err = readKeyStream(s.In)
	}
	if err != nil {
		return nil, clierr.UsageError("%s: %w", label, err)
	}
	return key, nil
}

func readKeyFile(path string) (*givenKey, error) {
	text, err := textfile.ReadFile(path, maxKeyFileBytes)
	defer clear(text)
	if err != nil {
		return nil, err
	}
	return parseKey(path, text)
}

func readKeyStream(in io.Reader) (*givenKey, error) {
	text, err := textfile.Read(in, "stdin", maxKeyFileBytes)
	defer clear(text)
	if err != nil {
		return nil, err
	}
	return parseKey("stdin", text)
}

func parseKey(source string, text []byte) (*givenKey, error) {
	provider, err := seal.OpenCopy(source, text)
	if fileErr, ok := errors.AsType[*seal.FileError](err); ok { // its remedy is meant for the file at seal.path
		return nil, fmt.Errorf("%s: %s", source, fileErr.Problem)
	}
	if err != nil {
		return nil, err
	}
	holder, err := seal.HolderOf(provider)
	if err != nil {
		return nil, errors.Join(err, provider.Close())
	}
	return &givenKey{provider, holder, source}, nil
}

// find returns the last holder that matches, or nil.
func find(holders []protocol.KeyHolder, matches func(protocol.KeyHolder) bool) *protocol.KeyHolder {
	for _, h := range slices.Backward(holders) {
		if matches(h) {
			return &h
		}
	}
	return nil
}

func findByName(holders []protocol.KeyHolder, name string) *protocol.KeyHolder {
	return find(holders, func(h protocol.KeyHolder) bool { return h.Name == name })
}

func findByKey(holders []protocol.KeyHolder, keyID string) *protocol.KeyHolder {
	return find(holders, func(h protocol.KeyHolder) bool { return h.KeyID == keyID })
}

// requireHolder returns the current holder that has a key, or an error that says why there is none.
func requireHolder(r *kms.KeyringReport, source, keyID string) (*protocol.KeyHolder, error) {
	if h := findByKey(r.Keyring.Holders, keyID); h != nil {
		return h, nil
	}
	if h := findByKey(r.Keyring.FormerHolders, keyID); h != nil {
		return nil, fmt.Errorf("%s has the key of the holder %s, which was removed from %s", source, h.Name, r.Region)
	}
	return nil, fmt.Errorf("%s has the key %s, which is not a holder of %s", source, keyID, r.Region)
}

// hostHolder returns a key of this host's node that is a current holder: the one at seal.path, or else the node key.
func hostHolder(ctx context.Context, r *kms.KeyringReport) (seal.Holder, error) {
	const remedy = "pass --holder FILE with a shared or recovery key of "
	cfg, _, err := target.LoadHostConfig()
	switch {
	case err != nil:
		return seal.Holder{}, err
	case cfg == nil:
		return seal.Holder{}, clierr.UsageError("this host has no node: %s", remedy+r.Region)
	case cfg.Region.ID != r.Region:
		return seal.Holder{}, clierr.UsageError("this host's node belongs to %s: %s", cfg.Region.ID, remedy+r.Region)
	}
	holder, pathErr := pathHolder(cfg, r)
	if pathErr == nil {
		return holder, nil
	}
	holder, nodeErr := nodeHolder(ctx, cfg, r)
	if nodeErr == nil {
		return holder, nil
	}
	reasons := nodeErr.Error()
	if !errors.Is(pathErr, fs.ErrNotExist) {
		reasons = pathErr.Error() + "; " + reasons
	}
	return seal.Holder{}, fmt.Errorf("no key of this host can authorize the change (%s): %s",
		strings.ReplaceAll(reasons, "\n", "; "), remedy+r.Region)
}

func pathHolder(cfg *config.Config, r *kms.KeyringReport) (seal.Holder, error) {
	key, err := readKeyFile(cfg.Seal.Path)
	if err != nil {
		return seal.Holder{}, err
	}
	defer key.Close()
	_, err = requireHolder(r, key.source, key.holder.KeyID)
	return key.holder, err
}

// nodeHolder returns the node's key that the keyring lists. That is the successor from the moment when the keyring
// lists it until the node has written it over the old key.
func nodeHolder(ctx context.Context, cfg *config.Config, r *kms.KeyringReport) (seal.Holder, error) {
	key := cfg.Seal.NewNodeKey()
	defer key.Close()
	loadErr := key.Load(ctx)
	holders, err := key.Holders()
	if err != nil {
		return seal.Holder{}, err
	}
	if len(holders) == 0 {
		return seal.Holder{}, cmp.Or(loadErr, fmt.Errorf("there is no node key at %s", key.Path()))
	}
	for _, holder := range holders {
		if findByKey(r.Keyring.Holders, holder.KeyID) != nil {
			return holder, nil
		}
	}
	_, err = requireHolder(r, key.Path(), holders[0].KeyID)
	return seal.Holder{}, errors.Join(loadErr, err)
}
