package remote

import (
	"bytes"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"meridian/cluster/api/client"
	"meridian/cluster/migrate"
	"meridian/cluster/migrate/journal"
	"meridian/cluster/node/clustertest/leftover"
	"meridian/store/storetest/memdir"
)

// override replaces the fake region's handler for one action. Tests that search memory for data keys need this, because
// the default handlers leave copies of the keys in memory.
func (c *fakeRegion) override(t *testing.T, action string, response func(form map[string]string) (json any)) {
	t.Helper()
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("x-acs-action") != action {
			c.serve(w, r)
			return
		}
		form := map[string]string{}
		if err := r.ParseForm(); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		for name := range r.Form {
			form[name] = r.Form.Get(name)
		}
		_ = json.NewEncoder(w).Encode(response(form))
	}))
	t.Cleanup(s.Close)
	c.servers = []*httptest.Server{s}
}

// base64Of encodes a secret in Base64, without leaving a copy of its raw bytes in memory.
func base64Of(s leftover.Secret) string {
	plain := s.AppendTo(make([]byte, 0, len(s)))
	defer clear(plain)
	return base64.StdEncoding.EncodeToString(plain)
}

// A migration with --way plaintext decrypts each data key in the client. It must wipe the key from memory, whether or
// not the destination accepts it. The test does not search for the key's Base64 form, which remains in HTTP buffers.
func TestPlaintextIsWiped(t *testing.T) {
	for name, status := range map[string]int{"moved": 0, "refused": http.StatusForbidden} {
		t.Run(name, func(t *testing.T) {
			from, to := newFakeRegion(t, "cn-a", 1), newFakeRegion(t, "cn-b", 1)
			dataKey := leftover.New(48)
			row, sealed := from.row(t, "another", ""), to.row(t, "another", "")
			from.override(t, "Decrypt", func(map[string]string) any { return map[string]string{"Plaintext": base64Of(dataKey)} })
			var blob struct{ Ciphertext []byte }
			if err := json.Unmarshal([]byte(sealed), &blob); err != nil {
				t.Fatal(err)
			}
			given := make(chan string, 100)
			if status == 0 {
				to.override(t, "Encrypt", func(form map[string]string) any {
					given <- form["Plaintext"]
					return map[string][]byte{"CiphertextBlob": blob.Ciphertext}
				})
			}
			to.reject = func(action string, _ int, form map[string]string) (int, string) {
				if action == "Encrypt" {
					given <- form["Plaintext"]
					return status, "AccessDeniedError"
				}
				return 0, ""
			}
			method := newTestPlaintext(t, from, to)
			memory := leftover.HeapAfter(t, func() {
				last, err := migrate.Run(t.Context(), testConfig(t, memdir.New(t), []byte(row+"\n"), method))
				want := journal.Counts{Moved: 1}
				if status != 0 {
					want = journal.Counts{Failed: 1}
				}
				if err != nil || last.Counts != want {
					t.Fatalf("Run returned %+v, %v; want Counts = %v and no error", last, err, want)
				}
			})
			if len(given) == 0 || <-given != base64Of(dataKey) {
				t.Error("the destination was not given the data key")
			}
			if dataKey.In(memory) {
				t.Error("the data key is left in memory")
			}
		})
	}
}

// Verifying a migrated row decrypts its old and its new ciphertext, and compares the two data keys. Both keys must then
// be wiped from memory.
func TestComparedDataKeysAreWiped(t *testing.T) {
	from, to := newFakeRegion(t, "cn-a", 1), newFakeRegion(t, "cn-b", 1)
	before, after := leftover.New(48), leftover.New(48)
	rows := [2]string{from.row(t, "another", "") + "\n", to.row(t, "another", "") + "\n"}
	for c, dataKey := range map[*fakeRegion]leftover.Secret{from: before, to: after} {
		c.override(t, "ExportDataKey", func(form map[string]string) any {
			der, err := base64.StdEncoding.DecodeString(form["PublicKeyBlob"])
			if err != nil {
				return nil
			}
			public, err := x509.ParsePKIXPublicKey(der)
			if err != nil {
				return nil
			}
			plain := dataKey.AppendTo(make([]byte, 0, len(dataKey)))
			defer clear(plain)
			exported, err := rsa.EncryptOAEP(sha256.New(), rand.Reader, public.(*rsa.PublicKey), plain, nil)
			if err != nil {
				return nil
			}
			return map[string][]byte{"ExportedDataKey": exported}
		})
	}
	method := newTestStandard(t, from, to)
	memory := leftover.HeapAfter(t, func() {
		pairs := migrate.PairFormats(parseLines(rows[0]), parseLines(rows[1]))
		v, err := method.Verify(t.Context(), pairs, func() bool { return true }, 1)
		if err != nil || v.Checked != 1 || v.Equal != 0 || len(v.Failures) != 1 || v.Failures[0].Code != CodeDiffers {
			t.Fatalf("Verify returned %+v, %v; want the one row to be reported as different", v, err)
		}
	})
	for name, dataKey := range map[string]leftover.Secret{"before": before, "after": after} {
		if dataKey.In(memory) {
			t.Errorf("the data key %s the move is left in memory", name)
		}
	}
}

// heldText keeps a reference to the buffer that it was decoded from, so that a test can inspect it afterwards.
type heldText struct{ text []byte }

func (k *heldText) UnmarshalJSON(text []byte) error {
	if !bytes.Contains(text, []byte(`"KeyState"`)) {
		return errors.New("not a response to DescribeKey")
	}
	k.text = text
	return nil
}

// A response may hold a plaintext, so its buffer is zeroed once it is decoded.
func TestResponseBuffersAreWiped(t *testing.T) {
	c := newFakeRegion(t, "cn-a", 1)
	var k heldText
	if err := c.region(t).Call(t.Context(), "DescribeKey", map[string]string{"KeyId": "alias/pay"}, &k); err != nil {
		t.Fatal(err)
	}
	if len(k.text) == 0 || len(bytes.Trim(k.text, "\x00")) != 0 {
		t.Errorf("the response's buffer holds %q, want only zeros", k.text)
	}
}

// A server's SignatureDoesNotMatch error may quote the signed request, including a plaintext data key. The migration
// must therefore keep only the error's status, code and endpoint.
func TestSignatureErrorDoesNotQuoteTheRequest(t *testing.T) {
	from, to := newFakeRegion(t, "cn-a", 1), newFakeRegion(t, "cn-b", 1)
	to.reject = func(action string, _ int, _ map[string]string) (int, string) {
		if action == "Encrypt" {
			return http.StatusForbidden, "SignatureDoesNotMatch"
		}
		return 0, ""
	}
	_, err := migrate.Run(t.Context(), testConfig(t, memdir.New(t), []byte(from.row(t, "data key", "")+"\n"), newTestPlaintext(t, from, to)))
	var response *client.Error
	if !errors.As(err, &response) || response.Code != "SignatureDoesNotMatch" || response.Status != http.StatusForbidden {
		t.Fatalf("Run returned %v, want SignatureDoesNotMatch with status 403", err)
	}
	if !strings.Contains(response.Message, "message is hidden") {
		t.Fatalf("the message is %q, want it to be hidden", response.Message)
	}
	if response.Signed != "" {
		t.Errorf("the error's signed text is %q; want an empty string", response.Signed)
	}
	// The same holds for signature version 1, whose signed text contains the parameters.
	const text = "c2VjcmV0"
	kept := &client.Error{
		Code: "SignatureDoesNotMatch", Message: "they differ", Recommend: "look", RequestID: "r", HostID: "h",
		Status: 400, Endpoint: "e", Signed: "POST&%2F&Plaintext%3D" + text,
	}
	want := client.Error{Code: kept.Code, Status: kept.Status, Endpoint: kept.Endpoint, Message: response.Message}
	if err := redactError(fmt.Errorf("calling: %w", kept), text); !errors.As(err, &response) || *response != want {
		t.Errorf("%+v, want %+v", response, want)
	}
	if kept.Signed == "" {
		t.Error("the error itself was changed")
	}
}
