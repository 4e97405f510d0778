package client_test

import (
	"bytes"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"meridian/cluster/api/client"
	"meridian/cluster/node/clustertest"
	"meridian/cluster/protocol"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/storetest/must"
)

// connectTest is like connect, but closes the client when the test ends.
func connectTest(t *testing.T) *client.Client {
	c := connect()
	t.Cleanup(c.Close)
	return c
}

// wantCode checks that err is an API error with this code, and returns it.
func wantCode(t *testing.T, err error, code string) *client.Error {
	t.Helper()
	apiErr, ok := errors.AsType[*client.Error](err)
	if !ok || apiErr.Code != code || apiErr.RequestID == "" {
		t.Fatalf("got error %v, want %s with a request id", err, code)
	}
	return apiErr
}

// wantMetadata checks that a response has a request id, and names the test region, its node and its endpoint.
func wantMetadata(t *testing.T, m client.ResponseMetadata) {
	t.Helper()
	if m.RequestID == "" || m.Region != regionID || m.Node != "n1" || m.Endpoint != endpoint() {
		t.Errorf("got metadata %+v, want a request id from node n1 of %s at %s", m, regionID, endpoint())
	}
}

func TestEncryptAndDecrypt(t *testing.T) {
	c := connectTest(t)
	key := must.Get(c.CreateKey(t.Context(), client.CreateKeyRequest{})).KeyMetadata
	pairs := map[string]string{"a&b": `<"ü">`, "long": strings.Repeat("<", 2000)}
	for name, plaintext := range map[string][]byte{
		"binary":            {0, 0xff, '\n', 0x80},
		"looks like Base64": []byte("aGVsbG8="),
		"at the limit":      bytes.Repeat([]byte{0xfb}, 4096),
	} {
		t.Run(name, func(t *testing.T) {
			input := bytes.Clone(plaintext)
			encrypted := must.Get(c.Encrypt(t.Context(),
				client.EncryptRequest{KeyID: key.ARN, Plaintext: input, EncryptionContext: pairs}))
			wantMetadata(t, encrypted.ResponseMetadata)
			if !bytes.Equal(input, plaintext) {
				t.Error("Encrypt modified the caller's plaintext")
			}
			if encrypted.KeyID != key.KeyID || encrypted.KeyVersionID != key.PrimaryKeyVersion {
				t.Errorf("encrypted under %s/%s, want %+v", encrypted.KeyID, encrypted.KeyVersionID, key)
			}

			decrypted := must.Get(c.Decrypt(t.Context(),
				client.DecryptRequest{CiphertextBlob: encrypted.CiphertextBlob, EncryptionContext: pairs}))
			wantMetadata(t, decrypted.ResponseMetadata)
			if !bytes.Equal(decrypted.Plaintext, plaintext) {
				t.Errorf("decrypted %x, want %x", decrypted.Plaintext, plaintext)
			}
			if decrypted.KeyID != key.KeyID || decrypted.KeyVersionID != key.PrimaryKeyVersion {
				t.Errorf("decrypted under %s/%s, want %+v", decrypted.KeyID, decrypted.KeyVersionID, key)
			}

			_, err := c.Decrypt(t.Context(), client.DecryptRequest{CiphertextBlob: encrypted.CiphertextBlob})
			details := wantCode(t, err, protocol.CodeInvalidParameter).Details
			if details.Reason != protocol.ReasonInvalidCiphertext || details.Parameter != "CiphertextBlob" {
				t.Errorf("without the context: got the details %+v; want InvalidCiphertext for CiphertextBlob", details)
			}
		})
	}
}

func TestEncryptRejectsBadInput(t *testing.T) {
	c := connectTest(t)
	keyID := createKey(c)
	_, err := c.Encrypt(t.Context(), client.EncryptRequest{KeyID: keyID})
	wantCode(t, err, protocol.CodeMissingParameter)
	_, err = c.Encrypt(t.Context(), client.EncryptRequest{KeyID: keyID, Plaintext: make([]byte, 4097)})
	wantCode(t, err, protocol.CodeInvalidParameter)
	_, err = c.Encrypt(t.Context(),
		client.EncryptRequest{KeyID: keyID, Plaintext: []byte("x"), EncryptionContext: map[string]string{"a": "\xff"}})
	if err == nil || !strings.Contains(err.Error(), "UTF-8") {
		t.Errorf("with a context that is not UTF-8: got the error %v; want one that says so", err)
	}
}

// Other clients may send Encrypt a Plaintext that is not Base64. The typed Decrypt must return such text unchanged, also
// after ReEncrypt. That includes text that is nearly Base64, which a lenient decoder would turn into other bytes.
func TestDecryptReturnsTextUnchanged(t *testing.T) {
	c := connectTest(t)
	keyID := createKey(c)
	for _, text := range []string{"hello, world", "aGVsbG8=\n", "aGVsbG9=", "aGVsbG8", "\"ü\"\t\\"} {
		var encrypted struct{ CiphertextBlob []byte }
		params := map[string]string{"KeyId": keyID, "Plaintext": text}
		must.Get(c.Call(t.Context(), protocol.ActionEncrypt, params, &encrypted))
		moved := must.Get(c.ReEncrypt(t.Context(),
			client.ReEncryptRequest{CiphertextBlob: encrypted.CiphertextBlob, DestinationKeyID: keyID}))
		for _, blob := range [][]byte{encrypted.CiphertextBlob, moved.CiphertextBlob} {
			got := must.Get(c.Decrypt(t.Context(), client.DecryptRequest{CiphertextBlob: blob})).Plaintext
			if string(got) != text {
				t.Errorf("decrypted %q, want %q", got, text)
			}
		}
	}
}

// A Meridian ciphertext records whether its plaintext was sent as Base64 or as text. Another service's ciphertext does
// not, so when decrypting one, the client accepts only a plaintext in canonical Base64. Each case gives a response, and
// the expected plaintext or "" for an error.
func TestDecryptOfForeignCiphertext(t *testing.T) {
	for body, want := range map[string]string{
		`{"Plaintext":"aGVsbG8="}`:     "hello",
		`{"Plaintext":"hello, world"}`: "",
		`{"Plaintext":"aGVsbG8=\n"}`:   "",
		`{"Plaintext":"aGVsbG9="}`:     "",
		`{}`:                           "",
	} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			fmt.Fprint(w, body)
		}))
		t.Cleanup(server.Close)
		c := must.Get(client.New(client.Config{
			Endpoints:   []string{server.URL},
			AccessKeyID: accessKeyID,
			Secret:      []byte(accessKeySecret),
		}))
		t.Cleanup(c.Close)
		got, err := c.Decrypt(t.Context(), client.DecryptRequest{CiphertextBlob: []byte("foreign")})
		switch {
		case want == "" && err == nil:
			t.Errorf("%s: decrypted %q, want an error", body, got.Plaintext)
		case want != "" && (err != nil || string(got.Plaintext) != want):
			t.Errorf("%s: got %+v, %v, want %q", body, got, err, want)
		}
	}
}

func TestGenerateDataKey(t *testing.T) {
	c := connectTest(t)
	keyID := createKey(c)
	pairs := map[string]string{"file": "a"}
	for wantBytes, req := range map[int]client.GenerateDataKeyRequest{
		32: {},
		16: {KeySpec: "AES_128"},
		77: {KeySpec: "AES_128", NumberOfBytes: 77},
	} {
		req.KeyID = keyID
		req.EncryptionContext = pairs
		generated := must.Get(c.GenerateDataKey(t.Context(), req))
		wantMetadata(t, generated.ResponseMetadata)
		if len(generated.Plaintext) != wantBytes || generated.KeyID != keyID || generated.KeyVersionID == "" {
			t.Errorf("%+v: got %+v, want %d bytes", req, generated, wantBytes)
		}
		decrypted := must.Get(c.Decrypt(t.Context(),
			client.DecryptRequest{CiphertextBlob: generated.CiphertextBlob, EncryptionContext: pairs}))
		if !bytes.Equal(decrypted.Plaintext, generated.Plaintext) {
			t.Errorf("%+v: decrypted %x, want %x", req, decrypted.Plaintext, generated.Plaintext)
		}
	}
}

func TestReEncrypt(t *testing.T) {
	c := connectTest(t)
	source := createKey(c)
	destination := createKey(c)
	req := client.ReEncryptRequest{
		SourceKeyID:                  source,
		SourceEncryptionContext:      map[string]string{"at": "source"},
		DestinationKeyID:             destination,
		DestinationEncryptionContext: map[string]string{"at": "destination"},
	}
	req.CiphertextBlob = must.Get(c.Encrypt(t.Context(), client.EncryptRequest{
		KeyID:             source,
		Plaintext:         []byte("secret"),
		EncryptionContext: req.SourceEncryptionContext,
	})).CiphertextBlob

	moved := must.Get(c.ReEncrypt(t.Context(), req))
	wantMetadata(t, moved.ResponseMetadata)
	decrypted := must.Get(c.Decrypt(t.Context(), client.DecryptRequest{
		CiphertextBlob:    moved.CiphertextBlob,
		EncryptionContext: req.DestinationEncryptionContext,
	}))
	if string(decrypted.Plaintext) != "secret" {
		t.Errorf(`the new ciphertext decrypts to %q, want "secret"`, decrypted.Plaintext)
	}
	if moved.KeyID != destination || moved.KeyVersionID != decrypted.KeyVersionID {
		t.Errorf("ReEncrypt used %s/%s, want %s/%s", moved.KeyID, moved.KeyVersionID, destination, decrypted.KeyVersionID)
	}

	req.SourceKeyID = destination // not the ciphertext's key
	_, err := c.ReEncrypt(t.Context(), req)
	wantCode(t, err, protocol.CodeInvalidParameter)
}

func TestReEncryptFromAsymmetricKey(t *testing.T) {
	const algorithm = "RSAES_OAEP_SHA_256"
	c := connectTest(t)
	source := must.Get(c.CreateKey(t.Context(), client.CreateKeyRequest{KeySpec: "RSA_2048"})).KeyMetadata.KeyID
	var list struct {
		KeyVersions struct {
			KeyVersion []struct{ KeyVersionId string }
		}
	}
	must.Get(c.Call(t.Context(), protocol.ActionListKeyVersions, map[string]string{"KeyId": source}, &list))
	version := list.KeyVersions.KeyVersion[0].KeyVersionId
	var encrypted struct{ CiphertextBlob []byte }
	must.Get(c.Call(t.Context(), protocol.ActionAsymmetricEncrypt, map[string]string{
		"KeyId":        source,
		"KeyVersionId": version,
		"Algorithm":    algorithm,
		"Plaintext":    base64.StdEncoding.EncodeToString([]byte("secret")),
	}, &encrypted))

	moved := must.Get(c.ReEncrypt(t.Context(), client.ReEncryptRequest{
		CiphertextBlob:            encrypted.CiphertextBlob,
		SourceKeyID:               source,
		SourceKeyVersionID:        version,
		SourceEncryptionAlgorithm: algorithm,
		DestinationKeyID:          createKey(c),
	}))
	got := must.Get(c.Decrypt(t.Context(), client.DecryptRequest{CiphertextBlob: moved.CiphertextBlob})).Plaintext
	if string(got) != "secret" {
		t.Errorf("decrypted %q, want %q", got, "secret")
	}
}

func TestCreateKeyAndDescribeKey(t *testing.T) {
	c := connectTest(t)
	created := must.Get(c.CreateKey(t.Context(), client.CreateKeyRequest{
		Description:      "orders",
		RotationInterval: 7 * 24 * time.Hour,
		Tags:             map[string]string{"team": "shop", "env": "test"},
	}))
	wantMetadata(t, created.ResponseMetadata)
	key := created.KeyMetadata
	if key.Description != "orders" || key.KeyState != "Enabled" || key.RotationInterval != "604800s" {
		t.Errorf(`created %+v; want an enabled key with the description "orders" that rotates every 604800s`, key)
	}
	if want := "acs:kms:" + regionID + ":" + clustertest.Account + ":key/" + key.KeyID; key.ARN != want {
		t.Errorf("the key's ARN is %s, want %s", key.ARN, want)
	}
	if created.Index == 0 {
		t.Error("the response has no log index")
	}

	described := must.Get(c.DescribeKey(t.Context(), client.DescribeKeyRequest{KeyID: key.KeyID}))
	wantMetadata(t, described.ResponseMetadata)
	if described.KeyMetadata != key {
		t.Errorf("described %+v, want %+v", described.KeyMetadata, key)
	}

	var tags struct {
		Tags struct {
			Tag []struct{ TagKey, TagValue string }
		}
	}
	must.Get(c.Call(t.Context(), protocol.ActionListResourceTags, map[string]string{"KeyId": key.KeyID}, &tags))
	if got := fmt.Sprint(tags.Tags.Tag); got != "[{env test} {team shop}]" {
		t.Errorf(`got tags %s; want "[{env test} {team shop}]"`, got)
	}
}

func TestCreateKeyOptions(t *testing.T) {
	c := connectTest(t)
	signing := must.Get(c.CreateKey(t.Context(), client.CreateKeyRequest{KeySpec: "EC_SM2", KeyUsage: "SIGN/VERIFY"}))
	if key := signing.KeyMetadata; key.KeySpec != "EC_SM2" || key.KeyUsage != "SIGN/VERIFY" {
		t.Errorf("created %+v, want an SM2 signing key", key)
	}
	external := must.Get(c.CreateKey(t.Context(), client.CreateKeyRequest{Origin: "EXTERNAL"}))
	if key := external.KeyMetadata; key.KeyState != "PendingImport" {
		t.Errorf("created %+v, want a key that awaits its material", key)
	}
	_, err := c.CreateKey(t.Context(), client.CreateKeyRequest{Policy: "{}"})
	if apiErr, ok := errors.AsType[*client.Error](err); !ok || apiErr.Status != http.StatusBadRequest {
		t.Errorf("with an invalid key policy: got error %v, want status 400", err)
	}
}

func TestDisableKeyAndEnableKey(t *testing.T) {
	c := connectTest(t)
	req := client.EncryptRequest{KeyID: createKey(c), Plaintext: []byte("secret")}

	wantMetadata(t, must.Get(c.DisableKey(t.Context(), client.DisableKeyRequest{KeyID: req.KeyID})).ResponseMetadata)
	_, err := c.Encrypt(t.Context(), req)
	if details := wantCode(t, err, protocol.CodeRejectedDisabled).Details; details.KeyID != req.KeyID {
		t.Errorf("got details %+v, want key %s", details, req.KeyID)
	}

	wantMetadata(t, must.Get(c.EnableKey(t.Context(), client.EnableKeyRequest{KeyID: req.KeyID})).ResponseMetadata)
	if _, err := c.Encrypt(t.Context(), req); err != nil {
		t.Errorf("after EnableKey: %v", err)
	}
}

func TestCreateAlias(t *testing.T) {
	c := connectTest(t)
	req := client.CreateAliasRequest{AliasName: "alias/" + rand.Text(), KeyID: createKey(c)}
	_, err := c.DescribeKey(t.Context(), client.DescribeKeyRequest{KeyID: req.AliasName})
	wantCode(t, err, protocol.CodeForbiddenAliasNotFound)

	wantMetadata(t, must.Get(c.CreateAlias(t.Context(), req)).ResponseMetadata)
	described := must.Get(c.DescribeKey(t.Context(), client.DescribeKeyRequest{KeyID: req.AliasName}))
	if described.KeyMetadata.KeyID != req.KeyID {
		t.Errorf("the alias names %s, want %s", described.KeyMetadata.KeyID, req.KeyID)
	}
	_, err = c.CreateAlias(t.Context(), req)
	wantCode(t, err, protocol.CodeAliasAlreadyExists)
}

func TestDescribeCluster(t *testing.T) {
	got := must.Get(connectTest(t).DescribeCluster(t.Context()))
	wantMetadata(t, got.ResponseMetadata)
	if len(got.Nodes) != 1 || len(got.RemovedNodes) != 0 {
		t.Fatalf("got %+v, want one member", got)
	}
	if n := got.Nodes[0]; n.ID != "n1" || n.Role != "leader" || n.Address == "" || !n.Reachable || n.Problem != "" {
		t.Errorf("got %+v, want the healthy leader n1", n)
	}
}

func TestDescribeFeatureLevel(t *testing.T) {
	got := must.Get(connectTest(t).DescribeFeatureLevel(t.Context()))
	wantMetadata(t, got.ResponseMetadata)
	if got.FeatureLevel != store.FeatureLevel || got.KnownLevel != store.FeatureLevel ||
		len(got.OlderNodes) != 0 || len(got.UnreachableNodes) != 0 {
		t.Errorf("got %+v, want level %d on every node", got, store.FeatureLevel)
	}
}

// The client must decode the lists of removed, older and unreachable nodes. The test region has one healthy node, so it
// never fills those lists, and the test uses sample JSON instead.
func TestNodeListsAreDecoded(t *testing.T) {
	var cluster client.DescribeClusterResponse
	err := cluster.UnmarshalJSON([]byte(`{"RemovedNodes":{"NodeId":["n4"]},"Nodes":{"Node":[
		{"NodeId":"n2","Trouble":"slow","Pending":"removal","CertificateEnd":"a","ApiCertificateEnd":"b"}]}}`))
	want := client.ClusterNode{
		ID: "n2", Problem: "slow", PendingChange: "removal", CertificateExpiry: "a", APICertificateExpiry: "b",
	}
	if err != nil || fmt.Sprint(cluster.RemovedNodes) != "[n4]" || len(cluster.Nodes) != 1 || cluster.Nodes[0] != want {
		t.Errorf("got %+v, %v; want the removed node n4, and the one member %+v", cluster, err, want)
	}
	var level client.DescribeFeatureLevelResponse
	err = level.UnmarshalJSON([]byte(`{"OlderNodes":{"NodeId":["n2"]},"SilentNodes":{"NodeId":["n3"]}}`))
	if err != nil || fmt.Sprint(level.OlderNodes, level.UnreachableNodes) != "[n2] [n3]" {
		t.Errorf("got %+v, %v; want n2 as older and n3 as unreachable", level, err)
	}
}

func TestGetTransportKey(t *testing.T) {
	got := must.Get(connectTest(t).GetTransportKey(t.Context()))
	wantMetadata(t, got.ResponseMetadata)
	if got.RegionID != regionID || got.TransportKeyVersion != 1 || got.CreationDate == "" {
		t.Errorf("got %+v, want the first transport key of %s", got, regionID)
	}
	public := must.Get(crypto.ParseTransportPublic(got.PublicKey))
	if fingerprint := fmt.Sprintf("sha256:%x", public.Fingerprint()); fingerprint != got.Fingerprint {
		t.Errorf("the public key has the fingerprint %s, but the response says %s", fingerprint, got.Fingerprint)
	}
}
