package node_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"meridian/cluster/node"
	"meridian/cluster/node/clustertest"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/seal"
	"meridian/store/storepb"
	"meridian/store/storetest/must"
)

// lateRoot is a root key whose second Unwrap fails. The first Unwrap only checks a newly generated keyring, and the
// second is the node's attempt to unseal. So the node unseals only on a retry.
type lateRoot struct {
	seal.Provider
	asked atomic.Int32
}

func (p *lateRoot) Unwrap(ctx context.Context, w seal.Wrapped, aad []byte) (crypto.Secret, error) {
	if p.asked.Add(1) == 2 {
		return nil, errors.New("not yet")
	}
	return p.Provider.Unwrap(ctx, w, aad)
}

// A new region needs a transport key, under which other regions encrypt keys for it. Here the leader is still sealed
// when it initializes the region, so it cannot create that key yet. It must do so as soon as it unseals, and not at its
// next periodic job an hour later. clustertest.New returns only once the key exists.
func TestTransportKeyComesWithTheKeyring(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		root := &lateRoot{Provider: otherRoot(t)}
		clustertest.New(t, clustertest.Options{Nodes: 1, Configure: func(_ int, c *node.Config) {
			c.Seal, c.Timing.Jobs = root, time.Hour
		}})
		// The three unwraps are the check of the new keyring, the failed attempt to unseal, and the retry.
		if asked := root.asked.Load(); asked != 3 {
			t.Errorf("the root key was asked %d times; want 3", asked)
		}
	})
}

// A region's transport key is the key pair under which other regions encrypt keys for it. A request that has loaded
// that key can still use it after it has been rotated several times.
func TestTransportKeyOutlivesItsRotation(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		r := clustertest.New(t, clustertest.Options{Nodes: 1})
		ctx := within(t, time.Minute)
		n := r.Node(0)
		// The function key returns the given version of the transport key, or the newest one for 0. It also returns the
		// number of the newest version.
		key := func(version uint32) (k *crypto.TransportKey, newest uint32) {
			t.Helper()
			must.OK(t, n.Read(ctx, func(v *store.View) error {
				record, err := v.TransportKey(0)
				if err != nil {
					return err
				}
				newest = record.Version
				k, err = n.TransportKey(v, version)
				return err
			}))
			return k, newest
		}
		first, _ := key(1)
		transfer := crypto.TransferContext{From: "cn-a", To: regionName, Version: 1, Purpose: crypto.CarriesTagKey}
		message, err := first.Public().Seal(transfer, []byte("x"))
		must.OK(t, err)
		for version := uint32(1); version < 4; version++ {
			if _, got := key(0); got != version {
				t.Fatalf("version %d; want %d", got, version)
			}
			command, err := n.NewTransportKey(version)
			must.OK(t, err)
			body := &storepb.Command_AddTransportKey{AddTransportKey: command}
			must.OK(t, clustertest.ResultError(n.Propose(ctx, &storepb.Command{Body: body})))
		}
		if plaintext, err := first.Open(transfer, message); err != nil || string(plaintext) != "x" {
			t.Errorf("after the rotations, the first key decrypts to %q, %v; want x", plaintext, err)
		}
	})
}
