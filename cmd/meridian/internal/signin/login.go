package signin

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"slices"
	"sync"
	"syscall"
	"time"

	"meridian/cluster/api/client"
	"meridian/cmd/meridian/internal/cli/clierr"
)

// LogInAgain is the advice for a session that has ended.
const LogInAgain = "Log in again with meridian login, or run meridian logout to use other credentials. " +
	"With several logins, add --region"

const loginFile = "login.json"

// Login holds the settings and the session of a person's last login to one deployment.
type Login struct {
	Settings Settings       `json:"settings"`
	Region   string         `json:"region"`            // the one that commands call by default
	Stored   *storedSession `json:"session,omitempty"` // nil after a logout
	Name     string         `json:"name"`              // unique in the directory; later logins keep it
	// CADir is the subdirectory for the deployment's CA files. It is empty for the first deployment.
	CADir string `json:"ca_dir,omitempty"`
	// FailedOverFrom is the region that the person chose, if its partner served the login instead.
	FailedOverFrom string `json:"failed_over_from,omitempty"`
}

// ChosenRegion returns the region at which the next login starts. A region that has left the pair no longer counts.
func (l *Login) ChosenRegion() string {
	if l.Settings.HasRegion(l.FailedOverFrom) {
		return l.FailedOverFrom
	}
	return l.Region
}

// storedLogins is the content of loginFile. The latest login is at the top level, where release 0.4.0 has its only one.
type storedLogins struct {
	Login
	Earlier []*Login `json:"earlier,omitempty"`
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

func (l *Login) isDamaged() bool {
	return l == nil || l.Settings.Check() != nil || !l.Settings.HasRegion(l.Region) ||
		l.Stored != nil && !l.Stored.isComplete()
}

// FindLogin returns the login with a name, or nil.
func FindLogin(logins []*Login, name string) *Login {
	for _, l := range logins {
		if l.Name == name {
			return l
		}
	}
	return nil
}

// ReadLogins returns all logins, the latest first, including those that are logged out. The directory may be empty.
func (d Dir) ReadLogins() ([]*Login, error) {
	if d == "" {
		return nil, nil
	}
	var stored storedLogins
	err := d.read(loginFile, &stored)
	all := append([]*Login{&stored.Login}, stored.Earlier...)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, nil
	case err == nil && !slices.ContainsFunc(all, (*Login).isDamaged):
		stored.Name = cmp.Or(stored.Name, stored.Settings.newLoginName(nil)) // release 0.4.0 stores no name
		return all, nil
	case err == nil:
		err = errDamaged
	}
	return nil, clierr.Fail(clierr.ExitDenied, fmt.Errorf("cannot use the session in %s: %w. Log in again with "+
		"meridian login SETTINGS, or run meridian logout", d.Path(loginFile), err))
}

// ReadLogin returns the latest login, which is the default, or nil if there is none.
func (d Dir) ReadLogin() (*Login, error) {
	all, err := d.ReadLogins()
	if len(all) == 0 {
		return nil, err
	}
	return all[0], nil
}

// SaveLogin stores a login as the latest. It replaces the login to the same deployment, or both logins to regions that
// have been paired since. chosen is the region that the person asked for, and region has served the login.
func (d Dir) SaveLogin(settings Settings, chosen, region string, s client.Session) error {
	lock, err := d.lockLogins()
	if err != nil {
		return err
	}
	defer lock.Close()
	all, _ := d.ReadLogins() // a new login replaces an unusable file
	l := Login{Settings: settings, Region: region, Stored: newStoredSession(s), Name: settings.newLoginName(all)}
	if chosen != region {
		l.FailedOverFrom = chosen
	}
	isReplaced := func(old *Login) bool { return old.Settings.IsSameDeployment(&settings) }
	for _, old := range all {
		if isReplaced(old) && !settings.HasRegion(old.Region) { // a former pair: the old login keeps its own region
			old.Settings.Regions = slices.DeleteFunc(old.Settings.Regions, func(r Region) bool {
				return r.ID != old.Region
			})
		}
	}
	if i := slices.IndexFunc(all, isReplaced); i >= 0 {
		l.Name = all[i].Name
		l.CADir = all[i].CADir
	} else if len(all) > 0 {
		l.CADir = url.PathEscape(l.Name)
	}
	return d.write(loginFile, storedLogins{l, slices.DeleteFunc(all, isReplaced)})
}

// LogOut deletes the session of a login, and reports whether there was one. The login keeps its settings and its place
// in the order, so that no other becomes the default.
func (d Dir) LogOut(name string) (bool, error) {
	lock, err := d.lockLogins()
	if err != nil {
		return false, err
	}
	defer lock.Close()
	all, err := d.ReadLogins()
	l := FindLogin(all, name)
	if !l.IsActive() {
		return false, err
	}
	l.Stored = nil
	return true, d.write(loginFile, storedLogins{*all[0], all[1:]})
}

// Forget deletes a login with its settings. If it was the latest, the one before it becomes the default.
func (d Dir) Forget(name string) error {
	lock, err := d.lockLogins()
	if err != nil {
		return err
	}
	defer lock.Close()
	all, err := d.ReadLogins()
	if err != nil {
		return err
	}
	all = slices.DeleteFunc(all, func(l *Login) bool { return l.Name == name })
	if len(all) == 0 {
		return d.DeleteLogins()
	}
	return d.write(loginFile, storedLogins{*all[0], all[1:]})
}

// DeleteLogins deletes all logins with their settings.
func (d Dir) DeleteLogins() error { return os.Remove(d.Path(loginFile)) }

// lockLogins keeps other commands from changing the logins until the result is closed.
func (d Dir) lockLogins() (*os.File, error) {
	if err := d.Create(); err != nil {
		return nil, err
	}
	dir, err := os.Open(string(d))
	if err == nil {
		_ = syscall.Flock(int(dir.Fd()), syscall.LOCK_EX) // a home on a file system without locks must still work
	}
	return dir, err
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
		all, err := d.ReadLogins()
		if err != nil {
			return client.Session{}, err
		}
		l := FindLogin(all, first.Name)
		if l.IsActive() && (l.Settings.User != first.Settings.User || !l.Settings.HasRegion(first.Region)) {
			return client.Session{}, clierr.Fail(clierr.ExitDenied,
				errors.New("you have logged in with other settings: start the command again"))
		}
		current = l
		readAt = time.Now()
		return current.Session()
	}
}
