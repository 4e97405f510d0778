package actions_test

import (
	"encoding/base64"
	"slices"
	"strings"
	"testing"

	"meridian/cluster/api"
	"meridian/cluster/api/tests/apitest"
	"meridian/crypto"
)

// withoutKey lists the actions that do not act on an existing key.
var withoutKey = []string{
	"CreateKey", "ListAliases", "DescribeRegions", "DescribeAccountKmsStatus", "OpenKmsService", "GetRandomPassword",
}

// Each action is called on a key in each state. The result must be the one in Alibaba's documented table of key states,
// which testdata/actions.json has. A cell of that table is "ok" or an error code.
func TestEveryActionFollowsTheTableOfKeyStates(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	seen := map[string]bool{}
	for _, row := range apitest.ReadDocuments(t).States {
		for _, listed := range row["actions"].([]any) {
			name := listed.(string)
			name, _, _ = strings.Cut(name, " (")
			if apitest.Fixtures[name] == nil {
				continue
			}
			seen[name] = true
			for _, state := range []string{"Enabled", "Disabled", "PendingDeletion", "PendingImport"} {
				want, _ := row[state].(string)
				code := strings.TrimPrefix(want, "ok")
				t.Run(name+" "+state, func(t *testing.T) { checkStateRule(t, h, name, state, code) })
			}
		}
	}
	for i := range apitest.KMSActions {
		if a := &apitest.KMSActions[i]; !seen[a.Name] && !slices.Contains(withoutKey, a.Name) {
			t.Errorf("the table of key states has no row for %s", a.Name)
		}
	}
}

// checkStateRule builds a valid request for an action, and puts the KMS key that it uses into the given state. The
// request must then get the given error code.
func checkStateRule(t *testing.T, h *apitest.Harness, action, state, code string) {
	p := apitest.Fixtures[action](t, h)
	key := ""
	_, decrypts := openingActions[strings.TrimPrefix(action, "Batch")]
	switch {
	case strings.HasPrefix(action, "Asymmetric") || strings.HasSuffix(action, "Mac") || action == "GetPublicKey":
		key = p["KeyId"]
		// The key of the sample request has generated material, so it cannot be put into PendingImport. Use a symmetric
		// key in that state instead. That works because the server checks the state before the key's type.
		if state == "PendingImport" {
			key = h.KeyIn(t, state)
			p["KeyId"] = key
		}
		h.MoveTo(t, key, state)
	case action == "GetParametersForImport" || action == "ImportKeyMaterial" || action == "DeleteKeyMaterial":
		key = h.ImportedKey(t)
		if action == "ImportKeyMaterial" {
			p = h.ImportParams(t, key, "RSAES_OAEP_SHA_256", apitest.Material)
		}
		p["KeyId"] = key
		h.MoveTo(t, key, state)
	case action == "SetDeletionProtection":
		key = h.KeyIn(t, state)
		p = apitest.With(p, "KeyId", key, "ProtectedResourceArn", "-")
	case p["ResourceId.1"] != "":
		key = h.KeyIn(t, state)
		p["ResourceId.1"] = key
	case action == "DescribeKeyVersion" && state != "PendingImport":
		key = p["KeyId"]
		h.MoveTo(t, key, state)
	case action == "DescribeKeyVersion":
		key = h.ImportedKey(t)
		p = params{"KeyId": key, "KeyVersionId": h.NewestVersion(t, key)}
	case decrypts && state == "PendingImport":
		key = h.KeyIn(t, state)
		p["CiphertextBlob"] = blobNaming(t, key)
		delete(p, "SourceKeyId")
	case decrypts:
		blob := apitest.Unb64(t, p["CiphertextBlob"])
		parsed, err := parseTestBlob(blob)
		if err != nil {
			t.Fatal(err)
		}
		key = parsed.KeyID.String()
		h.MoveTo(t, key, state)
	case action == "DeleteAlias":
		key = h.NewKey(t)
		h.OK(t, "UpdateAlias", params{"AliasName": p["AliasName"], "KeyId": key})
		h.MoveTo(t, key, state)
	case action == "ListKeys":
		h.KeyIn(t, state)
	default:
		key = h.KeyIn(t, state)
		p["KeyId"] = key
	}
	r := h.Call(t, action, p)
	if r.Code != code {
		t.Fatalf("got %s, want the code %q", r.Raw, code)
	}
	if code != "" && !strings.Contains(r.Message(), key) {
		t.Errorf("message %q does not name the key", r.Message())
	}
}

// blobNaming returns a well-formed ciphertext whose header names the given key. The ciphertext is made with random key
// material, so that key cannot decrypt it.
func blobNaming(tb testing.TB, key string) string {
	tb.Helper()
	return blobOf(tb, apitest.RegionID, key)
}

// blobOf is like blobNaming for a ciphertext of the given region.
func blobOf(tb testing.TB, region, key string) string {
	tb.Helper()
	id, ok := crypto.ParseKeyID(key)
	if !ok {
		tb.Fatalf("%q is not a key id", key)
	}
	x, err := crypto.NewXAES(crypto.NewMaterial(crypto.AlgorithmXAES256GCM))
	if err != nil {
		tb.Fatal(err)
	}
	header := crypto.Header{Algorithm: crypto.AlgorithmXAES256GCM, Region: region, KeyID: id, VersionID: crypto.NewVersionID()}
	blob, err := crypto.SealBlob(nil, x, header, crypto.Context{}, []byte("hello"))
	if err != nil {
		tb.Fatal(err)
	}
	return base64.StdEncoding.EncodeToString(blob)
}
