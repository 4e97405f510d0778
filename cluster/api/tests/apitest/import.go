package apitest

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha1"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"sync"
	"testing"
)

// Target returns the RSA key pair under whose public key the tests export data keys. It plays the caller's own key.
var Target = sync.OnceValues(func() (*rsa.PrivateKey, error) { return rsa.GenerateKey(rand.Reader, 2048) })

// PublicKey returns the public key of Target, as DER in Base64.
func PublicKey(tb testing.TB) string {
	tb.Helper()
	pair, err := Target()
	if err != nil {
		tb.Fatal(err)
	}
	der, err := x509.MarshalPKIXPublicKey(pair.Public())
	if err != nil {
		tb.Fatal(err)
	}
	return base64.StdEncoding.EncodeToString(der)
}

// ImportParams calls GetParametersForImport, wraps material as a caller would, and returns the parameters for
// ImportKeyMaterial.
func (h *Harness) ImportParams(tb testing.TB, key, scheme, material string, more ...string) Params {
	tb.Helper()
	r := h.OK(tb, "GetParametersForImport", Params{"KeyId": key, "WrappingAlgorithm": scheme,
		"WrappingKeySpec": "RSA_2048"})
	return WrapForImport(tb, r, key, scheme, material, more...)
}

// WrapForImport is like ImportParams, but takes the response of an earlier GetParametersForImport instead of calling
// that action.
func WrapForImport(tb testing.TB, r Reply, key, scheme, material string, more ...string) Params {
	tb.Helper()
	public, err := x509.ParsePKIXPublicKey(Unb64(tb, r.Text("PublicKey")))
	if err != nil {
		tb.Fatal(err)
	}
	var encrypted []byte
	switch scheme {
	case "RSAES_OAEP_SHA_256":
		encrypted, err = rsa.EncryptOAEP(sha256.New(), rand.Reader, public.(*rsa.PublicKey), []byte(material), nil)
	case "RSAES_OAEP_SHA_1":
		encrypted, err = rsa.EncryptOAEP(sha1.New(), rand.Reader, public.(*rsa.PublicKey), []byte(material), nil)
	case "RSAES_PKCS1_V1_5":
		//lint:ignore SA1019 callers use it
		encrypted, err = rsa.EncryptPKCS1v15(rand.Reader, public.(*rsa.PublicKey), []byte(material))
	}
	if err != nil {
		tb.Fatal(err)
	}
	p := Params{"KeyId": key, "ImportToken": r.Text("ImportToken"),
		"EncryptedKeyMaterial": base64.StdEncoding.EncodeToString(encrypted)}
	return With(p, more...)
}

// ImportedKey creates a key with imported material.
func (h *Harness) ImportedKey(tb testing.TB) string {
	tb.Helper()
	key := h.KeyIn(tb, "PendingImport")
	h.OK(tb, "ImportKeyMaterial", h.ImportParams(tb, key, "RSAES_OAEP_SHA_256", Material))
	return key
}
