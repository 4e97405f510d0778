package oidc

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/binary"
	"slices"
	"strconv"

	"google.golang.org/protobuf/proto"

	"meridian/crypto"
	"meridian/store/storepb"
)

// An attacker with a node's certificate can write any record, but lacks the keyring. So an issuer's settings and each of its
// keys carry a MAC under a key that the keyring derives. Otherwise that attacker could add a key, and get sessions. Each key
// has its own MAC, because the store can remove keys but cannot compute one.

// Keyring derives the region's keys. *node.Node implements it.
type Keyring interface {
	Derive(crypto.Purpose) (crypto.Secret, error)
}

// SetMACs marks an issuer as authentic in this region. The issuer must come from root, from its own URL, or from a region that
// has checked it with Authentic. It may be nil or removed.
func SetMACs(ring Keyring, issuer *storepb.Issuer) error {
	if issuer.GetKeySet().GetSetIn() == "" { // Authentic has also cleared that if the settings were forged
		return nil
	}
	secret, err := ring.Derive(crypto.PurposeIssuer)
	if err != nil {
		return err
	}
	defer secret.Wipe()
	issuer.KeySet.Mac = settingsMAC(secret, issuer)
	for _, k := range issuer.KeySet.Keys {
		k.Mac = keyMAC(secret, issuer, k)
	}
	return nil
}

// Authentic returns a copy of an issuer without the keys that lack this region's MAC. If its settings lack the MAC, the copy
// has no keys, no URL for them, and no MAC. issuer may be nil or removed.
func Authentic(ring Keyring, issuer *storepb.Issuer) (*storepb.Issuer, error) {
	if issuer.GetKeySet() == nil {
		return issuer, nil
	}
	secret, err := ring.Derive(crypto.PurposeIssuer)
	if err != nil {
		return nil, err
	}
	defer secret.Wipe()
	issuer = proto.CloneOf(issuer)
	set := issuer.KeySet
	if !hmac.Equal(set.Mac, settingsMAC(secret, issuer)) {
		issuer.KeySet = new(storepb.KeySet)
	}
	set.Keys = slices.DeleteFunc(set.Keys, func(k *storepb.IssuerKey) bool {
		return !hmac.Equal(k.Mac, keyMAC(secret, issuer, k))
	})
	return issuer, nil
}

func settingsMAC(secret crypto.Secret, issuer *storepb.Issuer) []byte {
	set := issuer.KeySet
	fields := []string{"settings", issuer.Id, issuer.Name, issuer.Url, set.Url, strconv.FormatBool(set.Discovery), set.Ca}
	if issuer.NameClaim != "" {
		fields = append([]string{"name claim", issuer.NameClaim}, fields...)
	}
	return computeMAC(secret, append(fields, issuer.Audiences...))
}

func keyMAC(secret crypto.Secret, issuer *storepb.Issuer, k *storepb.IssuerKey) []byte {
	return computeMAC(secret, []string{"key", issuer.Id, k.Id, string(k.Public)})
}

func computeMAC(secret crypto.Secret, fields []string) []byte {
	mac := hmac.New(sha256.New, secret)
	for _, field := range fields {
		mac.Write(binary.BigEndian.AppendUint32(nil, uint32(len(field))))
		mac.Write([]byte(field))
	}
	return mac.Sum(nil)
}
