package signin

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"meridian/cluster/access/oidc/oidctest"
	"meridian/cluster/api/client"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/crypto"
	"meridian/store/storetest/must"
)

const sessionSecret = "the-secret-of-the-session"

func newSession(id string, lifetime time.Duration) client.Session {
	return client.Session{AccessKeyID: id, Secret: crypto.Secret(sessionSecret), Token: "t", Expires: time.Now().Add(lifetime)}
}

func logIn(t *testing.T, d Dir, id string) *Login {
	t.Helper()
	must.OK(t, d.SaveLogin(*newSettings("https://idp.test"), "east", "east", newSession(id, time.Hour)))
	l, err := d.ReadLogin()
	must.OK(t, err)
	return l
}

func wantDenial(t *testing.T, err error, words string) {
	t.Helper()
	if clierr.ExitCode(err) != clierr.ExitDenied || !strings.Contains(err.Error(), words) {
		t.Errorf("got %v, want a denial with %q", err, words)
	} else if strings.Contains(err.Error(), sessionSecret) {
		t.Errorf("the error contains the session's secret: %v", err)
	}
}

// Only the owner can access the stored login. Logging out removes the session's secret but keeps the settings, and a
// second logout reports that there was no session.
func TestLoginIsPrivateAndLogoutKeepsOnlyTheSettings(t *testing.T) {
	d := Dir(filepath.Join(t.TempDir(), "new"))
	logIn(t, d, "first")
	for path, want := range map[string]os.FileMode{string(d): 0o700, d.Path(loginFile): 0o600} {
		if info, err := os.Stat(path); err != nil || info.Mode().Perm() != want {
			t.Errorf("%s: got %v, %v; want the mode %v", path, info, err, want)
		}
	}
	for _, want := range []bool{true, false} {
		if got, err := d.LogOut("east@east.test"); got != want || err != nil {
			t.Errorf("LogOut returned %t, %v; want %t", got, err, want)
		}
	}
	text, err := os.ReadFile(d.Path(loginFile))
	must.OK(t, err)
	if strings.Contains(string(text), sessionSecret) || !strings.Contains(string(text), "idp.test") {
		t.Errorf("after the logout, the file is %s; want the settings without the secret", text)
	}
}

// A login file that is empty, truncated or inconsistent is rejected with the advice to log in again, and can still be
// deleted. A file that other users can read is rejected too, until a new login replaces it.
func TestCorruptLoginFileSaysToLogInAgain(t *testing.T) {
	d := Dir(t.TempDir())
	logIn(t, d, "first")
	whole, err := os.ReadFile(d.Path(loginFile))
	must.OK(t, err)
	for _, text := range []string{
		"", "null", "{}", string(whole[:len(whole)-2]), strings.Replace(string(whole), "security_token", "x", 1),
		strings.Replace(string(whole), `"region":"east"`, `"region":"west"`, 1),
		strings.Replace(string(whole), "{", `{"earlier":[null],`, 1),
	} {
		must.OK(t, os.WriteFile(d.Path(loginFile), []byte(text), 0o600))
		_, err := d.ReadLogin()
		wantDenial(t, err, "it is damaged. Log in again")
		must.OK(t, d.DeleteLogins())
		if l, err := d.ReadLogin(); l != nil || err != nil {
			t.Errorf("after the logout: got %v, %v; want no login", l, err)
		}
	}
	logIn(t, d, "second")
	must.OK(t, os.Chmod(d.Path(loginFile), 0o640))
	_, err = d.ReadLogin()
	wantDenial(t, err, "other users can access it")
	logIn(t, d, "third")
}

func TestLoginOfAnotherUserIsIgnored(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root can change a file's owner")
	}
	d := Dir(t.TempDir())
	logIn(t, d, "first")
	must.OK(t, os.Chown(d.Path(loginFile), 1, 1))
	if l, err := d.ReadLogin(); l != nil || err != nil {
		t.Errorf("got %v, %v; want no login", l, err)
	}
}

// A long-running command picks up a new login to the same deployment, and stops after a logout or a change of user.
func TestRunningCommandFollowsTheLogin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := Dir(t.TempDir())
		session := d.Follow(logIn(t, d, "first"))
		later := func(by time.Duration) (string, error) {
			time.Sleep(by)
			s, err := session()
			return s.AccessKeyID, err
		}
		// The first session is used until it expires after an hour.
		if id, err := later(time.Hour - time.Second); id != "first" {
			t.Errorf("before the expiry: got the session %q, %v; want first", id, err)
		}
		_, err := later(time.Second)
		wantDenial(t, err, "Log in again")
		// The command picks up a new login, and ignores a later one to another deployment with the same region id.
		logIn(t, d, "second")
		must.OK(t, d.SaveLogin(settingsOf("2", region("east", "twin", "")), "east", "east", newSession("twin", time.Hour)))
		if id, err := later(time.Second); id != "second" {
			t.Errorf("after a new login: got the session %q, %v; want second", id, err)
		}
		// After a logout, the running command has no session.
		_, err = d.LogOut("east@east.test")
		must.OK(t, err)
		_, err = later(time.Second)
		wantDenial(t, err, "not logged in")
		// The command must not pick up a new login that is for another user.
		other := newSettings("https://idp.test")
		other.User = "auditors"
		must.OK(t, d.SaveLogin(*other, "east", "east", newSession("third", time.Hour)))
		_, err = later(time.Second)
		wantDenial(t, err, "other settings")
	})
}

func newCache(d Dir, role, endpoint string, warn func(error)) *WorkloadCache {
	return NewWorkloadCache(d, client.Workload{RoleARN: role}, []string{endpoint}, warn)
}

func TestCachedSessionBelongsToOneWorkload(t *testing.T) {
	d := Dir(t.TempDir())
	key := oidctest.NewKey(t, "k")
	token := func(subject string, age time.Duration, claims string) []byte {
		return []byte(key.Sign(t, oidctest.Claims(subject, time.Now().Add(-age)), claims) + "\n")
	}
	fail := func(err error) { t.Error(err) }
	east := newCache(d, "app", "https://east", fail)
	west := newCache(d, "app", "https://west", fail)
	want := func(c *WorkloadCache, token []byte, id string) {
		t.Helper()
		if s, _ := c.Load(token); s.AccessKeyID != id {
			t.Errorf("got the session %q, want %q", s.AccessKeyID, id)
		}
	}
	job := token("job", 0, `{"jti": "1"}`)
	want(east, job, "")
	east.Save(job, newSession("first", time.Hour))

	// The cached session is also returned for a renewed token of the same workload.
	want(east, token("job", time.Hour, `{"jti": "2"}`), "first")

	// The cached session is not returned for another subject, other claims, an invalid token or another role.
	want(east, token("other", 0, ""), "")
	want(east, token("job", 0, `{"ref": "fork"}`), "")
	want(east, []byte("not a token"), "")
	want(newCache(d, "other", "https://east", fail), job, "")

	// The cache for a second endpoint (west) falls back on the session of the first (east), until it has one of its
	// own.
	want(west, job, "first")
	west.Save(job, newSession("second", time.Hour))
	want(west, job, "second")
	want(east, job, "first")

	// An expired session is not returned, and leaves no file.
	old := token("old", 0, "")
	east.Save(old, newSession("expired", -2*time.Hour))
	want(east, old, "")
	if names := east.list(workloadPrefix); len(names) != 2 {
		t.Errorf("the directory has the files %v, want 2", names)
	}
}

// Loading a truncated cache file causes one warning. Saving to a directory that is really a file causes another.
// Neither may show the session's secret.
func TestCacheWarnsOfACorruptFileAndAnUnusableDirectory(t *testing.T) {
	d := Dir(t.TempDir())
	var warnings []error
	warn := func(err error) { warnings = append(warnings, err) }
	token := []byte(oidctest.NewKey(t, "k").Sign(t, oidctest.Claims("job", time.Now())))
	c := newCache(d, "app", "https://east", warn)
	c.Save(token, newSession("first", time.Hour))
	file := d.Path(c.list(workloadPrefix)[0])
	must.OK(t, os.WriteFile(file, []byte(`{"access_key_secret": "`+sessionSecret), 0o600))
	if _, ok := c.Load(token); ok {
		t.Error("Load returned a session from a corrupt file")
	}
	newCache(Dir(file), "app", "https://east", warn).Save(token, newSession("second", time.Hour))
	if text := fmt.Sprint(warnings); len(warnings) != 2 || strings.Contains(text, sessionSecret) {
		t.Errorf("got the warnings %s, want two, without the secret", text)
	}
}

// Four goroutines keep saving and reading the same cached session and the same login. Their sessions differ in length,
// so that a mix of two writes would be invalid. Every read must succeed.
func TestConcurrentCommandsNeverSeeAPartialFile(t *testing.T) {
	d := Dir(filepath.Join(t.TempDir(), "new"))
	token := []byte(oidctest.NewKey(t, "k").Sign(t, oidctest.Claims("job", time.Now())))
	var commands sync.WaitGroup
	for i := range 4 {
		commands.Go(func() {
			c := newCache(d, "app", "https://east", func(err error) { t.Error(err) })
			s := newSession(strings.Repeat("k", 1+1000*i), time.Hour)
			for range 10 {
				c.Save(token, s)
				errSave := d.SaveLogin(*newSettings("https://idp.test"), "east", "east", s)
				_, isCached := c.Load(token)
				if l, err := d.ReadLogin(); !isCached || !l.IsActive() {
					t.Errorf("cached: %t; the login failed with %v and %v", isCached, errSave, err)
				}
			}
		})
	}
	commands.Wait()
}

func TestNextLoginStartsAtTheChosenRegion(t *testing.T) {
	east := region("east", "east", "")
	west := region("west", "west", "")
	for _, c := range []struct {
		name           string
		settings       Settings
		chosen, served string
		want           string
	}{
		{"no failover", settingsOf("1", east, west), "west", "west", "west"},
		{"failover", settingsOf("1", east, west), "east", "west", "east"},
		{"chosen region has left the pair", settingsOf("1", west), "east", "west", "west"},
	} {
		t.Run(c.name, func(t *testing.T) {
			d := Dir(filepath.Join(t.TempDir(), "logins"))
			must.OK(t, d.SaveLogin(c.settings, c.chosen, c.served, newSession("first", time.Hour)))
			l, err := d.ReadLogin()
			must.OK(t, err)
			if got := l.ChosenRegion(); got != c.want {
				t.Errorf("the next login starts at %s, want %s", got, c.want)
			}
		})
	}
}
