package remote

import (
	"bytes"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"meridian/cluster/api/client"
	"meridian/crypto"
)

// fakeRegion serves the public KMS actions that a migration uses when it cannot use Meridian's batch actions (the
// "standard" method). Its cryptography is real.
type fakeRegion struct {
	id      string
	key     crypto.KeyID
	version crypto.VersionID
	xaes    *crypto.XGCM
	pair    *rsa.PrivateKey // the key under which other regions send it data keys
	servers []*httptest.Server

	mu    sync.Mutex
	calls map[string]int
	// reject may return a status and code that replace an action's response. Status 0 lets the call through.
	reject func(action string, call int, form map[string]string) (int, string)
	echoes func(plaintext string) string // returns extra text for the message of each rejection
	// changeSealed tampers with the ciphertext that ReEncrypt returns.
	changeSealed func([]byte) []byte
	endless      bool // every page of aliases is followed by another
	// native serves Meridian's own actions. If it is nil, the region acts as another KMS.
	native *fakeNative
	// foreign is a prefix for each ciphertext. It hides Meridian's header, as in the format of another KMS.
	foreign  string
	omitsKey bool // responses do not name the ciphertext's key
	// namesTransport makes the response of ReEncrypt name the key that decrypted.
	namesTransport bool
}

// named adds the region's key id and version id to a response, unless omitsKey is set.
func (c *fakeRegion) named(response map[string]any) map[string]any {
	if !c.omitsKey {
		response["KeyId"], response["KeyVersionId"] = c.key.String(), c.version.String()
	}
	return response
}

// echo returns the text that a rejection adds to its message.
func (c *fakeRegion) echo(form map[string]string) string {
	if c.echoes == nil {
		return ""
	}
	return " " + c.echoes(form["Plaintext"])
}

const transportID = "aaaaaaaa-bbbb-4ccc-8ddd-eeeeeeeeeeee"

var regionPairs sync.Map // region id -> func() (*rsa.PrivateKey, error)

// regionPair returns the RSA key of the fake regions that have this id. Tests share it, because generating it is slow.
func regionPair(id string) (*rsa.PrivateKey, error) {
	generate := func() (*rsa.PrivateKey, error) { return rsa.GenerateKey(rand.Reader, 2048) }
	pair, _ := regionPairs.LoadOrStore(id, sync.OnceValues(generate))
	return pair.(func() (*rsa.PrivateKey, error))()
}

func newFakeRegion(t *testing.T, id string, nodes int) *fakeRegion {
	t.Helper()
	c := &fakeRegion{id: id, key: crypto.NewKeyID(), version: crypto.NewVersionID(), calls: map[string]int{}}
	var err error
	if c.xaes, err = crypto.NewXAES(crypto.NewMaterial(crypto.AlgorithmXAES256GCM)); err != nil {
		t.Fatal(err)
	}
	if c.pair, err = regionPair(id); err != nil {
		t.Fatal(err)
	}
	for range nodes {
		s := httptest.NewServer(http.HandlerFunc(c.serve))
		t.Cleanup(s.Close)
		c.servers = append(c.servers, s)
	}
	return c
}

// region returns a client of the fake.
func (c *fakeRegion) region(t *testing.T) *Region {
	t.Helper()
	var endpoints []string
	for _, s := range c.servers {
		endpoints = append(endpoints, s.URL)
	}
	r, err := NewRegion(c.id, client.Config{Endpoints: endpoints, AccessKeyID: "id", Secret: crypto.Secret(strings.Repeat("s", 32)), Timeout: time.Second})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(r.Close)
	return r
}

func (c *fakeRegion) serve(w http.ResponseWriter, r *http.Request) {
	if err := r.ParseForm(); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	form := map[string]string{}
	for name := range r.Form {
		form[name] = r.Form.Get(name)
	}
	action := r.Header.Get("x-acs-action")
	if r.Header.Get("x-acs-version") == client.MeridianVersion && c.native != nil {
		c.native.serve(w, r, action)
		return
	}
	c.mu.Lock()
	c.calls[action]++
	status, code := 0, ""
	if c.reject != nil {
		status, code = c.reject(action, c.calls[action], form)
	}
	c.mu.Unlock()
	var response any
	if status == 0 {
		response, status, code = c.response(action, form)
	}
	if status == 200 && form["DryRun"] == "true" {
		response, status, code = nil, 412, "DryRunOperationError"
	}
	if code != "" {
		response = map[string]string{"Code": code, "Message": "refused: " + code + c.echo(form), "RequestId": "r"}
	}
	w.Header().Set("X-Acs-Request-Id", "r")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(response)
}

func (c *fakeRegion) response(action string, form map[string]string) (response any, status int, code string) {
	switch action {
	case "DescribeKey":
		switch form["KeyId"] {
		case "alias/transport", transportID:
			return map[string]any{"KeyMetadata": map[string]string{"KeyId": transportID, "KeySpec": "RSA_2048", "KeyUsage": "ENCRYPT/DECRYPT"}}, 200, ""
		case "alias/pay", c.key.String():
			return map[string]any{"KeyMetadata": map[string]string{
				"KeyId": c.key.String(), "PrimaryKeyVersion": c.version.String(), "KeySpec": "Aliyun_AES_256", "KeyState": "Enabled",
			}}, 200, ""
		}
		return nil, 404, "Forbidden.KeyNotFound"
	case "ListAliasesByKeyId":
		if form["KeyId"] != c.key.String() {
			return nil, 404, "Forbidden.KeyNotFound"
		}
		if c.endless {
			return map[string]any{"Aliases": map[string]any{"Alias": []map[string]string{{"AliasName": "alias/pay" + form["PageNumber"]}}}, "TotalCount": 1 << 30}, 200, ""
		}
		return map[string]any{"Aliases": map[string]any{"Alias": []map[string]string{{"AliasName": "alias/pay"}}}, "TotalCount": 1}, 200, ""
	case "DescribeKeyVersion":
		return map[string]any{}, 200, ""
	case "ListKeyVersions":
		return map[string]any{"KeyVersions": map[string]any{"KeyVersion": []map[string]string{{"KeyVersionId": transportID}}}}, 200, ""
	case "GetPublicKey":
		der, err := x509.MarshalPKIXPublicKey(c.pair.Public())
		if err != nil {
			return nil, 500, "InternalFailure"
		}
		return map[string]string{"PublicKey": string(pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: der}))}, 200, ""
	case "ExportDataKey":
		return c.export(form)
	case "ReEncrypt":
		return c.reEncrypt(form)
	case "Decrypt":
		plaintext, isText, ok := c.open(form)
		if !ok {
			return nil, 400, "InvalidParameter"
		}
		if isText {
			return c.named(map[string]any{"Plaintext": string(plaintext)}), 200, ""
		}
		return c.named(map[string]any{"Plaintext": plaintext}), 200, ""
	case "Encrypt":
		return c.encrypt(form)
	}
	return nil, 404, "InvalidAction.NotFound"
}

// open decrypts a blob of this region.
func (c *fakeRegion) open(form map[string]string) (plaintext []byte, isText, ok bool) {
	raw, _ := base64.StdEncoding.DecodeString(form["CiphertextBlob"])
	raw, own := bytes.CutPrefix(raw, []byte(c.foreign))
	blob, err := crypto.ParseBlob(raw)
	if !own {
		return nil, false, false
	}
	context, contextErr := crypto.ParseContext([]byte(form["EncryptionContext"]))
	if err != nil || contextErr != nil {
		return nil, false, false
	}
	plaintext, err = blob.Open(nil, c.xaes, context)
	return plaintext, blob.Text, err == nil
}

// maxPlaintext is the size of the largest plaintext that the fake encrypts.
const maxPlaintext = 4096

func (c *fakeRegion) encrypt(form map[string]string) (any, int, string) {
	plaintext, err := base64.StdEncoding.Strict().DecodeString(form["Plaintext"])
	isText := err != nil || strings.ContainsAny(form["Plaintext"], "\r\n")
	if isText {
		plaintext = []byte(form["Plaintext"])
	}
	context, contextErr := crypto.ParseContext([]byte(form["EncryptionContext"]))
	if contextErr != nil || form["KeyId"] != c.key.String() || len(plaintext) < 1 || len(plaintext) > maxPlaintext {
		return nil, 400, "InvalidParameter"
	}
	blob, err := c.sealAs(plaintext, context, isText)
	if err != nil {
		return nil, 500, "InternalFailure"
	}
	return c.named(map[string]any{"CiphertextBlob": blob}), 200, ""
}

func (c *fakeRegion) export(form map[string]string) (any, int, string) {
	plaintext, isText, ok := c.open(form)
	if !ok || isText {
		return nil, 400, "InvalidParameter"
	}
	der, _ := base64.StdEncoding.DecodeString(form["PublicKeyBlob"])
	public, err := x509.ParsePKIXPublicKey(der)
	if err != nil {
		return nil, 400, "InvalidParameter"
	}
	exported, err := rsa.EncryptOAEP(sha256.New(), rand.Reader, public.(*rsa.PublicKey), plaintext, nil)
	if err != nil {
		return nil, 400, "InvalidParameter"
	}
	return c.named(map[string]any{"ExportedDataKey": exported}), 200, ""
}

func (c *fakeRegion) reEncrypt(form map[string]string) (any, int, string) {
	raw, _ := base64.StdEncoding.DecodeString(form["CiphertextBlob"])
	plaintext, err := rsa.DecryptOAEP(sha256.New(), nil, c.pair, raw, nil)
	context, contextErr := crypto.ParseContext([]byte(form["DestinationEncryptionContext"]))
	if err != nil || contextErr != nil || form["DestinationKeyId"] != c.key.String() || form["SourceKeyId"] != transportID {
		return nil, 400, "InvalidParameter"
	}
	blob, err := c.seal(plaintext, context)
	if err != nil {
		return nil, 500, "InternalFailure"
	}
	if c.changeSealed != nil {
		blob = c.changeSealed(blob)
	}
	if c.namesTransport {
		return map[string]any{"CiphertextBlob": blob, "KeyId": transportID, "KeyVersionId": transportID}, 200, ""
	}
	return c.named(map[string]any{"CiphertextBlob": blob}), 200, ""
}

func (c *fakeRegion) seal(plaintext []byte, context crypto.Context) ([]byte, error) {
	return c.sealAs(plaintext, context, false)
}

func (c *fakeRegion) sealAs(plaintext []byte, context crypto.Context, isText bool) ([]byte, error) {
	header := crypto.Header{Algorithm: crypto.AlgorithmXAES256GCM, Region: c.id, KeyID: c.key, VersionID: c.version, Text: isText}
	return crypto.SealBlob([]byte(c.foreign), c.xaes, header, context, plaintext)
}

// row returns a JSON input row whose ciphertext is the plaintext encrypted in this region. The encryption context is
// given as JSON, or as "" for none.
func (c *fakeRegion) row(t *testing.T, plaintext, context string) string {
	t.Helper()
	parsed, err := crypto.ParseContext([]byte(context))
	if err != nil {
		t.Fatal(err)
	}
	blob, err := c.seal([]byte(plaintext), parsed)
	if err != nil {
		t.Fatal(err)
	}
	if context == "" {
		context = "null"
	}
	return fmt.Sprintf(`{"ciphertext":"%s","context":%s}`, base64.StdEncoding.EncodeToString(blob), context)
}
