package keys

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"

	"meridian/crypto"
	"meridian/store"
	"meridian/store/seal"
	"meridian/store/storepb"
	"meridian/store/storetest/memdir"
	"meridian/store/storetest/must"
	"meridian/store/storetest/testcmd"
	"meridian/store/storetest/tier"
)

// newRegionConfig creates the region r1 of account 1, and returns the configuration of a node that can unseal it.
func newRegionConfig(t *testing.T) Config {
	root := must.Get(seal.GenerateKey())
	state := must.Get(store.Open(store.Config{Path: filepath.Join(memdir.New(t), "state.db"), InitialMmapSize: 1 << 20}))
	t.Cleanup(func() {
		_ = root.Close()
		_ = state.Close()
	})
	command := testcmd.InitRegion(store.FeatureLevel)
	initial := command.GetInitRegion()
	w, canary, err := Generate(t.Context(), root, "r1", initial.ClusterId)
	initial.Keyrings = []*storepb.WrappedKeyring{{Provider: w.Provider, KeyId: w.KeyID, Ciphertext: w.Ciphertext}}
	initial.Canary = must.Get(canary, err)
	mustApply(t, state, command)
	return Config{
		Region:     "r1",
		Account:    "1",
		HostKeys:   HostKeys{Seal: root},
		Logger:     slog.New(slog.DiscardHandler),
		State:      func() *store.Store { return state },
		CatchingUp: func() bool { return false },
	}
}

func mustApply(t *testing.T, state *store.Store, c *storepb.Command) {
	t.Helper()
	id := crypto.NewKeyID()
	c.Id = id[:]
	c.Version = store.CommandVersion
	c.StampUnixMs = time.Now().UnixMilli()
	c.Origin = &storepb.Origin{Node: "n1"}
	last, _ := state.Applied()
	results := must.Get(state.Apply([]store.Entry{{Index: last + 1, Term: 1, Data: must.Get(proto.Marshal(c))}}))
	if results[0].Code != storepb.Code_OK {
		t.Fatalf("a command returned %v, want OK", results[0])
	}
}

func newUnsealer(t *testing.T, cfg Config) *Unsealer {
	u := must.Get(New(cfg))
	t.Cleanup(u.Close)
	return u
}

func TestOnlyAnUnsealedNodeHasAKeyring(t *testing.T) {
	u := newUnsealer(t, newRegionConfig(t))
	if k, err := u.Keyring(); k != nil || !errors.Is(err, ErrSealed) {
		t.Errorf("sealed: got the error %v, want only ErrSealed", err)
	}
	u.Refresh(t.Context())
	k, err := u.Keyring()
	if err != nil {
		t.Fatalf("unsealed: %v", err)
	}
	k.Close()
}

// The stored data belongs to region r1 of account 1. A node that is configured for another region or account must stay
// sealed, even though it has the right root key.
func TestNodeStaysSealedWithTheDataOfAnotherRegionOrAccount(t *testing.T) {
	cfg := newRegionConfig(t)
	for _, tc := range []struct {
		region, account string
		want            error
	}{
		{"r1", "1", nil},
		{"r2", "1", ErrForeign},
		{"r1", "2", ErrForeign},
	} {
		cfg.Region = tc.region
		cfg.Account = tc.account
		u := newUnsealer(t, cfg)
		if err := u.TryRootKey(t.Context()); !errors.Is(err, tc.want) {
			t.Errorf("as %s of account %s: got the error %v, want %v", tc.region, tc.account, err, tc.want)
		}
		u.Refresh(t.Context())
		if want := tc.want != nil; u.Sealed() != want {
			t.Errorf("as %s of account %s: the node is sealed: %t, want %t", tc.region, tc.account, u.Sealed(), want)
		}
	}
}

// A transport key is the key pair with which a region receives keys from other regions. Its public key is stored in
// plaintext, so it could be replaced unnoticed. The test stores version 2 with the public key of version 1, and loading
// it must fail.
func TestTransportKeyMustMatchItsPublicHalf(t *testing.T) {
	cfg := newRegionConfig(t)
	u := newUnsealer(t, cfg)
	u.Refresh(t.Context())
	valid := must.Get(u.NewTransportKey(0))
	mismatched := must.Get(u.NewTransportKey(1))
	mismatched.Public = valid.Public
	for _, key := range []*storepb.AddTransportKey{valid, mismatched} {
		mustApply(t, cfg.State(), &storepb.Command{Body: &storepb.Command_AddTransportKey{AddTransportKey: key}})
	}
	v := must.Get(cfg.State().View())
	defer v.Close()
	if _, err := u.TransportKey(v, 1); err != nil {
		t.Errorf("the valid key: %v", err)
	}
	_, err := u.TransportKey(v, 2)
	wantError(t, err, errMaterial, "transport key, version 2: the public and private keys do not match")
}

// storeNextKeyring stores the next generation of the keyring, which has a new KEK and no older one. Only the given key
// opens it.
func storeNextKeyring(t *testing.T, u *Unsealer, key seal.Provider) {
	t.Helper()
	next := must.Get(u.Keyring())
	defer func() { next.Close() }()
	h := must.Get(seal.HolderOf(key))
	next.Content.Holders = []*storepb.KeyHolder{{KeyId: h.KeyID, PublicKey: h.PublicKey, AuthKey: h.AuthKey}}
	if err := errors.Join(next.AddKEK(new(storepb.StatePosition)), next.RetireKEKs()); err != nil {
		t.Fatal(err)
	}
	mustApply(t, u.cfg.State(), &storepb.Command{Body: &storepb.Command_SetKeyring{SetKeyring: must.Get(next.Next())}})
}

func newRootKey(t *testing.T) *seal.Key {
	key := must.Get(seal.GenerateKey())
	t.Cleanup(func() {
		if err := key.Close(); err != nil {
			t.Error(err)
		}
	})
	return key
}

func TestCachedKeysAreEvicted(t *testing.T) {
	tier.Slow(t)
	for name, event := range map[string]func(*testing.T, *Unsealer){
		"when the state is replaced": func(_ *testing.T, u *Unsealer) { u.Invalidate() },
		"when the node stops":        func(_ *testing.T, u *Unsealer) { u.Close() },
		"when the node is no longer a holder": func(t *testing.T, u *Unsealer) {
			storeNextKeyring(t, u, newRootKey(t))
			u.Refresh(t.Context())
			if !u.Sealed() {
				t.Error("the node is still unsealed")
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			u := newUnsealer(t, newRegionConfig(t))
			u.Refresh(t.Context())
			id := crypto.NewKeyID()
			u.ciphers.insert(u.ciphers.invalidations.Load(), id, cachedVersion{})
			if !u.Has(id) {
				t.Fatal("the key is not cached to begin with")
			}
			event(t, u)
			if u.Has(id) {
				t.Error("the key is still cached")
			}
		})
	}
}

// A slow provider opens a generation of the keyring. Meanwhile the next one is stored, without the node as a holder.
// The late result must be wiped, and must not unseal the node.
func TestSlowProviderDoesNotBringBackAnOlderKeyring(t *testing.T) {
	tier.Slow(t)
	u := newUnsealer(t, newRegionConfig(t))
	u.Refresh(t.Context())
	storeNextKeyring(t, u, u.cfg.Seal)
	var late *Keyring
	err := u.follow(t.Context(), func(ctx context.Context, region store.Region) (*Keyring, error) {
		late = must.Get(u.cfg.Open(ctx, region))
		u.Refresh(ctx)
		storeNextKeyring(t, u, newRootKey(t))
		u.Refresh(ctx)
		return late, nil
	})
	if err != nil || !u.Sealed() {
		t.Errorf("got the error %v, and the node is sealed: %t; want a sealed node and no error", err, u.Sealed())
	}
	wantClosed(t, "the older keyring", late.Keyring)
}

// runUnsealer starts Run within a synctest bubble, and returns once it is idle.
func runUnsealer(t *testing.T, u *Unsealer) {
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() {
		if err := u.Run(t.Context()); err != nil {
			t.Error(err)
		}
	})
	synctest.Wait()
}

// A write that began before a rotation needs its retired KEK for a moment. The node must keep that KEK for the grace
// period, counted from the retirement, and no longer.
func TestRetiredKEKIsKeptForTheGracePeriod(t *testing.T) {
	tier.Slow(t)
	synctest.Test(t, func(t *testing.T) {
		u := newUnsealer(t, newRegionConfig(t))
		u.Refresh(t.Context())
		runUnsealer(t, u)
		wrapped := must.Get(u.Wrap(crypto.Binding{}, []byte("secret")))
		time.Sleep(retiredKEKGrace / 2)
		storeNextKeyring(t, u, u.cfg.Seal)
		u.Refresh(t.Context())

		time.Sleep(retiredKEKGrace - time.Second)
		if _, err := u.Unwrap(crypto.Binding{}, wrapped); err != nil {
			t.Errorf("a second before the end of the grace period: %v", err)
		}
		time.Sleep(2 * time.Second)
		if _, err := u.Unwrap(crypto.Binding{}, wrapped); !errors.Is(err, crypto.ErrUnwrap) {
			t.Errorf("a second after the grace period: got %v, want ErrUnwrap", err)
		}
	})
}

// A node has been sealed for an hour, because its root key file is missing. Once the file is back and has been tested,
// the node must unseal without waiting for its next retry, announce that, and forget the error.
func TestNodeUnsealsAsSoonAsItsRootKeyPassesATest(t *testing.T) {
	tier.Slow(t)
	synctest.Test(t, func(t *testing.T) {
		cfg := newRegionConfig(t)
		text := must.Get(cfg.Seal.(*seal.Key).Text())
		path := filepath.Join(memdir.New(t), "root.key")
		cfg.Seal = seal.Path(path)
		u := newUnsealer(t, cfg)
		runUnsealer(t, u)
		u.Invalidate() // the state was replaced, and now has a region
		synctest.Wait()
		if u.SealedReason() == "" {
			t.Error("the node gives no reason for being sealed")
		}
		time.Sleep(time.Hour)
		synctest.Wait()

		if err := errors.Join(os.WriteFile(path, text, 0o600), u.TryRootKey(t.Context())); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		if len(u.Unsealed()) == 0 {
			t.Error("the node has not announced that it is unsealed")
		}
		if reason := u.SealedReason(); reason != "" {
			t.Errorf("the node still reports %q", reason)
		}
	})
}

// A node that catches up passes through keyrings from before its key was added. Only a current one is worth an error.
func TestSealedNodeLogsAnErrorOnlyOnceItHasCaughtUp(t *testing.T) {
	for _, isCatchingUp := range []bool{true, false} {
		cfg := newRegionConfig(t)
		otherKey := must.Get(seal.GenerateKey())
		defer otherKey.Close()
		var log strings.Builder
		cfg.HostKeys = HostKeys{Seal: otherKey}
		cfg.Logger = slog.New(slog.NewTextHandler(&log, nil))
		cfg.CatchingUp = func() bool { return isCatchingUp }
		synctest.Test(t, func(t *testing.T) {
			u := newUnsealer(t, cfg)
			u.CheckRegion()
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			if err := u.Run(ctx); err != nil {
				t.Fatal(err)
			}
		})
		if got := strings.Contains(log.String(), "ERROR"); got == isCatchingUp {
			t.Errorf("catching up: %v; an error is logged: %v, want %v", isCatchingUp, got, !got)
		}
	}
}
