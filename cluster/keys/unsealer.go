package keys

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"meridian/cluster/base/wait"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/storepb"
)

// ErrForeign means that the stored state belongs to a different region or account than the configured one.
var ErrForeign = errors.New("cluster: the data directory belongs to another node or region")

// Config configures an Unsealer.
type Config struct {
	Region, Account string
	HostKeys        // without any, the node stays sealed
	Logger          *slog.Logger
	State           func() *store.Store // returns nil until the store is open
	// CatchingUp reports whether the state may lack committed writes that are on their way. Only Run calls it.
	CatchingUp func() bool
}

// retiredKEKGrace is how long a node keeps a retired KEK in memory, for the calls that began before its retirement.
const retiredKEKGrace = time.Minute

// Unsealer opens the region's keyring with the host's keys as soon as the region exists, and again whenever the keyring
// is replaced. It retries while a key or its provider is unavailable. Meanwhile the node replicates but rejects
// cryptographic operations.
type Unsealer struct {
	Material
	cfg           Config
	sealedReason  atomic.Pointer[string] // the last error of unsealing
	regionChanged chan struct{}          // signaled when the region may have appeared or changed
	retryNow      chan struct{}          // signaled when the root key may have become available
	unsealed      chan struct{}

	mu      sync.Mutex
	current *Keyring      // nil while the node is sealed
	newest  uint64        // the highest generation that the node has tried to open
	changed chan struct{} // closed when current changes
}

// New returns a sealed Unsealer.
func New(cfg Config) (*Unsealer, error) {
	ciphers, err := newCipherCache(cfg.Region)
	if err != nil {
		return nil, err
	}
	return &Unsealer{
		Material:      Material{region: cfg.Region, ciphers: ciphers},
		cfg:           cfg,
		regionChanged: make(chan struct{}, 1),
		retryNow:      make(chan struct{}, 1),
		unsealed:      make(chan struct{}, 1),
		changed:       make(chan struct{}),
	}, nil
}

// Close empties the cache and wipes the keyring.
func (u *Unsealer) Close() {
	u.ciphers.close()
	u.mu.Lock()
	defer u.mu.Unlock()
	u.replace(nil, nil)
}

// Host returns the keys with which the node opens the keyring.
func (u *Unsealer) Host() HostKeys { return u.cfg.HostKeys }

// Changed returns a channel that is closed when the node next opens a keyring or becomes sealed.
func (u *Unsealer) Changed() <-chan struct{} {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.changed
}

// Keyring returns a copy of the keyring in use, which the caller must close, or ErrSealed.
func (u *Unsealer) Keyring() (*Keyring, error) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.current == nil {
		return nil, ErrSealed
	}
	return u.current.Clone()
}

// Content returns the generation and the content of the keyring in use, which must not be modified. The content is nil
// while the node is sealed.
func (u *Unsealer) Content() (generation uint64, content *storepb.KeyringContent) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.current == nil {
		return 0, nil
	}
	return u.current.Generation, u.current.Content
}

// Unsealed returns a channel that is signaled each time the node has ceased to be sealed.
func (u *Unsealer) Unsealed() <-chan struct{} { return u.unsealed }

// CheckRegion signals Run to reread the region's record, which may have been created or changed. It does not block.
func (u *Unsealer) CheckRegion() { wait.Signal(u.regionChanged) }

// Invalidate evicts the cached material of keys that a command has changed. Without ids, as after the state was
// replaced, it evicts all keys and calls CheckRegion.
func (u *Unsealer) Invalidate(ids ...crypto.KeyID) {
	index, _ := u.cfg.State().Applied()
	u.ciphers.invalidate(index, ids...)
	if len(ids) == 0 {
		u.CheckRegion()
	}
}

// Refresh opens the keyring that the state has now, without waiting for any provider. The FSM calls it whenever the
// keyring may have been replaced, before it applies anything that the new keyring has wrapped. If that fails, the node
// is sealed, and Run takes over.
func (u *Unsealer) Refresh(ctx context.Context) {
	if err := u.follow(ctx, u.cfg.OpenLoaded); err != nil {
		wait.Signal(u.retryNow)
	}
	u.CheckRegion()
}

// Run unseals the node after each CheckRegion that finds a new keyring, and retries with backoff. It returns nil when
// ctx is cancelled, or ErrForeign.
func (u *Unsealer) Run(ctx context.Context) error {
	retry := wait.Backoff{Min: 500 * time.Millisecond, Max: 30 * time.Second}
	for {
		select {
		case <-u.regionChanged:
		case <-time.After(retiredKEKGrace):
			u.dropRetiredKEKs()
		case <-ctx.Done():
			return nil
		}
		for retry.Reset(); ; {
			isCatchingUp := u.cfg.CatchingUp()
			err := u.follow(ctx, u.cfg.Open)
			if err == nil {
				break
			}
			if errors.Is(err, ErrForeign) {
				return err
			}
			text := err.Error()
			u.sealedReason.Store(&text)
			if isCatchingUp { // the host's keys need not open an earlier keyring
				u.cfg.Logger.Debug("the node remains sealed", "error", err)
			} else {
				u.cfg.Logger.Error("the node remains sealed", "error", err)
			}
			if !retry.WaitOr(ctx, u.retryNow) {
				return nil
			}
		}
	}
}

type openFunc func(context.Context, store.Region) (*Keyring, error)

// follow puts the keyring of the state into use, unless it is in use. If the keyring does not open, it seals the node.
func (u *Unsealer) follow(ctx context.Context, open openFunc) error {
	region, ok, err := u.cfg.State().Region()
	if err != nil || !ok {
		return err
	}
	generation := region.Keyring.Generation
	if current, content := u.Content(); content != nil && current >= generation {
		return nil
	}
	k, err := u.open(ctx, region, open)

	u.mu.Lock()
	defer u.mu.Unlock()
	if generation < u.newest || u.current != nil && u.current.Generation == generation { // another call was faster
		if err == nil {
			k.Close()
		}
		return nil
	}
	u.newest = generation
	if err == nil {
		err = u.install(k)
	}
	if err != nil && u.current != nil {
		u.replace(nil, nil)
		u.ciphers.invalidate(u.ciphers.invalidatedAt.Load())
	}
	return err
}

func (u *Unsealer) open(ctx context.Context, region store.Region, open openFunc) (*Keyring, error) {
	if region.Region != u.cfg.Region || region.Account != u.cfg.Account {
		return nil, fmt.Errorf("%w: the region is %q of account %q, but the configuration says %q and %q",
			ErrForeign, region.Region, region.Account, u.cfg.Region, u.cfg.Account)
	}
	return open(ctx, region)
}

// install puts a keyring into use, together with the KEKs that it has just retired. The caller must hold u.mu.
func (u *Unsealer) install(k *Keyring) error {
	ring, err := k.Since(0)
	if earlier := u.ring.Load(); err == nil && earlier != nil {
		defer ring.Close()
		ring, err = ring.Including(earlier)
	}
	if err != nil {
		k.Close()
		return err
	}
	wasSealed := u.current == nil
	u.replace(k, ring)
	if wasSealed {
		u.sealedReason.Store(nil)
		wait.Signal(u.unsealed)
		u.cfg.Logger.Info("unsealed", "provider", k.OpenedBy.Provider, "root_key", k.OpenedBy.KeyID)
	}
	return nil
}

// replace sets the current keyring and the KEKs in use, and closes the previous ones. The caller must hold u.mu.
func (u *Unsealer) replace(k *Keyring, ring *crypto.Keyring) {
	if old := u.ring.Swap(ring); old != nil {
		old.Close()
	}
	if u.current != nil {
		u.current.Close()
	}
	u.current = k
	close(u.changed)
	u.changed = make(chan struct{})
}

// dropRetiredKEKs wipes the KEKs that are still in use although the keyring no longer has them.
func (u *Unsealer) dropRetiredKEKs() {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.current == nil {
		return
	}
	oldest, _ := u.current.Epochs()
	if inUse, _ := u.ring.Load().Epochs(); inUse == oldest {
		return
	}
	ring, err := u.current.Since(0)
	if err != nil {
		u.cfg.Logger.Warn("failed to wipe the retired KEKs", "error", err)
		return
	}
	u.ring.Swap(ring).Close()
}

// SealedReason returns why the last attempt to unseal failed, or "" if there was none or it succeeded.
func (u *Unsealer) SealedReason() string {
	if text := u.sealedReason.Load(); text != nil {
		return *text
	}
	return ""
}

// Check returns nil if the node is unsealed and its keyring is the given region's.
func (u *Unsealer) Check(region store.Region) error {
	if generation, content := u.Content(); content != nil {
		if generation != region.Keyring.Generation { // the node is about to open it, or has opened a later one
			return nil
		}
		return checkCanary(&u.Material, region)
	}
	if reason := u.SealedReason(); reason != "" {
		return fmt.Errorf("%w: %s", ErrSealed, reason)
	}
	return ErrSealed
}

// TryRootKey tests whether the host's keys, which may have been replaced, open the region's keyring. On success it
// makes a sealed node retry immediately. A failure does not seal a node that is unsealed. If the region does not exist
// yet, TryRootKey tests nothing and returns nil.
func (u *Unsealer) TryRootKey(ctx context.Context) error {
	region, ok, err := u.cfg.State().Region()
	if err != nil || !ok {
		return err
	}
	k, err := u.open(ctx, region, u.cfg.Open)
	if err != nil {
		return err
	}
	k.Close()
	wait.Signal(u.retryNow)
	return nil
}
