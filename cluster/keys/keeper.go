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

// ErrForeign: the state is of another region than configured.
var ErrForeign = errors.New("cluster: the data folder belongs elsewhere")

// Config is what a keeper needs.
type Config struct {
	Region, Account string
	Seal            seal.Provider // holds the root key; nil: the node stays sealed
	Logger          *slog.Logger
	State           func() *store.Store // nil before it is open
}

// Keeper opens the region's keyring with the root key, as soon as there is a region, and again when it was replaced. A provider
// that is down is asked again; meanwhile the node replicates and refuses crypto.
type Keeper struct {
	Material
	cfg    Config
	why    atomic.Pointer[string] // it stays sealed
	look   chan struct{}          // signalled when the region may have appeared or changed
	try    chan struct{}          // signalled when the root key may have come
	opened chan struct{}
}

// New makes a keeper that holds nothing yet.
func New(cfg Config) (*Keeper, error) {
	ciphers, err := newCiphers(cfg.Region)
	if err != nil {
		return nil, err
	}
	return &Keeper{
		Material: Material{region: cfg.Region, ciphers: ciphers}, cfg: cfg,
		look: make(chan struct{}, 1), try: make(chan struct{}, 1), opened: make(chan struct{}, 1),
	}, nil
}

// Close wipes everything.
func (k *Keeper) Close() {
	k.ciphers.close()
	if ring := k.ring.Swap(nil); ring != nil {
		ring.Close()
	}
}

// Opened is signalled when the keyring was opened.
func (k *Keeper) Opened() <-chan struct{} { return k.opened }

// Look has the keeper look at the region, which may be new.
func (k *Keeper) Look() { wait.Signal(k.look) }

// Changed drops the material of keys that a command has changed, of all of them where the state was replaced.
func (k *Keeper) Changed(ids ...crypto.KeyID) {
	index, _ := k.cfg.State().Applied()
	k.ciphers.drop(index, ids...)
	if len(ids) == 0 {
		k.Look()
	}
}

// Run keeps the keyring open until ctx ends. Error: ErrForeign.
func (k *Keeper) Run(ctx context.Context) error {
	retry := wait.Backoff{Least: 500 * time.Millisecond, Most: 30 * time.Second}
	var open []byte // ciphertext of the keyring that is open
	for {
		select {
		case <-k.look:
		case <-ctx.Done():
			return nil
		}
		for {
			region, ok, err := k.cfg.State().Region()
			if err != nil {
				k.cfg.Logger.Error("the region's keyring cannot be read", "error", err)
				if !retry.Wait(ctx) {
					return nil
				}
				continue
			}
			if !ok || !k.Sealed() && len(region.Keyrings) > 0 && bytes.Equal(open, region.Keyrings[0].Ciphertext) {
				break
			}
			if err = k.unseal(ctx, region); err == nil {
				open = region.Keyrings[0].Ciphertext
				retry.Reset()
				break
			}
			if errors.Is(err, ErrForeign) {
				return err
			}
			text := err.Error()
			k.why.Store(&text)
			k.cfg.Logger.Error("the node stays sealed", "error", err)
			if !retry.WaitOr(ctx, k.try) {
				return nil
			}
		}
	}
}

// Why is why the node stays sealed, in words; empty while that is not known.
func (k *Keeper) Why() string {
	if text := k.why.Load(); text != nil {
		return *text
	}
	return ""
}

// Check returns nil if the keyring is open and the region's own.
func (k *Keeper) Check(region store.Region) error {
	if ring := k.ring.Load(); ring != nil {
		return checkCanary(ring, region)
	}
	if why := k.Why(); why != "" {
		return fmt.Errorf("%w: %s", ErrSealed, why)
	}
	return ErrSealed
}

// Try opens the region's keyring with the root key as it is now, for it may
// have been replaced: a sealed node is unsealed by that. The error is why it does
// not open; an open node goes on.
func (k *Keeper) Try(ctx context.Context) error {
	region, ok, err := k.cfg.State().Region()
	if err != nil || !ok {
		return err
	}
	ring, _, err := k.open(ctx, region)
	if err != nil {
		return err
	}
	ring.Close()
	wait.Signal(k.try)
	return nil
}

func (k *Keeper) unseal(ctx context.Context, region store.Region) error {
	ring, w, err := k.open(ctx, region)
	if err != nil {
		return err
	}
	k.why.Store(nil)
	if old := k.ring.Swap(ring); old != nil {
		old.Close()
	}
	index, _ := k.cfg.State().Applied()
	k.ciphers.drop(index)
	wait.Signal(k.opened)
	k.cfg.Logger.Info("unsealed", "provider", w.Provider, "root_key", w.KeyID)
	return nil
}

// open unwraps the region's keyring with the root key, and proves that it is
// the region's.
func (k *Keeper) open(ctx context.Context, region store.Region) (*crypto.Keyring, store.WrappedKeyring, error) {
	if region.Region != k.cfg.Region || region.Account != k.cfg.Account {
		return nil, store.WrappedKeyring{}, fmt.Errorf("%w: the region is %q of account %q, configured are %q and %q",
			ErrForeign, region.Region, region.Account, k.cfg.Region, k.cfg.Account)
	}
	if k.cfg.Seal == nil {
		return nil, store.WrappedKeyring{}, fmt.Errorf("%w: no root key is configured", ErrSealed)
	}
	return OpenKeyring(ctx, k.cfg.Seal, region)
}

// OpenKeyring returns a region's keyring, which the caller closes, and the wrapping that the root key has opened.
func OpenKeyring(ctx context.Context, root seal.Provider, region store.Region) (*crypto.Keyring, store.WrappedKeyring, error) {
	var errs []error
	for _, w := range region.Keyrings {
		ring, err := unwrapKeyring(ctx, root, region, w)
		if err == nil {
			return ring, w, nil
		}
		errs = append(errs, err)
	}
	return nil, store.WrappedKeyring{}, errors.Join(append(errs, ErrSealed)...)
}

func unwrapKeyring(ctx context.Context, root seal.Provider, region store.Region, w store.WrappedKeyring) (*crypto.Keyring, error) {
	if w.Provider != root.Name() {
		return nil, fmt.Errorf("the keyring is wrapped by %q, configured is %q", w.Provider, root.Name())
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
