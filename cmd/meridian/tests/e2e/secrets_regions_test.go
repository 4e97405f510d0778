//go:build e2e

package e2e

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"google.golang.org/protobuf/proto"

	"meridian/cluster/api/client"
	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/devregion"
	"meridian/cmd/meridian/tests/harness"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/storepb"
)

// TestNoSecretTravelsBetweenRegions replicates keys of each kind through a proxy that terminates TLS. It then searches
// that traffic, and both regions' files, logs and metrics, for secrets: key material, the regions' own keys, and the
// secret that the two regions share for replication.
func TestNoSecretTravelsBetweenRegions(t *testing.T) {
	if testing.Short() {
		t.Skip("slow and sequential")
	}
	t.Parallel()
	r := harness.StartRegions(t, 2, 1, "log.level=debug")
	primary := r.Layout.Regions[0]
	replica := r.Layout.Regions[1]
	var traffic recordedTraffic
	r.Link(r.ProxyRoute(primary, traffic.record), r.ProxyRoute(replica, traffic.record))

	from := r.Client(primary)
	to := r.Client(replica)
	material := randomBytes(32)
	plaintext := randomBytes(40)
	rotated := harness.CreateKey(t, from)
	imported := importKey(t, from, material)
	signing := map[string]string{"KeySpec": "EC_P256", "KeyUsage": "SIGN/VERIFY"}
	asymmetric := harness.Must[harness.KeyResponse](t, from, "CreateKey", signing).KeyMetadata.KeyId
	for _, id := range []string{rotated, imported, asymmetric} {
		addReplica(t, from, id, replica)
	}
	harness.Must[struct{}](t, from, "CreateKeyVersion", map[string]string{"KeyId": rotated})
	for _, id := range []string{rotated, imported} {
		request := map[string]string{"KeyId": id, "Plaintext": base64.StdEncoding.EncodeToString(plaintext)}
		blob := harness.Must[harness.CryptResponse](t, from, "Encrypt", request).CiphertextBlob
		harness.Must[harness.CryptResponse](t, to, "Decrypt", map[string]string{"CiphertextBlob": blob})
	}
	harness.Must[struct{}](t, from, "DisableKey", map[string]string{"KeyId": rotated, "Scope": "all"})
	harness.MustMeridian[struct{}](t, to, protocol.ActionDescribeKeyReplicas, map[string]string{"KeyId": imported})
	var reported strings.Builder
	for _, n := range r.Layout.Nodes() {
		for _, path := range []string{"/metrics", "/status"} {
			_, text := r.Get(n, path)
			reported.WriteString(text)
		}
	}
	r.Stop(r.Layout.Nodes()...)

	secrets := []secret{
		newSecret("the imported material", material),
		newSecret("a plaintext", plaintext),
		newSecret("the access key's secret", []byte(devregion.AccessKeySecret)),
	}
	for _, region := range r.Layout.Regions {
		secrets = append(secrets, regionKeys(t, region)...)
	}
	// Three secrets were listed above. Each of the two regions adds seven: its root key, its key-encryption key, the
	// secret that it shares with the other region, and four key versions.
	if want := 3 + 2*7; len(secrets) != want {
		t.Errorf("the search has %d secrets, want %d", len(secrets), want)
	}
	wire := traffic.decode(t)
	if id, ok := crypto.ParseKeyID(imported); !ok || !bytes.Contains(wire, id[:]) {
		t.Error("the recorded traffic does not name the imported key")
	}
	places := map[string][]byte{"the traffic": wire, "a metric or a status": []byte(reported.String())}
	for _, s := range secrets {
		for place, text := range places {
			if forms := s.findIn(text); len(forms) > 0 {
				t.Errorf("%s holds %s (%s)", place, s.name, strings.Join(forms, ", "))
			}
		}
	}
	files := searchFiles(t, r.Layout.Dir, secrets, func(path string) bool {
		name := filepath.Base(path)
		return name == "root.key" || name == "root.secret"
	})
	if files < 20 {
		t.Errorf("only %d files were searched; want at least 20", files)
	}
	wantInAuditLog(t, primary, `"action":"LinkRegion"`, `"action":"ReplicateKey"`)
	wantInAuditLog(t, replica, `"action":"LinkRegion"`, `"action":"SyncKeys"`)
}

// recordedTraffic holds the messages between regions.
type recordedTraffic struct {
	mu       sync.Mutex
	messages []harness.Message
}

func (r *recordedTraffic) record(_ context.Context, m harness.Message) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.messages = append(r.messages, m)
	return true
}

// decode returns every message, followed by its body. It checks that the bodies are not in an encoding that would hide
// a secret from the search, and that key material was sent.
func (r *recordedTraffic) decode(t *testing.T) (all []byte) {
	t.Helper()
	r.mu.Lock()
	defer r.mu.Unlock()
	transfers := 0
	for _, m := range r.messages {
		all = append(all, m.Text...)
		// Search the body separately too, because chunked encoding could split a secret in the raw text.
		all = append(all, m.Body...)
		request := new(storepb.SyncRequest)
		switch {
		case m.IsResponse && !json.Valid(m.Body), !m.IsResponse && proto.Unmarshal(m.Body, request) != nil:
			t.Errorf("a message between the regions cannot be parsed: %q", m.Text)
		case len(request.SealedMaterial) > 0:
			transfers++
		}
	}
	if transfers < 4 {
		t.Errorf("%d requests carried key material, want one for each of the 4 versions", transfers)
	}
	return all
}

// importKey creates a symmetric key with the given material.
func importKey(t *testing.T, c *client.Client, material []byte) (id string) {
	t.Helper()
	id = harness.Must[harness.KeyResponse](t, c, "CreateKey", map[string]string{"Origin": "EXTERNAL"}).KeyMetadata.KeyId
	offer := harness.Must[struct {
		PublicKey   []byte
		ImportToken string
	}](t, c, "GetParametersForImport", map[string]string{
		"KeyId": id, "WrappingAlgorithm": "RSAES_OAEP_SHA_256", "WrappingKeySpec": "RSA_2048",
	})
	public, err := x509.ParsePKIXPublicKey(offer.PublicKey)
	if err != nil {
		t.Fatal(err)
	}
	encrypted, err := rsa.EncryptOAEP(sha256.New(), rand.Reader, public.(*rsa.PublicKey), material, nil)
	if err != nil {
		t.Fatal(err)
	}
	harness.Must[struct{}](t, c, "ImportKeyMaterial", map[string]string{
		"KeyId":                 id,
		"ImportToken":           offer.ImportToken,
		"EncryptedKeyMaterial":  base64.StdEncoding.EncodeToString(encrypted),
		"KeyMaterialExpireUnix": "0",
	})
	return id
}

// linkSecrets unwraps the secret that a region shares with each region that it is linked with for replication.
func linkSecrets(t *testing.T, view *store.View, ring *crypto.Keyring, region string) (secrets []secret) {
	t.Helper()
	peers, err := view.TrustedRegions()
	if err != nil {
		t.Fatal(err)
	}
	for _, peer := range peers {
		if peer.Link == nil {
			continue
		}
		name := fmt.Sprintf("%s/%d/%x", peer.Id, peer.Link.TransportVersion, sha256.Sum256(peer.Link.TransportKey))
		value, err := ring.Unwrap(crypto.Binding{Region: region, Purpose: crypto.PurposeLink, Name: name},
			peer.Link.Wrapped)
		if err != nil {
			t.Fatal(err)
		}
		secrets = append(secrets, newSecret("the secret of the link with "+peer.Id, value))
	}
	return secrets
}
