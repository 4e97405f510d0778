package apitest

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"testing"

	"meridian/cluster/api"
	"meridian/cluster/node"
	"meridian/cluster/protocol"
	"meridian/crypto"
	"meridian/store/storepb"
)

// NewKey creates a symmetric key and returns its id.
func (h *Harness) NewKey(tb testing.TB) string {
	tb.Helper()
	return h.OK(tb, "CreateKey", nil).Text("KeyMetadata.KeyId")
}

// KeyIn creates a key in the given state.
func (h *Harness) KeyIn(tb testing.TB, state string) string {
	tb.Helper()
	if state == "PendingImport" {
		return h.OK(tb, "CreateKey", Params{"Origin": "EXTERNAL"}).Text("KeyMetadata.KeyId")
	}
	id := h.NewKey(tb)
	switch state {
	case "Disabled":
		h.OK(tb, "DisableKey", Params{"KeyId": id})
	case "PendingDeletion":
		h.OK(tb, "ScheduleKeyDeletion", Params{"KeyId": id, "PendingWindowInDays": "7"})
	}
	return id
}

// NewKeyOf creates a key of a spec and usage. An empty usage means the spec's default.
func (h *Harness) NewKeyOf(tb testing.TB, spec, usage string) string {
	tb.Helper()
	return h.OK(tb, "CreateKey", Params{"KeySpec": spec, "KeyUsage": usage}).Text("KeyMetadata.KeyId")
}

// SharedKey returns a key of the given spec and usage. It creates the key on the first call and reuses it afterwards,
// because RSA keys are slow to generate.
func (h *Harness) SharedKey(tb testing.TB, spec, usage string) string {
	tb.Helper()
	if h.shared[spec+usage] == "" {
		h.shared[spec+usage] = h.NewKeyOf(tb, spec, usage)
	}
	return h.shared[spec+usage]
}

// NewestVersion returns the id of a key's newest version.
func (h *Harness) NewestVersion(tb testing.TB, key string) string {
	tb.Helper()
	versions := h.OK(tb, "ListKeyVersions", Params{"KeyId": key}).List("KeyVersions", "KeyVersion", "KeyVersionId")
	if len(versions) == 0 {
		tb.Fatalf("key %s has no version", key)
	}
	return versions[0]
}

// Encrypt encrypts plaintext and returns the blob in Base64.
func (h *Harness) Encrypt(tb testing.TB, key, plaintext string, more ...string) string {
	tb.Helper()
	return h.OK(tb, "Encrypt", With(Params{"KeyId": key, "Plaintext": B64(plaintext)}, more...)).Text("CiphertextBlob")
}

func B64(text string) string { return base64.StdEncoding.EncodeToString([]byte(text)) }

func Unb64(tb testing.TB, text string) []byte {
	tb.Helper()
	b, err := base64.StdEncoding.DecodeString(text)
	if err != nil {
		tb.Fatalf("not Base64: %q", text)
	}
	return b
}

// MakesNoPair fails the test if the server generates a key pair between this call and the end of the test. The server
// wraps each private key that it generates, so the check counts the calls of Wrap.
func (h *Harness) MakesNoPair(t *testing.T) {
	before := h.wraps.Load()
	t.Cleanup(func() {
		if h.wraps.Load() != before {
			t.Error("a key pair was generated for a rejected request")
		}
	})
}

var CorruptStatus = protocol.NodeStatus{Disk: protocol.DiskStatus{Corruption: "a checksum is wrong"}}

// generatingName matches the names of the actions that may generate a secret or an id.
var generatingName = regexp.MustCompile(`Generate|Random|Create|Rotate|Encrypt|ParametersFor|Assume`)

// In generatedFields, these stand for values that a response holds in encrypted form.
const (
	decryptedBlob       = "decrypted CiphertextBlob"
	decryptedPrivateKey = "decrypted PrivateKeyCiphertextBlob"
)

// generatedFields lists the response fields that must differ between two calls of an action. The names of the AWS API
// have the prefix "aws ". An empty list says that the action has no such field, or that the test cannot repeat it.
var generatedFields = map[string][]string{
	"Encrypt":                             {"CiphertextBlob"},
	"ReEncrypt":                           {"CiphertextBlob"},
	"AsymmetricEncrypt":                   {"CiphertextBlob"},
	"GenerateDataKey":                     {"Plaintext", decryptedBlob},
	"GenerateDataKeyWithoutPlaintext":     {decryptedBlob},
	"GenerateAndExportDataKey":            {decryptedBlob},
	"GenerateDataKeyPair":                 {"PublicKey", "Plaintext"},
	"GenerateDataKeyPairWithoutPlaintext": {"PublicKey", decryptedBlob},
	"GenerateRandom":                      {"Plaintext"},
	"GetRandomPassword":                   {"RandomPassword"},
	"GetParametersForImport":              {"ImportToken"},
	"BatchEncrypt":                        {"CiphertextBlob"},
	"BatchReEncrypt":                      {"CiphertextBlob"},
	"BatchGenerateDataKey":                {"Plaintext", decryptedBlob},
	"CreateKey":                           {"KeyMetadata.KeyId"},
	"CreateKeyVersion":                    {"KeyVersion.KeyVersionId"},
	"CreateUser":                          {"User.UserId"},
	"CreateAccessKey":                     {"AccessKey.AccessKeyId", "AccessKey.AccessKeySecret"},
	"CreateIssuer":                        {"Issuer.IssuerId"},
	"RotateTransportKey":                  {"PublicKey"},

	"aws Encrypt":                             {"CiphertextBlob"},
	"aws ReEncrypt":                           {"CiphertextBlob"},
	"aws GenerateDataKey":                     {"Plaintext", decryptedBlob},
	"aws GenerateDataKeyWithoutPlaintext":     {decryptedBlob},
	"aws GenerateDataKeyPair":                 {"PublicKey", "PrivateKeyPlaintext", decryptedPrivateKey},
	"aws GenerateDataKeyPairWithoutPlaintext": {"PublicKey", decryptedPrivateKey},
	"aws GenerateRandom":                      {"Plaintext"},
	"aws GetParametersForImport":              {"ImportToken"},
	"aws CreateKey":                           {"KeyMetadata.KeyId"},

	// These return nothing random.
	"GenerateMac":            nil,
	OwnGenerateMac:           nil,
	"CreateAlias":            nil,
	"CreatePolicy":           nil,
	"CreatePolicyVersion":    nil,
	"ListCreatedCredentials": nil,
	"RotateKeyring":          nil,
	"aws GenerateMac":        nil,
	"aws CreateAlias":        nil,
	"aws RotateKeyOnDemand":  nil,

	"CreateJoinToken": nil, // needs a real cluster
}

// GeneratedFieldsOf returns an action's entry in generatedFields, and fails if an entry is missing.
func GeneratedFieldsOf(t *testing.T, name string) []string {
	t.Helper()
	paths, isListed := generatedFields[name]
	if !isListed && generatingName.MatchString(name) {
		t.Errorf("%s may generate a secret or an id: add it to generatedFields", name)
	}
	return paths
}

// generatedValue returns a field of generatedFields from a response. context is the request's encryption context.
func (h *Harness) generatedValue(t *testing.T, r Reply, path, context string) string {
	t.Helper()
	if blob, isEncrypted := strings.CutPrefix(path, "decrypted "); isEncrypted {
		return h.OK(t, "Decrypt", Params{"CiphertextBlob": r.Text(blob), "EncryptionContext": context}).Text("Plaintext")
	}
	return r.Text(path)
}

// WantFresh requires that each of the fields differs between all responses. A raw secret must also be random over its
// whole length. Eight zero bytes in a row are too unlikely to be chance.
func (h *Harness) WantFresh(t *testing.T, paths []string, context string, replies ...Reply) {
	t.Helper()
	for _, path := range paths {
		seen := map[string]bool{}
		for _, r := range replies {
			value := h.generatedValue(t, r, path, context)
			if value == "" {
				t.Fatalf("%s is missing from the response %s", path, r.Raw)
			}
			if seen[value] {
				t.Errorf("%s is %s in two responses, want a new random value each time", path, value)
			}
			seen[value] = true
			isRaw := path == "Plaintext" || path == "ImportToken" || path == decryptedBlob
			if isRaw && bytes.Contains(Unb64(t, value), make([]byte, 8)) {
				t.Errorf("%s is %s, which has eight zero bytes in a row; want random bytes", path, value)
			}
		}
	}
}

// MoveTo puts an Enabled key into another state.
func (h *Harness) MoveTo(tb testing.TB, key, state string) {
	tb.Helper()
	switch state {
	case "Disabled":
		h.OK(tb, "DisableKey", Params{"KeyId": key})
	case "PendingDeletion":
		h.OK(tb, "ScheduleKeyDeletion", Params{"KeyId": key, "PendingWindowInDays": "30"})
	case "PendingImport":
		if h.Key(tb, key).Origin == "EXTERNAL" {
			h.OK(tb, "DeleteKeyMaterial", Params{"KeyId": key})
		}
	}
}

// Lists checks a nested list in the response. For Callers.Caller, the parameter outer is "Callers" and the parameter
// inner is "Caller". The given field of the items must have the wanted values, in order. If no field is given, the
// items themselves are compared.
func (r Reply) Lists(t *testing.T, outer, inner, field string, want ...string) {
	t.Helper()
	var got []string
	items, _ := r.Body[outer].(map[string]any)[inner].([]any)
	for _, item := range items {
		if field != "" {
			item = item.(map[string]any)[field]
		}
		got = append(got, fmt.Sprint(item))
	}
	if fmt.Sprint(got) != fmt.Sprint(want) {
		t.Errorf("%s.%s: %q, want %q", outer, field, got, want)
	}
}

// CountViews makes a call that must succeed. It returns the response, and the number of views (read transactions) that
// the server opened for it.
func (h *Harness) CountViews(t *testing.T, action string, p Params) (r Reply, views int) {
	t.Helper()
	h.OK(t, "GetCallerIdentity", nil) // caches the caller's identity, so that loading it is not counted below
	steps := h.StepsOf(func() { r = h.OK(t, action, p) })
	return r, len(steps)
}

// AddIncompletePeers adds two simulated nodes, and returns their ids. The server sends them its node-to-node queries on
// the given topic. The first node is down. The second acts like an older build, and ignores the query fields with the
// given names. The returned function says how many queries the second node has received.
func (h *Harness) AddIncompletePeers(topic node.Topic, unknown ...string) (ids []string, queries func() int) {
	current := h.Memories[topic][0]
	asked := 0
	h.HandlePeerQuery(topic, func(context.Context, []byte) ([]byte, error) { return nil, errors.New("down") })
	h.HandlePeerQuery(topic, func(ctx context.Context, query []byte) ([]byte, error) {
		asked++
		var fields map[string]json.RawMessage
		if err := json.Unmarshal(query, &fields); err != nil {
			return nil, err
		}
		for _, name := range unknown {
			delete(fields, name)
		}
		query, err := json.Marshal(fields)
		if err != nil {
			return nil, err
		}
		return current(ctx, query)
	})
	n := len(h.Memories[topic])
	return []string{fmt.Sprint("hz-", n-1), fmt.Sprint("hz-", n)}, func() int { return asked }
}

// AddKeys adds n keys without material. Each has the alias alias/key-NUMBER and the tag team=pay.
func (h *Harness) AddKeys(tb testing.TB, n int) {
	var commands []*storepb.Command
	for i := range n {
		id := crypto.NewKeyID()
		create := &storepb.CreateKey{KeyId: id[:], Origin: "EXTERNAL", Tags: []*storepb.Tag{{Key: "team", Value: "pay"}}}
		alias := &storepb.CreateAlias{KeyId: id[:], Name: fmt.Sprint("alias/key-", i)}
		commands = append(commands,
			&storepb.Command{Body: &storepb.Command_CreateKey{CreateKey: create}},
			&storepb.Command{Body: &storepb.Command_CreateAlias{CreateAlias: alias}})
	}
	h.ApplyAll(tb, commands)
}

// Tagged returns a region with more tags than fit on one page of ListTagResources. It also returns the parameters that
// list all tags, and the NextToken of their first page.
func Tagged(t *testing.T) (h *Harness, all Params, token string) {
	t.Helper()
	h = NewHarness(t, api.Limits{})
	for range TagRows/MaxTags + 1 {
		tags := Params{"ResourceType": "key", "ResourceId.1": h.NewKey(t)}
		for n := range int64(MaxTags) {
			tags["Tag."+Decimal(n+1)+".Key"] = "k" + Decimal(n)
		}
		h.OK(t, "TagResources", tags)
	}
	all = Params{"ResourceType": "key"}
	r := h.OK(t, "ListTagResources", all)
	token = r.Text("NextToken")
	if token == "" {
		t.Fatalf("ListTagResources returned %s, want a NextToken", r.Raw)
	}
	return h, all, token
}

// Destroy deletes a key whose waiting period is over, as the leader's background job would.
func (h *Harness) Destroy(tb testing.TB, key string) {
	tb.Helper()
	id, _ := crypto.ParseKeyID(key)
	destroy := &storepb.DestroyKeys{KeyIds: [][]byte{id[:]}}
	h.MustPropose(tb, &storepb.Command{Body: &storepb.Command_DestroyKeys{DestroyKeys: destroy}})
}
