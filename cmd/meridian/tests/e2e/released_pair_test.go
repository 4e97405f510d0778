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
	"meridian/cluster/backup"
	"meridian/cluster/migrate/agefile"
	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/clitest"
	"meridian/cmd/meridian/internal/devregion"
	"meridian/cmd/meridian/tests/harness"
)

// This build runs on the data of two regions that an earlier release has paired. Both regions must give the responses
// that were recorded with that release, decrypt the files that it encrypted, and accept the OIDC tokens and sessions
// that were saved with its data. Its post-quantum keys must work, and new changes in either region must reach the other.
func TestReleasedPair(t *testing.T) {
	forReleasesWith(t, "pair", func(t *testing.T, release string) {
		r := startReleased(t, filepath.Join(release, "pair"))
		r.compareRecordedOutput()
		r.awaitPairedUsers()
		for _, region := range r.Layout.Regions {
			r.decryptFiles(region)
			r.exchangeTokens(region)
			r.useSession(region, readWorkloadSession(t))
			if hasPostQuantumKeys(release) {
				r.usePostQuantumKeys(region)
			}
		}
		r.changePair()
	})
}

// oldestProfileLevel is the feature level of v0.4.0, the first release that stored a partner's profile.
const oldestProfileLevel = 9

// Under an earlier release, each region of a pair stored two facts from its partner (the "profile"): the DNS name that
// both regions share, and the partner's feature level. This build must report both from the stored data. It cannot have
// fetched them again, because the test gives the partner a new port and CA.
func TestReleasedPartnerProfile(t *testing.T) {
	forReleasesWith(t, "pair/people", func(t *testing.T, release string) {
		r := startReleased(t, filepath.Join(release, "pair"))
		for _, n := range r.Layout.Nodes() {
			pair := r.statusPage(n).Status.Pair
			if pair == nil || pair.SharedName != "kms.example.test" || pair.PartnerLevel < oldestProfileLevel {
				t.Errorf("%s reports %+v; want the name kms.example.test and the partner's feature level", n.ID, pair)
			}
		}
	})
}

// The data comes from an earlier release that ran "region handover", in which one region of a pair becomes the owner of
// the other's keys. With this build, both regions must still report that handover, and be able to perform another.
func TestReleasedHandover(t *testing.T) {
	// Not every release supports handovers. Those that do are the ones whose test data includes "logins".
	forReleasesWith(t, "logins", func(t *testing.T, release string) {
		r := startReleased(t, filepath.Join(release, "pair"))
		for _, n := range r.Layout.Nodes() {
			last := r.statusPage(n).Status.Pair.Handover
			if last.Phase != protocol.HandoverDone || last.To != "cn-local-1" {
				t.Errorf("%s reports %+v; want a finished handover to cn-local-1", n.ID, last)
			}
		}
		r.changePair()
		r.succeeds("region", "handover", "--to", "cn-local-2", "--yes", "--reason", "test", "--regions", r.file)
		r.wantOutput("home in cn-local-2", "key", "describe", "alias/aes", "--regions", r.file)
		r.compareRecordedOutput("decrypt")
	})
}

// This build restores an earlier release's backup of a paired region. It also reads that release's revocation list
// (format 2), which records what was revoked after the backup: a key was disabled, a user lost a permission, and a
// person was barred from signing in. All three must stay revoked. The other keys that the two regions share are not in
// the list, and must stay usable.
func TestReleasedPairBackup(t *testing.T) {
	forReleasesWith(t, "pair/backups", func(t *testing.T, release string) {
		r := startReleased(t, filepath.Join(release, "pair"))
		region := r.Layout.Regions[0]
		list := filepath.Join("backups", region.ID+".destroyed")
		checkListHeader(t, list)
		r.Stop(region.Nodes...)
		r.restore(filepath.Join("backups", region.ID+".backup"), filepath.Join(region.Dir, "root.key"), "--destroyed", list)
		r.compareRecordedOutput("decrypt", "verify", "mac")
		r.wantOutput("Disabled", "key", "describe", "alias/revoked", "--regions", r.file)
		r.wantOutput("late@example.com", "issuer", "lock-outs", "company", "--regions", r.file)
		r.wantOutput(`"grants":["operate"]`, "user", "describe", "admins", "--regions", r.file, "--output", "jsonl")
	})
}

// checkListHeader checks the header of a revocation list from an earlier release. The header must have format 2, and
// the field KeyRegions. That field shows that the list does not name the usable keys that both regions share.
//
// This build must also know every field of the header. A restore ignores unknown fields, so a renamed field would
// otherwise go unnoticed.
func checkListHeader(t *testing.T, path string) {
	t.Helper()
	var header struct {
		backup.RevocationList
		Format  string `json:"format"`
		Keys    int    `json:"keys"`
		Earlier int    `json:"earlier"`
	}
	line, _, _ := strings.Cut(readTrimmed(t, path), "\n")
	if err := json.Unmarshal([]byte(line), &header); err != nil {
		t.Fatal(err)
	}
	if header.Format != "meridian-destroyed/2" || header.Pair == nil || header.Pair.KeyRegions == "" {
		t.Errorf("the list has format %s and the pair %+v; want format 2 with KeyRegions", header.Format, header.Pair)
	}
	wantAllFields(t, header, line)
}

// changePair checks that changes still replicate between the two regions. Each region rotates a key and encrypts with
// it, and the other must decrypt the result. A key that the first region enables must work in the second. A key that is
// local to the first region must not appear in the second.
func (r *releasedRegions) changePair() {
	r.T.Helper()
	in := func(region int, args ...string) []string {
		return append(args, "--regions", r.file, "--region", r.Layout.Regions[region].ID)
	}
	// The test has given the regions new ports and CAs, so they must trust each other again.
	r.succeeds(in(0, "region", "trust", r.file, "--both")...)
	for home, key := range []string{"alias/aes", "alias/second"} {
		r.succeeds(in(home, "key", "rotate", key)...)
		ciphertext := r.succeeds(in(home, "encrypt", key, "a new version")...)
		r.wantOutput("a new version", in(1-home, "decrypt", strings.TrimSpace(ciphertext))...)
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
	r.wantOutput(message, append(decrypt, "--in", "files/plain.age")...)
	r.wantOutput(message, append(decrypt, "--in", "files/context.age", "--context", "db=orders")...)
}

// awaitPairedUsers waits until every node has stopped waiting for its partner, which it cannot reach at the stored port.
func (r *releasedRegions) awaitPairedUsers() {
	r.T.Helper()
	for _, n := range r.Layout.Nodes() {
		serves := func() bool {
			status, _ := r.Get(n, "/readyz/pair")
			return status == http.StatusOK
		}
		if !clitest.Eventually(serves) {
			r.T.Fatalf("%s serves no paired user", n.ID)
		}
	}
}

// exchangeTokens presents two OIDC tokens from the release's test data. The region must accept the token of the subject
// that it trusts, and reject the token of the subject that it no longer trusts.
func (r *releasedRegions) exchangeTokens(region *devregion.Region) {
	r.T.Helper()
	for subject, isAdmitted := range map[string]bool{"admitted": true, "revoked": false} {
		workload := &client.Workload{
			RoleARN:   "acs:ram::100000000000001:role/workload",
			TokenFile: filepath.Join("workload", subject+".token"),
		}
		err := r.encryptAs(region, workload, "alias/aes")
		if isAdmitted && err != nil || !isAdmitted && (err == nil || !strings.Contains(err.Error(), "NoPermission")) {
			r.T.Errorf("%s, as the %s subject: %v; want admitted = %t", region.ID, subject, err, isAdmitted)
		}
	}
}

// encryptAs exchanges a token for a session, and encrypts a text with that session.
func (r *releasedRegions) encryptAs(region *devregion.Region, workload *client.Workload, key string) error {
	r.T.Helper()
	c, err := client.New(client.Config{
		Endpoints: []string{region.Nodes[0].Endpoint()},
		CA:        []byte(readTrimmed(r.T, region.CAFile)),
		Workload:  workload,
	})
	if err != nil {
		r.T.Fatal(err)
	}
	defer c.Close()
	_, err = c.Call(r.T.Context(), "Encrypt", map[string]string{"KeyId": key, "Plaintext": "aGk="}, nil)
	return err
}

func readWorkloadSession(t *testing.T) client.Session {
	t.Helper()
	var saved struct {
		Credentials struct {
			AccessKeyID, AccessKeySecret, SecurityToken string
			Expiration                                  time.Time
		}
	}
	if err := json.Unmarshal([]byte(readTrimmed(t, "workload/session.json")), &saved); err != nil {
		t.Fatal(err)
	}
	return client.Session{
		AccessKeyID: saved.Credentials.AccessKeyID,
		Secret:      []byte(saved.Credentials.AccessKeySecret),
		Token:       saved.Credentials.SecurityToken,
		Expires:     saved.Credentials.Expiration,
	}
}

// useSession checks that a region can still read a session token that the release issued, although the session has
// probably expired. A node checks the signature before the expiry. So a request with the right secret must succeed or
// fail as expired, and one with a wrong secret must fail for its signature.
func (r *releasedRegions) useSession(region *devregion.Region, session client.Session) {
	r.T.Helper()
	c := &http.Client{Transport: &http.Transport{TLSClientConfig: harness.TLSConfig(r.T, region), DisableKeepAlives: true}}
	encrypt := func(secret string) string {
		signer := harness.AWSSigner{
			Node:         region.Nodes[0],
			AccessKeyID:  session.AccessKeyID,
			Secret:       secret,
			SessionToken: session.Token,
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
	got := encrypt(string(session.Secret))
	isExpired := time.Now().After(session.Expires) && strings.Contains(got, "ExpiredTokenException")
	if !isExpired && !strings.Contains(got, "CiphertextBlob") {
		r.T.Errorf("%s responds to the session with %s; want a ciphertext, or that it has expired", region.ID, got)
	}
	if got := encrypt("a wrong secret"); !strings.Contains(got, "InvalidSignatureException") {
		r.T.Errorf("%s responds to a wrong secret with %s; want InvalidSignatureException", region.ID, got)
	}
}

// The plugin for the age encryption tool must still parse the recipient and identity strings that an earlier release
// printed.
func TestReleasedAgeRecipientAndIdentity(t *testing.T) {
	forReleasesWith(t, "pair", func(t *testing.T, release string) {
		for _, c := range []struct {
			file, key     string
			isPostQuantum bool
			decode        func(string) (string, []byte, error)
			parse         func([]byte) (agefile.Parameters, error)
		}{
			{"recipient", "alias/aes", hasPostQuantumKeys(release), plugin.ParseRecipient, agefile.ParseRecipient},
			{"identity", "", false, plugin.ParseIdentity, agefile.ParseIdentity},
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
			if got.PostQuantum != c.isPostQuantum {
				t.Errorf("the %s has PostQuantum = %t, want %t", c.file, got.PostQuantum, c.isPostQuantum)
			}
		}
	})
}
