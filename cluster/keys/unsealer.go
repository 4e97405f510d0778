package keys

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"meridian/cluster/wait"
	"meridian/crypto"
	"meridian/crypto/seal"
	"meridian/store"
)

// ErrForeign means that the stored state belongs to a different region or account than the configured one.
var ErrForeign = errors.New("cluster: the data directory belongs to another node or region")

// Config configures an Unsealer.
type Config struct {
	Region, Account string
	Seal            seal.Provider // holds the root key; if nil, the node stays sealed
	Logger          *slog.Logger
	State           func() *store.Store // returns nil until the store is open
}

// Unsealer unwraps the region's keyring with the root key as soon as the region exists, and again whenever the keyring
// is replaced. It retries while the root key's provider is down. Meanwhile the node replicates but rejects
// cryptographic operations.
type Unsealer struct {
	Material
	cfg           Config
	sealedReason  atomic.Pointer[string] // the last error of unsealing
	regionChanged chan struct{}          // signaled when the region may have appeared or changed
	retryNow      chan struct{}          // signaled when the root key may have become available
	unsealed      chan struct{}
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
	}, nil
}

// Close empties the cache and wipes the keyring.
func (u *Unsealer) Close() {
	u.ciphers.close()
	if ring := u.ring.Swap(nil); ring != nil {
		ring.Close()
	}
}

// Unsealed returns a channel that is signaled each time a keyring has been unwrapped.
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

// Run unseals the node after each CheckRegion that finds a new keyring, and retries with backoff. It returns nil when
// ctx is cancelled, or ErrForeign.
func (u *Unsealer) Run(ctx context.Context) error {
	retry := wait.Backoff{Min: 500 * time.Millisecond, Max: 30 * time.Second}
	var unsealedFrom []byte // the ciphertext of the keyring in use
	for {
		select {
		case <-u.regionChanged:
		case <-ctx.Done():
			return nil
		}
		for {
			region, ok, err := u.cfg.State().Region()
			if err != nil {
				u.cfg.Logger.Error("failed to read the region's keyring", "error", err)
				if !retry.Wait(ctx) {
					return nil
				}
				continue
			}
			upToDate := ok && !u.Sealed() && len(region.Keyrings) > 0 &&
				bytes.Equal(unsealedFrom, region.Keyrings[0].Ciphertext)
			if !ok || upToDate {
				break
			}
			if err = u.unseal(ctx, region); err == nil {
				unsealedFrom = region.Keyrings[0].Ciphertext
				retry.Reset()
				break
			}
			if errors.Is(err, ErrForeign) {
				return err
			}
			text := err.Error()
			u.sealedReason.Store(&text)
			u.cfg.Logger.Error("the node remains sealed", "error", err)
			if !retry.WaitOr(ctx, u.retryNow) {
				return nil
			}
		}
	}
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
	if ring := u.ring.Load(); ring != nil {
		return checkCanary(ring, region)
	}
	if reason := u.SealedReason(); reason != "" {
		return fmt.Errorf("%w: %s", ErrSealed, reason)
	}
	return ErrSealed
}

// TryRootKey tests whether the root key, which may have been replaced, unwraps the region's keyring. On success it
// makes a sealed node retry immediately. A failure does not seal a node that is unsealed. If the region does not exist
// yet, TryRootKey tests nothing and returns nil.
func (u *Unsealer) TryRootKey(ctx context.Context) error {
	region, ok, err := u.cfg.State().Region()
	if err != nil || !ok {
		return err
	}
	ring, _, err := u.unwrap(ctx, region)
	if err != nil {
		return err
	}
	ring.Close()
	wait.Signal(u.retryNow)
	return nil
}

// unseal unwraps the region's keyring, puts it in place of the current one, and empties the cache.
func (u *Unsealer) unseal(ctx context.Context, region store.Region) error {
	ring, w, err := u.unwrap(ctx, region)
	if err != nil {
		return err
	}
	u.sealedReason.Store(nil)
	if old := u.ring.Swap(ring); old != nil {
		old.Close()
	}
	index, _ := u.cfg.State().Applied()
	u.ciphers.invalidate(index)
	wait.Signal(u.unsealed)
	u.cfg.Logger.Info("unsealed", "provider", w.Provider, "root_key", w.KeyID)
	return nil
}

// unwrap checks that region is the configured one, and unwraps its keyring with the configured root key.
func (u *Unsealer) unwrap(ctx context.Context, region store.Region) (*crypto.Keyring, store.WrappedKeyring, error) {
	if region.Region != u.cfg.Region || region.Account != u.cfg.Account {
		return nil, store.WrappedKeyring{}, fmt.Errorf("%w: the region is %q of account %q, but the configuration says %q and %q",
			ErrForeign, region.Region, region.Account, u.cfg.Region, u.cfg.Account)
	}
	if u.cfg.Seal == nil {
		return nil, store.WrappedKeyring{}, fmt.Errorf("%w: no root key is configured", ErrSealed)
	}
	return UnwrapKeyring(ctx, u.cfg.Seal, region)
}

// UnwrapKeyring tries root on each wrapped copy of a region's keyring. It returns the keyring, which the caller must
// close, and the copy that it came from. If all fail, the error wraps ErrSealed.
func UnwrapKeyring(
	ctx context.Context, root seal.Provider, region store.Region,
) (*crypto.Keyring, store.WrappedKeyring, error) {
	var errs []error
	for _, w := range region.Keyrings {
		ring, err := unwrapAndVerify(ctx, root, region, w)
		if err == nil {
			return ring, w, nil
		}
		errs = append(errs, err)
	}
	return nil, store.WrappedKeyring{}, errors.Join(append(errs, ErrSealed)...)
}

// unwrapAndVerify unwraps one copy of the keyring and checks it against the region's canary.
func unwrapAndVerify(
	ctx context.Context, root seal.Provider, region store.Region, w store.WrappedKeyring,
) (*crypto.Keyring, error) {
	if w.Provider != root.Name() {
		return nil, fmt.Errorf("the keyring is wrapped by %q, but the configuration says %q", w.Provider, root.Name())
	}
	plain, err := root.Unwrap(ctx, seal.Wrapped{Provider: w.Provider, KeyID: w.KeyID, Ciphertext: w.Ciphertext},
		seal.KeyringAAD(region.Region, region.ClusterID))
	if err != nil {
		return nil, err
	}
	ring, err := crypto.ParseKeyring(plain)
	plain.Wipe()
	if err != nil {
		return nil, err
	}
	if err := checkCanary(ring, region); err != nil {
		ring.Close()
		return nil, err
	}
	return ring, nil
}
