package e2e

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"meridian/cluster/api/client"
	"meridian/cmd/meridian/internal/devregion"
	"meridian/cmd/meridian/internal/signin"
)

// An earlier release has set up OIDC sign-in for people in a pair of regions. This build must still read the login
// session that the release stored. Both regions must admit or deny each person as before, according to the ID token's
// claims and the list of blocked people. An administrator must not regain a permission that was revoked under the
// earlier release.
func TestReleasedSignIn(t *testing.T) {
	forReleasesWith(t, "pair/people", func(t *testing.T, release string) {
		r := startReleased(t, filepath.Join(release, "pair"))
		login, err := signin.Dir("sessions").ReadLogin()
		if !login.IsActive() {
			t.Fatalf("the release's login has no session: %v", err)
		}
		// Build the session from the stored fields, because login.Session rejects an expired one.
		session := client.Session{
			AccessKeyID: login.Stored.AccessKeyID,
			Secret:      []byte(login.Stored.Secret),
			Token:       login.Stored.Token,
			Expires:     login.Stored.Expires,
		}
		wantAllFields(t, login, readTrimmed(t, "sessions/login.json"))
		wantAllFields(t, readLoginSettings(t), readTrimmed(t, "people/settings.json"))

		r.awaitPairedUsers()
		for _, region := range r.Layout.Regions {
			r.useSession(region, session)
			r.checkPeople(region)
			r.wantOutput("of user onboarded", "issuer", "lock-out", "company", "ada", "--dry-run",
				"--regions", r.file, "--region", region.ID)
		}
		r.checkGrants()
	})
}

// An earlier release wrote a login.json with logins to two deployments. This build must read both, and lose no field.
func TestReleasedLoginsToSeveralDeployments(t *testing.T) {
	forReleasesWith(t, "logins", func(t *testing.T, release string) {
		text := readTrimmed(t, filepath.Join(release, "logins", "login.json"))
		dir := signin.Dir(t.TempDir())
		if err := os.WriteFile(dir.Path("login.json"), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		logins, err := dir.ReadLogins()
		if err != nil || len(logins) != 2 {
			t.Fatalf("read %d logins, want 2: %v", len(logins), err)
		}
		stored := struct {
			*signin.Login
			Earlier []*signin.Login `json:"earlier"`
		}{logins[0], logins[1:]}
		wantAllFields(t, stored, text)
	})
}

// An earlier release has cached a workload's session in a file. This build's cache must find it for the same token.
func TestReleasedSessionCache(t *testing.T) {
	forReleasesWith(t, "pair/sessions", func(t *testing.T, release string) {
		dir := t.TempDir()
		if err := os.CopyFS(dir, os.DirFS(filepath.Join(release, "pair", "sessions"))); err != nil {
			t.Fatal(err)
		}
		files, err := filepath.Glob(filepath.Join(dir, "workload-*"))
		if err != nil || len(files) != 1 {
			t.Fatalf("cached sessions %q, want one: %v", files, err)
		}
		postponeExpiry(t, files[0])
		workload := client.Workload{RoleARN: "acs:ram::100000000000001:role/workload", SessionName: "fixture"}
		cache := signin.NewWorkloadCache(signin.Dir(dir), workload, nil, func(err error) { t.Error(err) })
		token := readTrimmed(t, filepath.Join(release, "pair", "workload", "admitted.token"))
		if _, found := cache.Load([]byte(token)); !found {
			t.Errorf("the cache does not return the session in %s", filepath.Base(files[0]))
		}
	})
}

// postponeExpiry moves a stored session's expiry to the year 2196, because the session cache ignores expired sessions.
func postponeExpiry(t *testing.T, path string) {
	t.Helper()
	text := regexp.MustCompile(`"expires":"\d{4}`).ReplaceAllString(readTrimmed(t, path), `"expires":"2196`)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

// wantAllFields checks that a decoded value has kept every field of the JSON text that a release wrote.
func wantAllFields(t *testing.T, decoded any, text string) {
	t.Helper()
	encoded, err := json.Marshal(decoded)
	var got, want any
	if err := errors.Join(err, json.Unmarshal(encoded, &got), json.Unmarshal([]byte(text), &want)); err != nil {
		t.Fatal(err)
	}
	if !hasAllFields(got, want) {
		t.Errorf("%T holds\n%s\nwant\n%s", decoded, encoded, text)
	}
}

func readLoginSettings(t testing.TB) *signin.Settings {
	t.Helper()
	settings, err := signin.ParseSettings([]byte(readTrimmed(t, "people/settings.json")))
	if err != nil {
		t.Fatal(err)
	}
	return &settings
}

// checkPeople signs each person in with an ID token and the login settings that the earlier release saved. It then
// checks whether that person may encrypt with a key.
func (r *releasedRegions) checkPeople(region *devregion.Region) {
	r.T.Helper()
	for _, tc := range []struct{ person, key, wantError string }{
		{"ada", "alias/aes", ""},
		{"ada", "alias/reserved", "NoPermission"}, // the key policy denies her, with NotPrincipal
		{"guest", "alias/aes", "NoPermission"},    // the ID token lacks a required claim
		{"locked", "alias/aes", "NoPermission"},   // an administrator has blocked this person's sign-in
		{"late", "alias/aes", "NoPermission"},     // blocked too, but after the backup was taken
		{"unlocked", "alias/aes", "NoPermission"}, // no longer blocked, but the ID token dates from before the unblocking
	} {
		token := readTrimmed(r.T, filepath.Join("people", tc.person+".token"))
		err := r.encryptAs(region, readLoginSettings(r.T).Workload(token), tc.key)
		if (err == nil) != (tc.wantError == "") || err != nil && !strings.Contains(err.Error(), tc.wantError) {
			r.T.Errorf("%s uses %s in %s: %v; want the error %q", tc.person, tc.key, region.ID, err, tc.wantError)
		}
	}
}

// checkGrants signs a person in, and checks the session's administrative permissions (grants). It must have "operate",
// but not "administer", which was revoked while the earlier release ran. The person's credentials stay in the
// environment for the rest of the test.
func (r *releasedRegions) checkGrants() {
	r.T.Helper()
	region := r.Layout.Regions[0]
	r.T.Setenv("MERIDIAN_ENDPOINT", region.Nodes[0].Endpoint())
	r.T.Setenv("MERIDIAN_CA_FILE", region.CAFile)
	r.T.Setenv("ALIBABA_CLOUD_ROLE_ARN", "acs:ram::100000000000001:role/admins")
	r.T.Setenv("ALIBABA_CLOUD_OIDC_TOKEN_FILE", "people/ada.token")
	r.wantOutput("ada@example.com", "whoami")
	r.succeeds("key", "rotate", "alias/local", "--force")
	code, _, stderr := r.run("ak", "create", "onboarded")
	if code == 0 || !strings.Contains(stderr, "the grant administer") {
		r.T.Errorf("ak create: exit code %d: %s; want a failure that names the grant administer", code, stderr)
	}
}
