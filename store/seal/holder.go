package seal

import (
	"crypto/hkdf"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"

	"meridian/crypto"
)

// Two keys are derived from a Key with HKDF-SHA-256: the seed of an HPKE key pair, and an authentication key. A
// holder's copy of a generation key is
//
//	HPKE(public key, generation key) || HMAC-SHA-256(authentication key, fileAAD(key id, aad) || the HPKE message)
//
// A node can thus encrypt a new generation key to a holder that stays offline. The MAC keeps anyone who knows only the
// public key from doing the same.
const (
	holderProviderName = "holder"
	holderSeedInfo     = "meridian/holder/hpke/1"
	holderAuthInfo     = "meridian/holder/auth/1"
	holderRequestInfo  = "meridian/holder/request/1"
)

var generationKeyTransfer = crypto.TransferContext{Purpose: crypto.CarriesRootKey}

// Holder has the keys that are needed to give a generation key to a Key, but not to open one. AuthKey is a secret.
type Holder struct {
	KeyID     string `json:"key_id"`
	PublicKey []byte `json:"public_key"`
	AuthKey   []byte `json:"auth_key"`
}

// Format implements [fmt.Formatter]. It prints only the key's id.
func (h Holder) Format(f fmt.State, _ rune) { fmt.Fprint(f, h.KeyID) }

// HolderOf returns the Holder of a provider whose key comes from a key file.
func HolderOf(p Provider) (Holder, error) {
	if k, ok := p.(interface{ Holder() (Holder, error) }); ok {
		return k.Holder()
	}
	return Holder{}, errors.New("seal: no root key file is configured")
}

// CheckNewHolder returns an error if a key comes from the file of a node key. Such a key must not become a shared or
// recovery key, because a rotation may have retired it after a leak.
func CheckNewHolder(p Provider) error {
	if k, ok := p.(*Key); ok && k.isNodeKey {
		return fmt.Errorf("the key %s is a node key, which cannot become a shared or recovery key: generate a new key "+
			"with meridian seal keygen", k.id)
	}
	return nil
}

// Holder derives the key's Holder.
func (k *Key) Holder() (Holder, error) {
	raw, err := k.bytes()
	if err != nil {
		return Holder{}, err
	}
	defer raw.Wipe()
	_, h, err := deriveHolder(raw)
	return h, err
}

func deriveHolder(raw []byte) (*crypto.TransportKey, Holder, error) {
	seed, errSeed := hkdf.Key(sha256.New, raw, nil, holderSeedInfo, crypto.KeyBytes)
	defer clear(seed)
	auth, errAuth := hkdf.Key(sha256.New, raw, nil, holderAuthInfo, crypto.KeyBytes)
	if err := errors.Join(errSeed, errAuth); err != nil {
		return nil, Holder{}, err
	}
	private, err := crypto.ParseTransportKey(seed)
	if err != nil {
		return nil, Holder{}, err
	}
	return private, Holder{KeyID: fingerprint(raw), PublicKey: private.Public().Bytes(), AuthKey: auth}, nil
}

// Check returns an error unless the holder is well formed.
func (h Holder) Check() error {
	id, err := hex.DecodeString(h.KeyID)
	if err != nil || len(id) != fingerprintBytes || len(h.AuthKey) != crypto.KeyBytes {
		return errors.New("seal: the key holder's id or authentication key is malformed")
	}
	_, err = crypto.ParseTransportPublic(h.PublicKey)
	return err
}

// Wrap encrypts a generation key so that only the holder's Key can unwrap it, given the same aad.
func (h Holder) Wrap(generationKey crypto.Secret, aad []byte) (Wrapped, error) {
	public, err := crypto.ParseTransportPublic(h.PublicKey)
	if err != nil {
		return Wrapped{}, err
	}
	message, err := public.Seal(generationKeyTransfer, generationKey)
	if err != nil {
		return Wrapped{}, err
	}
	ciphertext := append(message, h.mac(aad, message)...)
	return Wrapped{Provider: holderProviderName, KeyID: h.KeyID, Ciphertext: ciphertext}, nil
}

func (h Holder) mac(aad, message []byte) []byte {
	mac := hmac.New(sha256.New, h.AuthKey)
	mac.Write(fileAAD(h.KeyID, aad))
	mac.Write(message)
	return mac.Sum(nil)
}

func unwrapHolderCopy(raw []byte, w Wrapped, aad []byte) (crypto.Secret, error) {
	private, h, err := deriveHolder(raw)
	if err != nil {
		return nil, err
	}
	defer clear(h.AuthKey)
	n := len(w.Ciphertext) - sha256.Size
	if n < 0 || !hmac.Equal(w.Ciphertext[n:], h.mac(aad, w.Ciphertext[:n])) {
		return nil, ErrUnwrap
	}
	generationKey, err := private.Open(generationKeyTransfer, w.Ciphertext[:n])
	if errors.Is(err, crypto.ErrTransport) {
		return nil, ErrUnwrap
	}
	return generationKey, err
}

// SealRequest encrypts a request to a region that has this holder. It proves that the sender has the holder's Key.
func (h Holder) SealRequest(plaintext, aad []byte) ([]byte, error) {
	cipher, err := h.requestCipher()
	if err != nil {
		return nil, err
	}
	return cipher.Seal(nil, plaintext, aad), nil
}

// OpenRequest decrypts the output of SealRequest for the same aad, or returns ErrUnwrap.
func (h Holder) OpenRequest(request, aad []byte) (crypto.Secret, error) {
	cipher, err := h.requestCipher()
	if err != nil {
		return nil, err
	}
	plaintext, err := cipher.Open(nil, request, aad)
	if err != nil {
		return nil, ErrUnwrap
	}
	return plaintext, nil
}

func (h Holder) requestCipher() (*crypto.XGCM, error) {
	key, err := hkdf.Key(sha256.New, h.AuthKey, nil, holderRequestInfo, crypto.KeyBytes)
	if err != nil {
		return nil, err
	}
	defer clear(key)
	return crypto.NewXAES(key)
}
