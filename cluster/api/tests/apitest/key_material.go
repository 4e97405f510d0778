package apitest

import (
	"encoding/base64"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"meridian/cluster/protocol"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/storepb"
)

// Pair returns the parameters KeyId, KeyVersionId and Algorithm for an asymmetric key of this spec and usage. The
// harness reuses one key for each spec and usage.
func (h *Harness) Pair(tb testing.TB, spec, usage, algorithm string) Params {
	tb.Helper()
	key := h.SharedKey(tb, spec, usage)
	return Params{"KeyId": key, "KeyVersionId": h.NewestVersion(tb, key), "Algorithm": algorithm}
}

// ApplyAll applies commands directly to the store, which is faster than proposing each. It uses transactions of 250,
// because bbolt splits pages only when it commits, which makes a huge transaction slow.
func (h *Harness) ApplyAll(t testing.TB, commands []*storepb.Command) {
	t.Helper()
	for some := range slices.Chunk(commands, 250) {
		var entries []store.Entry
		for _, c := range some {
			c.Version = store.CommandVersion
			c.Id = RandomID()
			c.StampUnixMs = h.Clock.Now().UnixMilli()
			data, err := proto.Marshal(c)
			if err != nil {
				t.Fatal(err)
			}
			h.Index++
			entries = append(entries, store.Entry{Index: h.Index, Term: 1, Kind: store.Command, Data: data})
		}
		results, err := h.Store.Apply(entries)
		if err != nil {
			t.Fatal(err)
		}
		for _, r := range results {
			if r.Code != storepb.Code_OK {
				t.Fatalf("a command returned %+v; want the code OK", r)
			}
		}
	}
}

const KeyWrap = string(crypto.RSAAESKeyWrapSHA256)

// NewForeignPair returns a private key in PKCS #8 that no region knows, and its public key.
func NewForeignPair(t *testing.T, spec string) (material string, public *crypto.PublicKey) {
	t.Helper()
	pair, err := crypto.GenerateKey(crypto.AlgorithmOf(spec))
	if err != nil {
		t.Fatal(err)
	}
	der, err := pair.PKCS8()
	if err != nil {
		t.Fatal(err)
	}
	return string(der), pair.Public()
}

// WrapFor wraps material under the public key in the response of GetParametersForImport.
func WrapFor(t *testing.T, parameters Reply, spec, scheme, material string) string {
	t.Helper()
	public, err := crypto.ParsePublicKey(crypto.AlgorithmOf(spec), Unb64(t, parameters.Text("PublicKey")))
	if err != nil {
		t.Fatal(err)
	}
	wrapped, err := public.WrapImport(crypto.EncryptionScheme(scheme), []byte(material))
	if err != nil {
		t.Fatal(err)
	}
	return B64(string(wrapped))
}

// KeyWrapParams is like ImportParams, but wraps the material with RSA_AES_KEY_WRAP_SHA_256.
func (h *Harness) KeyWrapParams(t *testing.T, key, material string, more ...string) Params {
	t.Helper()
	r := h.OK(t, "GetParametersForImport", Params{"KeyId": key, "WrappingAlgorithm": KeyWrap,
		"WrappingKeySpec": "RSA_2048"})
	wrapped := WrapFor(t, r, "RSA_2048", KeyWrap, material)
	return With(Params{"KeyId": key, "ImportToken": r.Text("ImportToken"), "EncryptedKeyMaterial": wrapped}, more...)
}

func (h *Harness) NewExternalKey(t *testing.T, spec string, more ...string) string {
	t.Helper()
	return h.OK(t, "CreateKey", With(Params{"KeySpec": spec, "Origin": "EXTERNAL"}, more...)).Text("KeyMetadata.KeyId")
}

// WantSigner requires that the signatures of a P-256 key verify under a public key.
func (h *Harness) WantSigner(t *testing.T, key string, public *crypto.PublicKey) {
	t.Helper()
	r := h.OkAWS(t, "Sign", Fields{
		"KeyId": key, "Message": Digest, "MessageType": "DIGEST", "SigningAlgorithm": "ECDSA_SHA_256",
	})
	isValid, err := public.Verify("ECDSA_SHA_256", Unb64(t, Digest), Unb64(t, r.Text("Signature")))
	if err != nil || !isValid {
		t.Errorf("the signature of %s does not verify under the imported key: %v", h.ID, err)
	}
}

// WithSignedInput adds a signing algorithm to the parameters, and a digest or a message that fits it.
func WithSignedInput(p Params, scheme crypto.SignatureScheme) Params {
	p = With(p, "Algorithm", string(scheme))
	if scheme.DigestBytes() == 0 {
		return With(p, "Message", B64(strings.Repeat("m", protocol.MaxMessageBytes)))
	}
	return With(p, "Digest", B64(strings.Repeat("d", scheme.DigestBytes())))
}

func MustGenerate(tb testing.TB, a crypto.Algorithm) *crypto.PrivateKey {
	tb.Helper()
	pair, err := crypto.GenerateKey(a)
	if err != nil {
		tb.Fatal(err)
	}
	return pair
}

// The MAC actions exist in two API versions. These constants select Meridian's own version. In these tests, the plain
// names "GenerateMac" and "VerifyMac" select Alibaba Cloud's version.
const (
	OwnGenerateMac = "GenerateMac@" + protocol.MeridianVersion
	OwnVerifyMac   = "VerifyMac@" + protocol.MeridianVersion
)

// Zeros returns n zero bytes in Base64.
func Zeros(n int64) string { return base64.StdEncoding.EncodeToString(make([]byte, n)) }
