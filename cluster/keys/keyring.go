package keys

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"

	"google.golang.org/protobuf/proto"

	"meridian/crypto"
	"meridian/store"
	"meridian/store/seal"
	"meridian/store/storepb"
)

// Keyring is one generation of a region's keyring, in plaintext. It must be closed.
//
// In format 1, a root key file wraps the KEKs directly. In format 2, a random generation key encrypts the KEKs together
// with the list of key holders, and each holder gets a copy of that key. Only a reader of one generation can write the
// next, because a holder's copy is authenticated with a key from that list.
type Keyring struct {
	*crypto.Keyring
	Content    *storepb.KeyringContent // without the KEKs; empty in format 1
	Generation uint64                  // 0 in format 1
	OpenedBy   store.WrappedKeyring    // the copy from which the keyring was opened

	region    string
	clusterID []byte
}

// Clone returns an independent copy, which the caller must close. The copy has a region secret.
func (k *Keyring) Clone() (*Keyring, error) {
	keks, err := k.Since(0)
	if err != nil {
		return nil, err
	}
	clone := *k
	clone.Keyring = keks
	clone.Content = proto.CloneOf(k.Content)
	return &clone, nil
}

// AddKEK makes a new KEK current. at is a state that precedes every use of that KEK.
func (k *Keyring) AddKEK(at *storepb.StatePosition) error {
	k.Content.CurrentKek = at
	return k.replaceKEKs(k.Rotate())
}

// RetireKEKs drops all KEKs but the current one.
func (k *Keyring) RetireKEKs() error {
	_, current := k.Epochs()
	k.Content.OldestKek = k.Content.CurrentKek
	return k.replaceKEKs(k.Since(current))
}

func (k *Keyring) replaceKEKs(keks *crypto.Keyring, err error) error {
	if err == nil {
		k.Close()
		k.Keyring = keks
	}
	return err
}

// Next returns the command that stores the keyring as the next generation, under a new generation key.
func (k *Keyring) Next() (*storepb.SetKeyring, error) {
	plaintext, err := k.marshal()
	if err != nil {
		return nil, err
	}
	defer plaintext.Wipe()
	generationKey := make(crypto.Secret, crypto.KeyBytes)
	defer generationKey.Wipe()
	rand.Read(generationKey)
	cipher, err := crypto.NewXAES(generationKey)
	if err != nil {
		return nil, err
	}
	_, epoch := k.Epochs()
	next := store.EncryptedKeyring{Generation: k.Generation + 1, Epoch: epoch}
	next.Ciphertext = cipher.Seal(nil, plaintext, contentAAD(k.region, k.clusterID, next))
	c := &storepb.SetKeyring{
		Keyring: &storepb.KeyringRecord{Generation: next.Generation, Epoch: epoch, Ciphertext: next.Ciphertext},
	}
	aad := copyAAD(k.region, k.clusterID, next)
	for _, h := range k.Content.Holders {
		w, err := HolderKeys(h).Wrap(generationKey, aad)
		if err != nil {
			return nil, fmt.Errorf("key holder %s: %w", h.Name, err)
		}
		wrapped := &storepb.WrappedKeyring{Provider: w.Provider, KeyId: w.KeyID, Ciphertext: w.Ciphertext}
		c.Copies = append(c.Copies, wrapped)
	}
	c.Canary, err = k.Wrap(canaryBinding(k.region, k.clusterID), []byte(canary))
	return c, err
}

func (k *Keyring) marshal() (crypto.Secret, error) {
	keks, err := k.Since(0)
	if err != nil {
		return nil, err
	}
	defer keks.Close()
	content := proto.CloneOf(k.Content)
	content.Keks = keks.Marshal()
	defer clear(content.Keks)
	return proto.Marshal(content)
}

// HolderKeys returns the keys of a holder that the keyring lists.
func HolderKeys(h *storepb.KeyHolder) seal.Holder {
	return seal.Holder{KeyID: h.KeyId, PublicKey: h.PublicKey, AuthKey: h.AuthKey}
}

// contentAAD returns the additional data of an encrypted keyring: seal.KeyringAAD || u64(generation) || u32(epoch).
func contentAAD(region string, clusterID []byte, k store.EncryptedKeyring) []byte {
	aad := binary.BigEndian.AppendUint64(seal.KeyringAAD(region, clusterID), k.Generation)
	return binary.BigEndian.AppendUint32(aad, k.Epoch)
}

// copyAAD returns the additional data of a holder's copy of the generation key:
// contentAAD || SHA-256(encrypted keyring).
func copyAAD(region string, clusterID []byte, k store.EncryptedKeyring) []byte {
	sum := sha256.Sum256(k.Ciphertext)
	return append(contentAAD(region, clusterID, k), sum[:]...)
}

// Open opens a region's keyring with the first provider that can. If all fail, the error wraps ErrSealed.
func Open(ctx context.Context, region store.Region, providers ...seal.Provider) (*Keyring, error) {
	var errs []error
	for _, p := range providers {
		k, err := openWith(ctx, region, p)
		if err == nil {
			return k, nil
		}
		errs = append(errs, err)
	}
	return nil, errors.Join(append(errs, ErrSealed)...)
}

// openWith tries a provider on each copy of the keyring.
func openWith(ctx context.Context, region store.Region, p seal.Provider) (k *Keyring, err error) {
	err = errors.New("the region has no keyring")
	for _, w := range region.Keyrings {
		if k, err = openCopy(ctx, region, p, w); !errors.Is(err, seal.ErrOtherKey) {
			return k, err
		}
	}
	if region.Keyring.Generation > 0 {
		err = fmt.Errorf("%w: %v is not a key holder of generation %d", seal.ErrOtherKey, p, region.Keyring.Generation)
	}
	return nil, err
}

// openCopy opens the keyring from one copy, and checks it against the region's canary.
func openCopy(ctx context.Context, region store.Region, p seal.Provider, w store.WrappedKeyring) (*Keyring, error) {
	k := &Keyring{
		Content:    new(storepb.KeyringContent),
		Generation: region.Keyring.Generation,
		OpenedBy:   w,
		region:     region.Region,
		clusterID:  region.ClusterID,
	}
	aad := seal.KeyringAAD(region.Region, region.ClusterID)
	if k.Generation > 0 {
		aad = copyAAD(region.Region, region.ClusterID, region.Keyring)
	}
	plaintext, err := p.Unwrap(ctx, seal.Wrapped(w), aad)
	if err == nil && k.Generation > 0 {
		plaintext, err = k.decryptContent(plaintext, region.Keyring)
	}
	if err != nil {
		return nil, err
	}
	defer plaintext.Wipe()
	if k.Keyring, err = crypto.ParseKeyring(plaintext); err != nil {
		return nil, err
	}
	if err := checkCanary(k.Keyring, region); err != nil {
		k.Close()
		return nil, err
	}
	return k, nil
}

// decryptContent sets k.Content, wipes generationKey, and returns the encoded KEKs, which the caller must wipe.
func (k *Keyring) decryptContent(generationKey crypto.Secret, encrypted store.EncryptedKeyring) (crypto.Secret, error) {
	defer generationKey.Wipe()
	cipher, err := crypto.NewXAES(generationKey)
	if err != nil {
		return nil, err
	}
	plaintext, err := cipher.Open(nil, encrypted.Ciphertext, contentAAD(k.region, k.clusterID, encrypted))
	defer clear(plaintext)
	if err != nil || proto.Unmarshal(plaintext, k.Content) != nil {
		return nil, seal.ErrUnwrap
	}
	keks := k.Content.Keks
	k.Content.Keks = nil
	return keks, nil
}

// HostKeys are the keys with which a host opens the keyring. Each may be nil.
type HostKeys struct {
	NodeKey *seal.NodeKey
	Seal    seal.Provider // the key at seal.path
}

// Open opens a region's keyring. It calls the node key's protector only if no loaded key opens it.
func (h HostKeys) Open(ctx context.Context, region store.Region) (*Keyring, error) {
	k, err := h.OpenLoaded(ctx, region)
	if err == nil || h.NodeKey == nil {
		return k, err
	}
	errLoad := h.NodeKey.Load(ctx)
	k, err = h.OpenLoaded(ctx, region)
	switch {
	case err == nil:
		return k, nil
	case errLoad != nil && errors.Is(err, fs.ErrNotExist): // a node with a node key needs no file at seal.path
		return nil, errors.Join(errLoad, ErrSealed)
	}
	return nil, errors.Join(errLoad, err)
}

// OpenLoaded is like Open, but never calls the node key's protector.
func (h HostKeys) OpenLoaded(ctx context.Context, region store.Region) (*Keyring, error) {
	var providers []seal.Provider
	if h.NodeKey != nil {
		if current, pending := h.NodeKey.Loaded(); current.ID != "" || pending.ID != "" {
			providers = append(providers, h.NodeKey)
		}
	}
	if h.Seal != nil {
		providers = append(providers, h.Seal)
	}
	if len(providers) == 0 {
		return nil, fmt.Errorf("%w: no root key is configured", ErrSealed)
	}
	return Open(ctx, region, providers...)
}

// Provider returns the node key if it has the given id, and otherwise the key at seal.path.
func (h HostKeys) Provider(ctx context.Context, keyID string) (seal.Provider, error) {
	shared, errShared := seal.HolderOf(h.Seal)
	if h.NodeKey != nil && keyID != "" && (errShared != nil || shared.KeyID != keyID) {
		err := h.NodeKey.Load(ctx)
		if current, _ := h.NodeKey.Loaded(); current.ID == keyID {
			return h.NodeKey, nil
		} else if err != nil {
			return nil, err
		}
	}
	if h.Seal == nil {
		return nil, fmt.Errorf("%w: creating the region requires a root key", ErrSealed)
	}
	return h.Seal, nil
}
