package auth

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"net/http"
	"strings"
	"testing"
	"time"

	"meridian/cluster/access"
	"meridian/cluster/api/internal/wire"
	"meridian/cluster/protocol"
	"meridian/crypto"
)

func TestHexSignatureNeedsItsExactLength(t *testing.T) {
	mac := sha256.Sum256(nil)
	signature := hex.EncodeToString(mac[:])
	repeated := strings.Repeat(signature, 3)
	for length := range len(repeated) {
		want := length == len(signature)
		if got := equalHex(mac[:], repeated[:length]); got != want {
			t.Errorf("%d digits: accepted is %t, want %t", length, got, want)
		}
	}
}

// Go's Base64 decoder skips line breaks, but a signature that contains one must not be accepted.
func TestBase64SignatureNeedsItsExactLength(t *testing.T) {
	mac := sha256.Sum256(nil)
	signature := base64.StdEncoding.EncodeToString(mac[:])
	for text, want := range map[string]bool{
		signature:                 true,
		signature + "\n":          false,
		strings.Repeat("A", 1000): false,
	} {
		if got := equalBase64(mac[:], text); got != want {
			t.Errorf("%.50q: accepted is %t, want %t", text, got, want)
		}
	}
}

// V4 is the signature scheme of the AWS API, and V3 is the newer of the Alibaba Cloud API's two schemes. A rejected V4
// signature must get its own error message, because the messages for Alibaba Cloud's schemes would mislead an AWS
// client.
func TestRejectedV4SignatureHasItsOwnMessage(t *testing.T) {
	const secret = "the secret of the access key"
	for _, c := range []struct {
		name         string
		signedWith   string
		minSignature protocol.Signature
		want         string
	}{
		{name: "valid", signedWith: secret},
		{
			name:       "wrong secret",
			signedWith: "the secret of another access key",
			want:       "The signature does not match the request: the secret is wrong, or the request was changed.",
		},
		{
			name:         "access key that requires V3",
			signedWith:   secret,
			minSignature: protocol.SignatureV3,
			want:         "Access key admin is restricted to V3 signatures, so it cannot use the AWS API.",
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			root, err := access.NewRoot("123", access.RootKey{ID: "admin", Secret: crypto.Secret(secret)})
			if err != nil {
				t.Fatal(err)
			}
			verifier := &Verifier{root: root}
			id := &access.Identity{
				AccessKeyID:  "admin",
				Secret:       crypto.Secret(secret),
				Active:       true,
				MinSignature: c.minSignature,
			}
			err = verifier.checkSignature(signedV4Request(c.signedWith), id, time.Time{})
			got := ""
			if failure, ok := errors.AsType[*wire.Error](err); ok {
				got = failure.Message
			} else if err != nil {
				t.Fatalf("got the error %v, want an API error or none", err)
			}
			if got != c.want {
				t.Errorf("got the message %q, want %q", got, c.want)
			}
		})
	}
}

// signedV4Request returns a request without a body that is signed with AWS Signature Version 4.
func signedV4Request(secret string) *wire.Request {
	x := &wire.Request{
		HTTP:  &http.Request{Host: "kms.example"},
		V4:    true,
		Claim: wire.Claim{SignedHeaders: "host", Scope: "20261124/cn-a/kms/aws4_request"},
	}
	id := &access.Identity{Secret: crypto.Secret(secret)}
	mac := id.ScopedMAC(x.Claim.Scope)
	defer mac.Release()
	e := signer{digest: sha256.New()}
	e.writeStringToSign(x, mac)
	x.Claim.Signature = hex.EncodeToString(mac.Sum(nil))
	return x
}
