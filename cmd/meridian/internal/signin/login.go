package signin

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"sync"
	"time"

	"meridian/cluster/api/client"
	"meridian/cmd/meridian/internal/cli/clierr"
)

// LogInAgain is the advice for a session that has ended.
const LogInAgain = "Log in again with meridian login, or run meridian logout to use other credentials"

const loginFile = "login.json"

// Login is what a person's last login has stored.
type Login struct {
	Settings Settings       `json:"settings"`
	Region   string         `json:"region"`            // the one that commands call by default
	Stored   *storedSession `json:"session,omitempty"` // nil after a logout
}

// IsActive reports whether commands use the login, although its session may have ended. l may be nil.
func (l *Login) IsActive() bool { return l != nil && l.Stored != nil }

// Session returns the session of a login, or an error if that has ended. l may be nil.
func (l *Login) Session() (client.Session, error) {
	switch {
	case !l.IsActive():
		return client.Session{}, clierr.Fail(clierr.ExitDenied, errors.New("you are not logged in: run meridian login"))
	case !time.Now().Before(l.Stored.Expires):
		return client.Session{}, clierr.Fail(clierr.ExitDenied, fmt.Errorf("your session ended at %s. %s",
			l.Stored.Expires.UTC().Format(time.RFC3339), LogInAgain))
	}
	return l.Stored.session(), nil
}

// ReadLogin returns the stored login, or nil if there is none. The directory may be empty.
func (d Dir) ReadLogin() (*Login, error) {
	if d == "" {
		return nil, nil
	}
	l := new(Login)
	err := d.read(loginFile, l)
	isValid := l.Settings.Check() == nil && l.Settings.HasRegion(l.Region) && (l.Stored == nil || l.Stored.isComplete())
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, nil
	case err == nil && isValid:
		return l, nil
	case err == nil:
		err = errDamaged
	}
	return nil, clierr.Fail(clierr.ExitDenied, fmt.Errorf("cannot use the session in %s: %w. Log in again with "+
		"meridian login SETTINGS, or run meridian logout", d.Path(loginFile), err))
}

// SaveLogin replaces the stored login.
func (d Dir) SaveLogin(settings Settings, region string, s client.Session) error {
	return d.write(loginFile, Login{settings, region, newStoredSession(s)})
}

// LogOut deletes the session, and reports whether there was one. It keeps the settings, unless they are unusable.
func (d Dir) LogOut() (bool, error) {
	l, err := d.ReadLogin()
	switch {
	case err != nil:
		return true, os.Remove(d.Path(loginFile))
	case !l.IsActive():
		return false, nil
	}
	l.Stored = nil
	return true, d.write(loginFile, l)
}

// Follow returns a function for client.Config.Session. It reads the file again at most once a second, so that a command
// that keeps running notices a logout or a new login. It never turns to the session of another user or region.
func (d Dir) Follow(first *Login) func() (client.Session, error) {
	var mu sync.Mutex
	current := first
	readAt := time.Now()
	return func() (client.Session, error) {
		mu.Lock()
		defer mu.Unlock()
		if time.Since(readAt) < time.Second {
			return current.Session()
		}
		l, err := d.ReadLogin()
		if err != nil {
			return client.Session{}, err
		}
		if l.IsActive() && (l.Settings.User != first.Settings.User || !l.Settings.HasRegion(first.Region)) {
			return client.Session{}, clierr.Fail(clierr.ExitDenied,
				errors.New("you have logged in with other settings: start the command again"))
		}
		current = l
		readAt = time.Now()
		return current.Session()
	}
}
