package signin

import (
	"bytes"
	"os"
	"runtime"
	"syscall"
	"testing"
	"time"

	"meridian/store/durable"
	"meridian/store/storetest/must"
	"meridian/store/storetest/tier"
)

func saveLoginTo(d Dir, id string) error {
	return d.SaveLogin(settingsOf(id, region(id, id, id)), id, id, newSession(id, time.Hour))
}

// loginWriters has each operation that reads the logins and writes them back. name is that of an existing login.
var loginWriters = map[string]func(d Dir, name string) error{
	"SaveLogin": func(d Dir, _ string) error { return saveLoginTo(d, "new") },
	"Forget":    Dir.Forget,
	"LogOut": func(d Dir, name string) error {
		_, err := d.LogOut(name)
		return err
	},
}

// dirWithTwoLogins also returns the name of the latest login.
func dirWithTwoLogins(t *testing.T) (Dir, string) {
	t.Helper()
	d := Dir(t.TempDir())
	must.OK(t, saveLoginTo(d, "first"))
	must.OK(t, saveLoginTo(d, "second"))
	latest, err := d.ReadLogin()
	must.OK(t, err)
	return d, latest.Name
}

// isInFlock reports whether a goroutine is asking for a file lock.
func isInFlock() bool {
	stacks := make([]byte, 1<<16)
	return bytes.Contains(stacks[:runtime.Stack(stacks, true)], []byte("syscall.Flock("))
}

// One command waits for the lock while another ends the session of the first login. That session must not come back.
func TestWritersOfLoginsKeepAChangeMadeWhileTheyWait(t *testing.T) {
	tier.Slow(t)
	for operation, write := range loginWriters {
		t.Run(operation, func(t *testing.T) {
			d, name := dirWithTwoLogins(t)
			lock, err := d.lockLogins()
			must.OK(t, err)
			defer lock.Close()
			done := make(chan error, 1)
			go func() { done <- write(d, name) }()
			for !isInFlock() {
				select {
				case err := <-done:
					t.Fatalf("%s returned %v without waiting; it must call lockLogins", operation, err)
				case <-time.After(time.Millisecond):
				}
			}

			all, err := d.ReadLogins()
			must.OK(t, err)
			loggedOut := all[1]
			loggedOut.Stored = nil
			must.OK(t, d.write(loginFile, storedLogins{*all[0], all[1:]}))
			must.OK(t, lock.Close())
			must.OK(t, <-done)

			all, err = d.ReadLogins()
			must.OK(t, err)
			if FindLogin(all, loggedOut.Name).IsActive() {
				t.Errorf("%s has undone a logout; it must take the lock before it reads the logins", operation)
			}
		})
	}
}

func TestWritersOfLoginsHoldTheLockWhileTheyWrite(t *testing.T) {
	tier.Slow(t)
	for operation, write := range loginWriters {
		t.Run(operation, func(t *testing.T) {
			d, name := dirWithTwoLogins(t)
			other, err := os.Open(string(d))
			must.OK(t, err)
			defer other.Close()
			wasLocked := false
			realSync := durable.Sync
			defer func() { durable.Sync = realSync }()
			durable.Sync = func(*os.File) error {
				wasLocked = syscall.Flock(int(other.Fd()), syscall.LOCK_EX|syscall.LOCK_NB) == syscall.EWOULDBLOCK
				return syscall.Flock(int(other.Fd()), syscall.LOCK_UN)
			}
			must.OK(t, write(d, name))
			if !wasLocked {
				t.Errorf("%s did not hold the lock at its last sync; it must unlock after it has written", operation)
			}
		})
	}
}
