package seal

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"meridian/crypto"
	"meridian/store/bounded"
	"meridian/store/durable"
)

// Protector encrypts a node key for storage on disk, with a key that is kept elsewhere. It sees only the 32 key bytes.
// Its error must match [ErrLoginRejected] if repeating the call could lock a device.
type Protector interface {
	// Name returns the kind of protector, such as "transit".
	Name() string
	// Protect encrypts a key. The result has at most MaxProtectedBytes.
	Protect(ctx context.Context, key crypto.Secret) ([]byte, error)
	// Unprotect decrypts the output of Protect. The caller checks and wipes the result.
	Unprotect(ctx context.Context, protected []byte) (crypto.Secret, error)
}

const (
	// MaxProtectedBytes limits the output of a Protector.
	MaxProtectedBytes = 32 << 10
	// ProtectorTimeout limits one call of a Protector.
	ProtectorTimeout = 10 * time.Second
	// PendingSuffix is appended to the path of a node key to name its successor, until the keyring lists that key.
	PendingSuffix = ".new"

	protectedFormat     = "meridian-node-key/1"
	maxNodeKeyFileBytes = 2 * MaxProtectedBytes
)

// protectedFile is the content of a node key file that a Protector has encrypted. Without a Protector, a node key file
// has the format of a root key file, with nodeKeyComment.
type protectedFile struct {
	Format     string `json:"format"`
	ID         string `json:"id"`
	Provider   string `json:"provider"`
	Ciphertext []byte `json:"ciphertext"`
}

// NodeKey is a node's own key and, while that is being replaced, its successor. It keeps the keys in memory once they
// are loaded, so its Protector is needed only to load and to replace them. As a Provider, it uses only loaded keys. It
// is safe for concurrent use.
//
// A replacement has three steps, and can be resumed after a crash at any point: Prepare writes the successor beside the
// key, the caller adds it to the keyring, and Commit writes it over the old key.
type NodeKey struct {
	path      string
	protector Protector

	busy chan struct{} // holds a token during an operation on the files, which may wait for the protector

	loginAllowedAt atomic.Int64                   // the count of rejected logins at which one more is permitted, or anyCount
	unsaved        atomic.Pointer[rejectedLogins] // set if their file could not be written

	mu               sync.Mutex
	current, pending *loadedKey
}

// loadedKey is a key with the kind of protection that its file has.
type loadedKey struct {
	*Key
	protection string
	protected  []byte // the content of its file, if that is encrypted
	fileHash   [sha256.Size]byte
}

// fileText returns the content for the key's file without calling the protector. The caller must wipe it.
func (k *loadedKey) fileText() (crypto.Secret, error) {
	if k.protected != nil {
		return bytes.Clone(k.protected), nil
	}
	return k.text(nodeKeyComment)
}

// NewNodeKey returns the node key that is stored at path, without reading it. protector may be nil.
func NewNodeKey(path string, protector Protector) *NodeKey {
	return &NodeKey{path: path, protector: protector, busy: make(chan struct{}, 1)}
}

// lockFiles waits for the running operation on the files to end, and returns the function that ends the caller's.
func (n *NodeKey) lockFiles() (unlock func()) {
	n.busy <- struct{}{}
	return func() { <-n.busy }
}

// Path returns the path of the key's file.
func (n *NodeKey) Path() string { return n.path }

// String returns the path of the key's file.
func (n *NodeKey) String() string { return n.path }

// Name implements [Provider]. It returns the kind of protection that new keys get.
func (n *NodeKey) Name() string {
	if n.protector == nil {
		return fileProviderName
	}
	return n.protector.Name()
}

// Load reads the key and its successor through the protector. A missing file is not an error. After an error, the keys
// that were loaded before stay in use.
//
// Load may run while another process commits the successor. It reads the successor first, so that it finds that key in
// one of the two files.
func (n *NodeKey) Load(ctx context.Context) error {
	defer n.lockFiles()()
	errPending := n.loadInto(ctx, &n.pending, n.path+PendingSuffix)
	errCurrent := n.loadInto(ctx, &n.current, n.path)
	return errors.Join(errCurrent, errPending)
}

func (n *NodeKey) loadInto(ctx context.Context, slot **loadedKey, path string) error {
	k, err := n.read(ctx, path)
	switch {
	case err == nil:
		n.set(slot, k)
	case errors.Is(err, errNoFile):
		return nil
	}
	return err
}

// set replaces a loaded key. Users of a key hold n.mu, so the old one can be closed.
func (n *NodeKey) set(slot **loadedKey, k *loadedKey) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if old := *slot; old != nil {
		_ = old.Close() // it cannot fail
	}
	*slot = k
}

// KeyState describes a loaded key. Its ID is empty if there is none.
type KeyState struct {
	ID         string
	Protection string // the Name of the protector of its file, or "file"
}

// Loaded describes the loaded key and its successor.
func (n *NodeKey) Loaded() (current, pending KeyState) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.current.state(), n.pending.state()
}

func (k *loadedKey) state() KeyState {
	if k == nil {
		return KeyState{}
	}
	return KeyState{k.id, k.protection}
}

// Verify checks that the file still yields the loaded key, as it must at the next start.
func (n *NodeKey) Verify(ctx context.Context) error {
	defer n.lockFiles()()
	k, err := n.read(ctx, n.path)
	if err != nil {
		return err
	}
	defer k.Close()
	if current, _ := n.Loaded(); k.id != current.ID {
		return fmt.Errorf("node key %s: the file has the key %s, but the node uses %s", n.path, k.id, current.ID)
	}
	return nil
}

// Prepare returns the successor of the key. It generates one unless the file of a usable successor exists, because an
// earlier attempt may still add that one to the keyring.
func (n *NodeKey) Prepare(ctx context.Context) (Holder, error) {
	defer n.lockFiles()()
	path := n.path + PendingSuffix
	k, err := n.read(ctx, path)
	if _, pending := n.Loaded(); err == nil && pending.ID != "" && pending.ID != k.id {
		err = errors.Join(errNoFile, k.Close()) // another key has replaced the one that may have been proposed
	}
	if err != nil && !errors.Is(err, errNoFile) {
		// The successor counts as unusable only if it still fails after the protector has been seen to work.
		if err := n.probe(ctx); err != nil {
			return Holder{}, err
		}
		k, err = n.read(ctx, path)
	}
	if err != nil {
		k, err = n.rewriteSuccessor(ctx, path)
	}
	if err != nil {
		return Holder{}, err
	}
	n.set(&n.pending, k)
	if err := giveToNodeUser(path); err != nil {
		return Holder{}, fmt.Errorf("node key %s: %w", n.path, err)
	}
	return k.Holder()
}

// rewriteSuccessor writes the loaded successor again, because it may have been proposed. Without one, it generates one.
func (n *NodeKey) rewriteSuccessor(ctx context.Context, path string) (*loadedKey, error) {
	n.mu.Lock()
	pending := n.pending
	n.mu.Unlock()
	if pending == nil {
		return n.generate(ctx, path)
	}
	return n.write(ctx, path, pending.Key)
}

// Commit makes the successor the node's key, and deletes the old key. The keyring must list the successor. Commit
// writes the key from memory, because its file may have changed since it was proposed.
func (n *NodeKey) Commit() error {
	defer n.lockFiles()()
	n.mu.Lock()
	next := n.pending
	n.mu.Unlock()
	if next == nil {
		return errNoNodeKey
	}
	text, err := next.fileText()
	defer text.Wipe()
	if err == nil {
		err = replaceKeyFile(n.path, text)
	}
	if err == nil {
		err = os.RemoveAll(n.path + PendingSuffix)
	}
	if err != nil {
		return fmt.Errorf("node key %s: %w", n.path, err)
	}
	next.fileHash = sha256.Sum256(text)
	n.set(&n.current, next)
	n.mu.Lock()
	n.pending = nil
	n.mu.Unlock()
	return durable.SyncDir(filepath.Dir(n.path))
}

// IsOnDisk reports whether a key is the loaded one, and its file is unchanged. Commit then deletes that key. Otherwise
// the file may have been moved elsewhere.
func (n *NodeKey) IsOnDisk(keyID string) bool {
	defer n.lockFiles()()
	text, err := bounded.ReadFile(n.path, maxNodeKeyFileBytes)
	defer clear(text)
	n.mu.Lock()
	defer n.mu.Unlock()
	return err == nil && n.current != nil && n.current.id == keyID && n.current.fileHash == sha256.Sum256(text)
}

// Install writes a key as the node's key, replacing any other. It is for a host on which no node has run yet.
func (n *NodeKey) Install(ctx context.Context, key *Key) error {
	defer n.lockFiles()()
	k, err := n.write(ctx, n.path, key)
	if err == nil {
		n.set(&n.current, k)
	}
	return err
}

// Probe checks that a key can be written and read back, without touching the node's keys.
func (n *NodeKey) Probe(ctx context.Context) error {
	defer n.lockFiles()()
	return n.probe(ctx)
}

// CheckProtector checks that the protector decrypts a key that it has encrypted. It writes no key file.
func (n *NodeKey) CheckProtector(ctx context.Context) error {
	if n.protector == nil {
		return nil
	}
	defer n.lockFiles()()
	key, err := GenerateKey()
	if err != nil {
		return err
	}
	defer key.Close()
	text, err := n.encode(ctx, key)
	if err == nil {
		text, err = n.decode(ctx, text)
	}
	text.Wipe()
	if err != nil {
		return fmt.Errorf("test key: %w", err)
	}
	return nil
}

func (n *NodeKey) probe(ctx context.Context) error {
	path := n.path + ".probe"
	k, err := n.generate(ctx, path)
	if err == nil {
		err = k.Close()
	}
	if errRemove := os.Remove(path); err == nil {
		err = errRemove
	}
	return err
}

func (n *NodeKey) generate(ctx context.Context, path string) (*loadedKey, error) {
	key, err := GenerateKey()
	if err != nil {
		return nil, err
	}
	defer key.Close()
	k, err := n.write(ctx, path, key)
	if err != nil {
		// Nothing has proposed this key. If it stayed, a rotation could take it for a new key long after it has leaked.
		_ = os.Remove(path) // it may not have been written
	}
	return k, err
}

// write stores a key durably, and returns the key as it reads back.
func (n *NodeKey) write(ctx context.Context, path string, key *Key) (*loadedKey, error) {
	text, err := n.encode(ctx, key)
	defer text.Wipe()
	if err == nil {
		err = os.MkdirAll(filepath.Dir(path), 0o700)
	}
	if err == nil {
		err = replaceKeyFile(path, text)
	}
	if err != nil {
		return nil, fmt.Errorf("node key %s: %w", n.path, err)
	}
	return n.read(ctx, path)
}

func (n *NodeKey) encode(ctx context.Context, key *Key) (crypto.Secret, error) {
	if n.protector == nil {
		return key.text(nodeKeyComment)
	}
	raw, err := key.bytes()
	if err != nil {
		return nil, err
	}
	defer raw.Wipe()
	var protected []byte
	err = n.callProtector(ctx, false, func(ctx context.Context) (err error) {
		protected, err = n.protector.Protect(ctx, raw)
		return err
	})
	switch {
	case err != nil:
		return nil, fmt.Errorf("the %s provider cannot encrypt it: %w", n.Name(), err)
	case len(protected) == 0 || len(protected) > MaxProtectedBytes:
		return nil, fmt.Errorf("the %s provider returned %d bytes of ciphertext, but 1 to %d are expected",
			n.Name(), len(protected), MaxProtectedBytes)
	case bytes.Contains(protected, raw):
		return nil, fmt.Errorf("the %s provider returned the key without encrypting it", n.Name())
	}
	text, err := json.Marshal(protectedFile{protectedFormat, key.id, n.Name(), protected})
	return append(text, '\n'), err
}

// errNoFile differs from fs.ErrNotExist, which a protector may return for a file of its own.
var errNoFile = errors.New("the file does not exist")

func (n *NodeKey) read(ctx context.Context, path string) (*loadedKey, error) {
	f, err := openNodeKey(path)
	if err != nil {
		// Lstat tells a missing file from a dangling link. It comes second, because a commit may delete the file.
		if _, errStat := os.Lstat(path); errors.Is(errStat, fs.ErrNotExist) {
			return nil, fmt.Errorf("node key %s: %w", path, errNoFile)
		}
		return nil, err
	}
	defer f.Close()
	text, err := bounded.Read(f, path, maxNodeKeyFileBytes)
	defer clear(text)
	if err != nil {
		return nil, err
	}
	k := &loadedKey{protection: fileProviderName, fileHash: sha256.Sum256(text)}
	if !bytes.HasPrefix(text, []byte("{")) {
		k.Key, err = readKey(path, bytes.NewReader(text))
		return k, err
	}
	k.protection = n.Name()
	k.protected = bytes.Clone(text)
	if k.Key, err = newKey(n.decode(ctx, text)); err != nil {
		return nil, fmt.Errorf("node key %s: %w", path, err)
	}
	return k, nil
}

func (n *NodeKey) decode(ctx context.Context, text []byte) (crypto.Secret, error) {
	var file protectedFile
	if err := json.Unmarshal(text, &file); err != nil || file.Format != protectedFormat {
		return nil, errors.New("the file is corrupt, or needs a newer build")
	}
	if n.protector == nil || file.Provider != n.Name() {
		return nil, fmt.Errorf("the file is protected by the %q provider, but seal.type is %s", file.Provider, n.Name())
	}
	var raw crypto.Secret
	err := n.callProtector(ctx, true, func(ctx context.Context) (err error) {
		raw, err = n.protector.Unprotect(ctx, file.Ciphertext)
		if err == nil && (len(raw) != crypto.KeyBytes || fingerprint(raw) != file.ID) { // only the key proves a login
			return fmt.Errorf("it returned %d bytes that are not the key %s", len(raw), file.ID)
		}
		return err
	})
	if err != nil {
		raw.Wipe()
		return nil, fmt.Errorf("the %s provider cannot decrypt it: %w", n.Name(), err)
	}
	return raw, nil
}

var errNoNodeKey = fmt.Errorf("%w: no node key is loaded", ErrOtherKey)

// Holder returns the Holder of the loaded key.
func (n *NodeKey) Holder() (Holder, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.current == nil {
		return Holder{}, errNoNodeKey
	}
	return n.current.Holder()
}

// Holders returns the Holders of the loaded key and of its successor, as far as they are loaded. During a replacement,
// the keyring may list either one.
func (n *NodeKey) Holders() ([]Holder, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	var holders []Holder
	for _, k := range []*loadedKey{n.current, n.pending} {
		if k == nil {
			continue
		}
		holder, err := k.Holder()
		if err != nil {
			return nil, err
		}
		holders = append(holders, holder)
	}
	return holders, nil
}

// Wrap implements [Provider].
func (n *NodeKey) Wrap(ctx context.Context, plaintext crypto.Secret, aad []byte) (Wrapped, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.current == nil {
		return Wrapped{}, errNoNodeKey
	}
	return n.current.Wrap(ctx, plaintext, aad)
}

// Unwrap implements [Provider]. It uses the key or its successor.
func (n *NodeKey) Unwrap(ctx context.Context, w Wrapped, aad []byte) (crypto.Secret, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	keys := []*loadedKey{n.current, n.pending}
	i := slices.IndexFunc(keys, func(k *loadedKey) bool { return k != nil && k.id == w.KeyID })
	if i < 0 {
		return nil, fmt.Errorf("%w: %s is not the key in %s", ErrOtherKey, w.KeyID, n.path)
	}
	return keys[i].Unwrap(ctx, w, aad)
}

// Close implements [Provider]. It wipes the loaded keys, and Load reads them again.
func (n *NodeKey) Close() error {
	n.set(&n.current, nil)
	n.set(&n.pending, nil)
	return nil
}
