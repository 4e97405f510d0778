package durabletest

import (
	"errors"
	"fmt"
	"os"
	"sync"
	"testing"

	"meridian/store/durable"
)

var errSync = errors.New("the test has made this sync fail")

// Fault makes one call of durable.Sync fail. Later calls succeed, as they do on Linux, although the data of the failed
// sync may be lost.
type Fault struct {
	t      *testing.T
	number int // of the call that fails, counted from 1

	mu    sync.Mutex
	calls int
	path  string
}

// FailEachSync runs test as a subtest several times: with a Fault for the first sync, then for the second, and so on.
// In the last subtest, the operation ends before the sync that would fail. Each subtest must prepare its own files,
// call Fault.Run once, and check what the operation has left. The test must not be parallel.
func FailEachSync(t *testing.T, test func(t *testing.T, fault *Fault)) {
	t.Helper()
	for number := 1; ; number++ {
		fault := &Fault{number: number}
		t.Run(fmt.Sprintf("sync %d", number), func(t *testing.T) {
			fault.t = t
			test(t, fault)
		})
		// A subtest that -run has left out has no t. The limit ends the loop if -run selects none.
		const mostSyncs = 1000
		if fault.t != nil && fault.Path() == "" || number == mostSyncs {
			return
		}
	}
}

// Run runs an operation with the fault. The operation must return the error of the failed sync, and must succeed if no
// sync has failed.
func (f *Fault) Run(operation func() error) {
	f.t.Helper()
	realSync := durable.Sync
	defer func() { durable.Sync = realSync }()
	durable.Sync = func(file *os.File) error {
		if f.strikes(file) {
			return &os.PathError{Op: "sync", Path: file.Name(), Err: errSync}
		}
		return realSync(file)
	}
	switch err := operation(); {
	case f.Path() != "" && !errors.Is(err, errSync):
		f.t.Errorf("the sync of %s failed, but the operation returned %v; it must return that error", f.Path(), err)
	case f.Path() == "" && err != nil:
		f.t.Errorf("no sync failed, but the operation returned %v", err)
	case f.calls == 0:
		f.t.Error("the operation synced nothing; it must call durable.Sync or durable.SyncDir")
	}
}

func (f *Fault) strikes(file *os.File) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.calls++
	if f.calls == f.number {
		f.path = file.Name()
	}
	return f.calls == f.number
}

// Path returns the path of the file or directory whose sync has failed, or "" if none has failed yet.
func (f *Fault) Path() string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.path
}
