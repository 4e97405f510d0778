//go:build e2e

package e2e

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"meridian/cluster/api/client"
	"meridian/cmd/meridian/internal/devregion"
	"meridian/cmd/meridian/tests/harness"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/seal"
)

// A region serves good and bad calls of every kind, and goes through kill -9, a restart and a clean stop. The test then
// searches for every secret that it has sent, and for the region's own keys, in the logs, files, audit log, metrics,
// status pages, errors and notifications to systemd.
func TestNoSecretLeavesTheServers(t *testing.T) {
	if testing.Short() {
		t.Skip("slow and sequential")
	}
	t.Parallel()
	r := harness.StartRegions(t, 1, 3, "log.level=debug", "audit.keep.uses=4MiB", "aws.enabled=true")
	region := r.Layout.Regions[0]
	var secrets []secret
	// The function plant registers a value as a secret to search for, and returns it in Base64 for use in a request.
	plant := func(name string, value []byte) string {
		secrets = append(secrets, newSecret(name, value))
		return base64.StdEncoding.EncodeToString(value)
	}
	var printed strings.Builder // all output of the servers, except for successful responses
	secrets = append(secrets, newSecret("the access key's secret", []byte(devregion.AccessKeySecret)))

	// Make successful calls first.
	c := r.Client(region)
	id := harness.CreateKey(t, c)
	app := plant("an encryption context", randomLetters(24))
	appContext := fmt.Sprintf(`{"app":%q}`, app)
	plaintext := plant("a plaintext", randomBytes(64))
	blob := harness.Must[harness.CryptResponse](t, c, "Encrypt",
		map[string]string{"KeyId": id, "Plaintext": plaintext, "EncryptionContext": appContext}).CiphertextBlob
	dataKey := harness.Must[harness.CryptResponse](t, c, "GenerateDataKey", map[string]string{"KeyId": id, "EncryptionContext": appContext})
	plantEncoded(t, plant, "a data key", dataKey.Plaintext)
	hidden := harness.Must[harness.CryptResponse](t, c, "GenerateDataKeyWithoutPlaintext", map[string]string{"KeyId": id}).CiphertextBlob
	revealed := harness.Must[harness.CryptResponse](t, c, "Decrypt", map[string]string{"CiphertextBlob": hidden})
	plantEncoded(t, plant, "a data key made without plaintext", revealed.Plaintext)
	decryptParams := map[string]string{"CiphertextBlob": blob, "EncryptionContext": appContext}
	harness.Must[harness.CryptResponse](t, c, "Decrypt", decryptParams)

	// An error must not quote the secrets of a rejected request.
	wantRejection := func(action string, params map[string]string) {
		t.Helper()
		if _, err := c.Call(t.Context(), action, params, nil); err == nil {
			t.Errorf("%s succeeded, want an error", action)
		} else {
			printed.WriteString(err.Error() + "\n")
		}
	}
	wantRejection("Decrypt", map[string]string{"CiphertextBlob": blob})
	wantRejection("Decrypt", map[string]string{
		"CiphertextBlob": blob, "EncryptionContext": `{"app":"` + plant("a wrong context", randomLetters(24)) + `"}`,
	})
	wantRejection("Decrypt", map[string]string{"CiphertextBlob": plant("a plaintext in a blob's place", randomBytes(40))})
	wantRejection("Encrypt", map[string]string{"KeyId": id, "Plaintext": plant("too long a plaintext", randomBytes(4097))})
	wantRejection("Encrypt", map[string]string{"KeyId": "alias/none", "Plaintext": plant("a plaintext for no key", randomBytes(40))})
	text := randomLetters(31)
	secrets = append(secrets, newSecret("a plaintext that is text", text))
	wantRejection("Encrypt", map[string]string{"KeyId": id, "Plaintext": string(text) + "\x00"})
	wantRejection("Encrypt", map[string]string{
		"KeyId": id, "Plaintext": plaintext, "EncryptionContext": `["` + plant("a malformed context", randomLetters(24)) + `"]`,
	})
	harness.Must[harness.KeyResponse](t, c, "DisableKey", map[string]string{"KeyId": id})
	wantRejection("Encrypt", map[string]string{"KeyId": id, "Plaintext": plant("a plaintext for a disabled key", randomBytes(40))})
	harness.Must[harness.KeyResponse](t, c, "EnableKey", map[string]string{"KeyId": id})
	printed.WriteString(exerciseBatches(t, r, id, plant))
	printed.WriteString(exerciseAWSAPI(t, region, id, plant))
	printed.WriteString(sendUnauthenticated(t, region, plant))
	sendSecretsAsNames(t, c, region, id, plant)
	secrets = append(secrets, newSecret("a ciphertext", []byte(blob)), newSecret("a user's secret", userSecret(t, c)))
	fillAuditLog(t, c, region, id)

	// Kill the leader, which causes an election, and restart it.
	leader := r.Leader(region)
	r.Kill(leader)
	harness.Must[harness.CryptResponse](t, r.Client(region, harness.Others(region, leader)...), "Decrypt", decryptParams)
	supervisor := startUnder(r, t, leader)
	r.WaitReady(leader)
	// Make the server reload the root user's access key secret twice. One of the two secrets is valid. The other is too
	// short, so the server rejects it.
	short := randomLetters(15)
	secrets = append(secrets, newSecret("an access key's secret that is refused", short))
	for secret, event := range map[string]string{string(short): "access_reload_failed", devregion.AccessKeySecret: "access_reloaded"} {
		if err := os.WriteFile(filepath.Join(region.Dir, "root.secret"), []byte(secret+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		reload(r, event, leader)
	}
	// Collect the remaining output, and stop the region.
	printed.WriteString(auditOutput(t, r, "search", "--context", "app="+app, "--output", "jsonl"))
	printed.WriteString(auditOutput(t, r, "tail", "--since", "1h"))
	for _, n := range region.Nodes {
		for _, path := range []string{"/metrics", "/status", "/healthz", "/readyz"} {
			_, text := r.Get(n, path)
			printed.WriteString(text)
		}
	}
	r.Stop(region.Nodes...)
	wantInAuditLog(t, region, `"action":"Encrypt"`, `"action":"BatchDecrypt"`, `"context":{"app":"`,
		`"outcome":"Rejected.Disabled"`, `"outcome":"SignatureDoesNotMatch"`, `"action":"CreateAccessKey"`)
	wantInAuditLog(t, region, `"action":"GenerateRandom"`) // called only through the AWS API
	printed.WriteString(strings.Join(supervisor.notifications(), "\n"))

	// Search the output and the files for every secret.
	secrets = append(secrets, regionKeys(t, region)...)
	for _, s := range secrets {
		if forms := s.findIn([]byte(printed.String())); len(forms) > 0 {
			t.Errorf("an error, a metric or a status holds %s (%s)", s.name, strings.Join(forms, ", "))
		}
	}
	files := searchFiles(t, r.Layout.Dir, secrets, func(path string) bool {
		name := filepath.Base(path) // these two files are meant to hold a secret
		return name == "root.key" || name == "root.secret"
	})
	if files < 20 {
		t.Errorf("only %d files were searched; want at least 20", files)
	}
	if len(secrets) < 15 {
		t.Errorf("only %d secrets were looked for; want at least 15", len(secrets))
	}
}

func randomBytes(n int) []byte {
	b := make([]byte, n)
	_, _ = rand.Read(b) // never fails
	return b
}

// randomLetters returns n random letters and digits, which need no escaping in JSON.
func randomLetters(n int) []byte { return []byte(rand.Text() + rand.Text())[:n] }

// plantEncoded decodes a Base64 value from a response, and passes it to the function plant. That function adds the
// value to the secrets that the test later searches for.
func plantEncoded(t *testing.T, plant func(string, []byte) string, name, encoded string) {
	t.Helper()
	value, err := base64.StdEncoding.DecodeString(encoded)
	if err != nil || len(value) < 16 {
		t.Fatalf("%s has %d bytes (%v), want at least 16", name, len(value), err)
	}
	plant(name, value)
}

// sendUnauthenticated sends requests that fail before authentication: with a wrong secret, without a signature, and
// with a body that is not a form. It returns the text of the errors. That text omits the string to sign, because a
// server is allowed to quote that string back to the caller.
func sendUnauthenticated(t *testing.T, region *devregion.Region, plant func(string, []byte) string) string {
	t.Helper()
	var printed strings.Builder
	node := region.Nodes[0]
	for _, scheme := range []client.Signature{client.V1, client.V3} {
		caller, err := client.New(client.Config{
			Endpoints: []string{node.HTTPEndpoint()}, AccessKeyID: devregion.AccessKeyID,
			Secret: crypto.Secret(plant("an unauthenticated caller's secret", randomLetters(32))), Signature: scheme,
		})
		if err != nil {
			t.Fatal(err)
		}
		defer caller.Close()
		params := map[string]string{"KeyId": "alias/none", "Plaintext": plant("an unauthenticated plaintext", randomBytes(40))}
		_, err = caller.Call(t.Context(), "Encrypt", params, nil)
		if err == nil {
			t.Error("a wrong signature was accepted")
		} else {
			printed.WriteString(err.Error())
		}
	}
	query := url.Values{"Action": {"Encrypt"}, "KeyId": {"alias/none"}, "Plaintext": {plant("an unsigned plaintext", randomBytes(40))}}
	for _, send := range []func(ctx context.Context) (*http.Request, error){
		func(ctx context.Context) (*http.Request, error) {
			return http.NewRequestWithContext(ctx, http.MethodGet, node.HTTPEndpoint()+"/?"+query.Encode(), nil)
		},
		func(ctx context.Context) (*http.Request, error) {
			body := strings.NewReader(`{"Plaintext":"` + query.Get("Plaintext") + `"}`)
			return http.NewRequestWithContext(ctx, http.MethodPost, node.HTTPEndpoint()+"/", body)
		},
		func(ctx context.Context) (*http.Request, error) {
			return http.NewRequestWithContext(ctx, http.MethodPut, node.HTTPEndpoint()+"/elsewhere?"+query.Encode(), nil)
		},
	} {
		req, err := send(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		text, err := io.ReadAll(resp.Body)
		resp.Body.Close()
		if err != nil || resp.StatusCode == http.StatusOK {
			t.Errorf("an unsigned request got status %d, %v; want an error status", resp.StatusCode, err)
		}
		printed.Write(text)
	}
	return printed.String()
}

// regionKeys unwraps and returns all keys of a stopped region: the root key, the key-encryption key, the material of
// every key version, and the secrets that it shares with other regions for replication.
func regionKeys(t *testing.T, region *devregion.Region) []secret {
	t.Helper()
	path := filepath.Join(region.Dir, "root.key")
	keys := []secret{newSecret("the root key", readKeyFile(t, path))}

	provider, err := seal.OpenFile(path)
	if err != nil {
		t.Fatal(err)
	}
	defer provider.Close()
	state, err := store.Open(store.Config{Path: filepath.Join(region.Nodes[0].DataDir, "state.db")})
	if err != nil {
		t.Fatal(err)
	}
	defer state.Close()
	view, err := state.View()
	if err != nil {
		t.Fatal(err)
	}
	defer view.Close()
	stored, _ := view.Region()
	wrapped := stored.Keyrings[0]
	keyring, err := provider.Unwrap(t.Context(),
		seal.Wrapped{Provider: wrapped.Provider, KeyID: wrapped.KeyID, Ciphertext: wrapped.Ciphertext},
		seal.KeyringAAD(stored.Region, stored.ClusterID))
	if err != nil {
		t.Fatal(err)
	}
	keys = append(keys, newSecret("the key-encryption key", keyring[len(keyring)-32:]))
	ring, err := crypto.ParseKeyring(keyring)
	if err != nil {
		t.Fatal(err)
	}
	defer ring.Close()
	all, _, err := view.Keys(0, 100, nil)
	if err != nil || len(all) == 0 {
		t.Fatalf("got %d keys, %v; want at least one", len(all), err)
	}
	for _, k := range all {
		versions, err := view.Versions(k.ID)
		if err != nil {
			t.Fatal(err)
		}
		for _, version := range versions {
			material, err := ring.Unwrap(crypto.MaterialBinding(stored.Region, k.ID, version.ID, version.Algorithm), version.Wrapped)
			if err != nil {
				t.Fatal(err)
			}
			keys = append(keys, newSecret("the material of key "+k.ID.String(), material))
		}
	}
	return append(keys, linkSecrets(t, view, ring, stored.Region)...)
}
