package e2e

import (
	"encoding/json"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"filippo.io/age/plugin"

	"meridian/cluster/api/client"
	"meridian/cmd/meridian/internal/agefile"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/devregion"
	"meridian/cmd/meridian/tests/harness"
)

// A release's pair keeps its keys, files and workloads in both regions, and still exchanges changes.
func TestReleasedPair(t *testing.T) {
	forReleasesWith(t, "pair", func(t *testing.T, release string) {
		r := startReleased(t, filepath.Join(release, "pair"))
		r.compareAnswers()
		for _, region := range r.Layout.Regions {
			r.decryptFiles(region)
			r.exchangeTokens(region)
			r.useSession(region)
		}
		r.changePair()
	})
}

// changePair changes a key of each region, and expects the changes in the other.
func (r *releasedRegions) changePair() {
	r.T.Helper()
	in := func(region int, args ...string) []string {
		return append(args, "--regions", r.file, "--region", r.Layout.Regions[region].ID)
	}
	r.succeeds(in(0, "region", "trust", r.file, "--both")...) // The regions have new ports and CAs.
	for home, key := range []string{"alias/aes", "alias/second"} {
		r.succeeds(in(home, "key", "rotate", key)...)
		ciphertext := r.succeeds(in(home, "encrypt", key, "a new version")...)
		r.says("a new version", in(1-home, "decrypt", strings.TrimSpace(ciphertext))...)
	}
	r.succeeds(in(0, "key", "enable", "alias/disabled")...)
	r.succeeds(in(1, "encrypt", "alias/disabled", "text")...)
	if code, _, stderr := r.run(in(1, "key", "describe", "alias/local")...); code != clierr.ExitNotFound {
		r.T.Errorf("describing a local key in the partner: exit code %d, want %d: %s", code, clierr.ExitNotFound, stderr)
	}
}

func (r *releasedRegions) decryptFiles(region *devregion.Region) {
	r.T.Helper()
	message := readTrimmed(r.T, "message")
	decrypt := []string{"file", "decrypt", "--regions", r.file, "--region", region.ID}
	r.says(message, append(decrypt, "--in", "files/plain.age")...)
	r.says(message, append(decrypt, "--in", "files/context.age", "--context", "db=orders")...)
}

// exchangeTokens expects the release's issuer and trust to admit one subject, and to reject the revoked one.
func (r *releasedRegions) exchangeTokens(region *devregion.Region) {
	r.T.Helper()
	for subject, isAdmitted := range map[string]bool{"admitted": true, "revoked": false} {
		c, err := client.New(client.Config{
			Endpoints: []string{region.Nodes[0].Endpoint()},
			CA:        []byte(readTrimmed(r.T, region.CAFile)),
			Workload: &client.Workload{
				RoleARN:   "acs:ram::100000000000001:role/workload",
				TokenFile: filepath.Join("workload", subject+".token"),
			},
		})
		if err != nil {
			r.T.Fatal(err)
		}
		_, err = c.Call(r.T.Context(), "Encrypt", map[string]string{"KeyId": "alias/aes", "Plaintext": "aGk="}, nil)
		c.Close()
		if isAdmitted && err != nil || !isAdmitted && (err == nil || !strings.Contains(err.Error(), "NoPermission")) {
			r.T.Errorf("%s, as the %s subject: %v; want admitted = %t", region.ID, subject, err, isAdmitted)
		}
	}
}

// useSession signs requests with the release's session, which lasted an hour. A node checks the signature before the
// expiry, so it tells the right secret from a wrong one only if it reads the token and derives the secret as the release did.
func (r *releasedRegions) useSession(region *devregion.Region) {
	r.T.Helper()
	var saved struct {
		Credentials struct {
			AccessKeyID, AccessKeySecret, SecurityToken string
			Expiration                                  time.Time
		}
	}
	if err := json.Unmarshal([]byte(readTrimmed(r.T, "workload/session.json")), &saved); err != nil {
		r.T.Fatal(err)
	}
	session := saved.Credentials
	c := &http.Client{Transport: &http.Transport{TLSClientConfig: harness.TLSConfig(r.T, region), DisableKeepAlives: true}}
	encrypt := func(secret string) string {
		signer := harness.AWSSigner{
			Node:         region.Nodes[0],
			AccessKeyID:  session.AccessKeyID,
			Secret:       secret,
			SessionToken: session.SecurityToken,
		}
		resp, err := c.Do(signer.Request(r.T, time.Now(), "Encrypt", `{"KeyId":"alias/aes","Plaintext":"aGk="}`))
		if err != nil {
			r.T.Fatal(err)
		}
		defer resp.Body.Close()
		body, err := io.ReadAll(resp.Body)
		if err != nil {
			r.T.Fatal(err)
		}
		return string(body)
	}
	got := encrypt(session.AccessKeySecret)
	isExpired := time.Now().After(session.Expiration) && strings.Contains(got, "ExpiredTokenException")
	if !isExpired && !strings.Contains(got, "CiphertextBlob") {
		r.T.Errorf("%s responds to the session with %s; want a ciphertext, or that it has expired", region.ID, got)
	}
	if got := encrypt("a wrong secret"); !strings.Contains(got, "InvalidSignatureException") {
		r.T.Errorf("%s responds to a wrong secret with %s; want InvalidSignatureException", region.ID, got)
	}
}

// The plugin for age reads the recipient and the identity that a release has printed.
func TestReleasedAgeRecipientAndIdentity(t *testing.T) {
	forReleasesWith(t, "pair", func(t *testing.T, release string) {
		for _, c := range []struct {
			file, key string
			decode    func(string) (string, []byte, error)
			parse     func([]byte) (agefile.Parameters, error)
		}{
			{"recipient", "alias/aes", plugin.ParseRecipient, agefile.ParseRecipient},
			{"identity", "", plugin.ParseIdentity, agefile.ParseIdentity},
		} {
			text, err := os.ReadFile(filepath.Join(release, "pair", "files", c.file))
			if err != nil {
				t.Fatal(err)
			}
			words := strings.Fields(string(text))
			name, data, err := c.decode(words[len(words)-1])
			if err != nil || name != agefile.Name {
				t.Fatalf("the %s is of the plugin %q, want %q: %v", c.file, name, agefile.Name, err)
			}
			got, err := c.parse(data)
			if err != nil || got.Key != c.key || string(got.Context) != `{"db":"orders"}` {
				t.Errorf("the %s has the key %q and the context %s, want %q and db=orders: %v",
					c.file, got.Key, got.Context, c.key, err)
			}
		}
	})
}
