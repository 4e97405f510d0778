package audit

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"hash"

	"meridian/cluster/audit/auditlog"
	"meridian/crypto"
)

// digestBytes is the length to which a digest's HMAC is truncated.
const digestBytes = 15

// digestKey is the key for the digests that replace encryption context values in records. A digest is the HMAC-SHA-256
// of a name-value pair, encoded as in a ciphertext blob. All nodes of a region compute the same digests. Without the
// keyring, a reader learns only which pairs are equal.
type digestKey crypto.Secret

func (k *digestKey) newMAC() hash.Hash { return hmac.New(sha256.New, *k) }

// appendDigest appends the base64url digest of an encoded pair. buf is scratch space that avoids an allocation.
func appendDigest(b []byte, mac hash.Hash, buf *[sha256.Size]byte, pair []byte) []byte {
	mac.Reset()
	mac.Write(pair)
	return base64.RawURLEncoding.AppendEncode(b, mac.Sum(buf[:0])[:digestBytes])
}

// RequireContext restricts f to the records that have every pair of an encryption context. It returns
// [auditlog.ErrSealed] while the node is sealed.
func (r *Recorder) RequireContext(f *Filter, context crypto.Context) error {
	k := r.keys()
	if k == nil {
		return auditlog.ErrSealed
	}
	mac := k.digests.newMAC()
	for name, pair := range context.Encoded() {
		value := `:"` + string(appendDigest(nil, mac, new([sha256.Size]byte), pair)) + `"`
		// Match the full name too, because earlier releases did not truncate names.
		truncatedName := string(auditlog.Quote(nil, Truncate(name, MaxNameBytes)))
		fullName := string(auditlog.Quote(nil, name))
		f.RequireAny(truncatedName+value, fullName+value)
	}
	return nil
}
