package access

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"meridian/cluster/node"
	"meridian/store"
	"meridian/store/storetest/memdir"
)

var start = time.Date(2026, 11, 24, 8, 0, 0, 0, time.UTC)

func query(t *testing.T, m *Activity, q ActivityQuery) (a ActivityResponse) {
	t.Helper()
	text, err := json.Marshal(q)
	if err == nil {
		text, err = m.HandleQuery(t.Context(), text)
	}
	if err == nil {
		err = json.Unmarshal(text, &a)
	}
	if err != nil {
		t.Fatal(err)
	}
	return a
}

// A node remembers its last 10,000 rejected requests, and finds them by request id. One more evicts the oldest.
func TestLastTenThousandRejectionsAreKept(t *testing.T) {
	m := NewActivity(start)
	wantKept := func(want bool, requests ...int) {
		t.Helper()
		for _, i := range requests {
			if got := query(t, m, ActivityQuery{RequestID: strconv.Itoa(i)}).Refusal != nil; got != want {
				t.Errorf("request %d is kept: %t, want %t", i, got, want)
			}
		}
	}
	for i := range 10_000 {
		m.RecordRejection(&RejectedRequest{RequestID: strconv.Itoa(i)})
	}
	wantKept(true, 0, 9_999)
	wantKept(false, 10_000)

	m.RecordRejection(&RejectedRequest{RequestID: "10000"})
	wantKept(false, 0)
	wantKept(true, 1, 10_000)
}

func TestMalformedActivityQueryIsRejected(t *testing.T) {
	if _, err := NewActivity(start).HandleQuery(t.Context(), []byte("?")); err == nil {
		t.Error("a query that is not JSON got a response, want an error")
	}
}

// noUsers is a State without users. It can also simulate a node that has lost its read lease, so that reads fail.
type noUsers struct {
	State
	store   *store.Store
	noLease atomic.Bool
}

func (s *noUsers) ReadWith(_ context.Context, _ node.ReadOptions, f func(*store.View) error) error {
	if s.noLease.Load() {
		return node.ErrUnavailable
	}
	_, err := store.FromView(s.store, func(v *store.View) (any, error) { return nil, f(v) })
	return err
}

// A node keeps a file with the time at which each access key was last used. If that file is corrupt at start-up, the
// node must log a warning. It must then write an intact file every minute.
func TestLastUsesAreSavedEachMinute(t *testing.T) {
	dir := t.TempDir()
	empty, err := store.Open(store.Config{Path: filepath.Join(dir, "state.db")})
	if err != nil {
		t.Fatal(err)
	}
	defer empty.Close()
	path := filepath.Join(dir, "last-used")
	if err := os.WriteFile(path, []byte("torn"), 0o600); err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		m := NewActivity(start)
		state := &noUsers{store: empty}
		stop := m.Persist(path, state, slog.New(slog.NewTextHandler(&log, nil)))
		defer stop()
		if !strings.Contains(log.String(), "may be lost") {
			t.Errorf("with a corrupt file, the log is %q; want a warning that uses may be lost", log.String())
		}
		deleted, _ := NewAccessKey() // No user has this access key, so it looks deleted.
		m.RecordUse("root", start)
		m.RecordUse(deleted, start)
		// The node drops the entry of a deleted access key. But it must keep the entry while it has no read lease,
		// because its list of access keys may then be stale.
		for _, noLease := range []bool{true, false} {
			state.noLease.Store(noLease)
			time.Sleep(time.Minute)
			synctest.Wait()
			saved := NewActivity(time.Now())
			if err := saved.load(path); err != nil {
				t.Fatal(err)
			}
			if !saved.since.Equal(start) || !saved.LastUsed("root").Equal(start) {
				t.Errorf("the file has %+v, want %v as the start and as root's last use", saved.snapshot(), start)
			}
			if isKept := !saved.LastUsed(deleted).IsZero(); isKept != noLease {
				t.Errorf("without a lease: %t; the deleted access key is saved: %t, want %t", noLease, isKept, noLease)
			}
		}
	})
}

// FuzzLastUses feeds arbitrary content to the file that records when each access key was last used. The file must be
// loaded completely or not at all, and queries must work in both cases.
func FuzzLastUses(f *testing.F) {
	const since = `{"since":"2026-01-01T00:00:00Z","used":`
	for _, seed := range []string{
		since + `{"a":1790000000}}`,
		since + `null}`,
		since + `{"a":1790000000,"b":"x"}}`,
		since + `{"a":-1}}`,
		since + `{"a":999999999999}}`,
		since + `{"a":17`,
		`{"used":{"a":1790000000}}`, `null`, `[]`, ``,
	} {
		f.Add([]byte(seed))
	}
	path := filepath.Join(f.TempDir(), "last-used")
	f.Fuzz(func(t *testing.T, text []byte) {
		if err := os.WriteFile(path, text, 0o600); err != nil {
			t.Fatal(err)
		}
		m := NewActivity(start)
		err := m.load(path)
		a := query(t, m, ActivityQuery{AccessKeyID: "a"})
		if a.Since.IsZero() {
			t.Errorf("after loading %q (error %v), the response has no start time", text, err)
		}
		if err != nil && (!a.Since.Equal(start) || len(m.snapshot().Used) > 0) {
			t.Errorf("loading %q failed with %v, but left %+v; want no uses and the original start time", text, err, a)
		}
	})
}

// An unauthenticated caller can cause rejected exchanges, so a flood of them must not evict the rejected request of an
// access key.
func TestRejectedExchangesEvictNoOtherRejection(t *testing.T) {
	m := NewActivity(start)
	m.RecordRejection(&RejectedRequest{RequestID: "signed", AccessKeyID: "key"})
	for range MaxRejections {
		m.RecordRejection(&RejectedRequest{RequestID: "exchange"})
	}
	for _, id := range []string{"signed", "exchange"} {
		if query(t, m, ActivityQuery{RequestID: id}).Refusal == nil {
			t.Errorf("the request %q is not kept, want it kept", id)
		}
	}
}

// savedUse returns the last use of the access key "root" according to a file.
func savedUse(t *testing.T, path string) time.Time {
	t.Helper()
	saved := NewActivity(start)
	if err := saved.load(path); err != nil {
		t.Fatal(err)
	}
	return saved.LastUsed("root")
}

// The process may exit as soon as stop returns, so the uses of the last minute must be in the file by then.
func TestLastUsesAreSavedBeforeStopReturns(t *testing.T) {
	path := filepath.Join(memdir.New(t), "last-used")
	synctest.Test(t, func(t *testing.T) {
		m := NewActivity(start)
		stop := m.Persist(path, nil, slog.New(slog.DiscardHandler))
		m.RecordUse("root", start)
		stop()
		if got := savedUse(t, path); !got.Equal(start) {
			t.Errorf("the file has the last use %v, want %v", got, start)
		}
	})
}

// The first attempt to save fails, because the directory is missing. The node must log that, and try again a minute
// later although no use has been added. Once the uses are saved, it does not write them again.
func TestFailedSaveOfLastUsesIsRetried(t *testing.T) {
	dir := filepath.Join(memdir.New(t), "data")
	path := filepath.Join(dir, "last-used")
	synctest.Test(t, func(t *testing.T) {
		waitMinute := func() {
			time.Sleep(saveInterval)
			synctest.Wait()
		}
		state := new(noUsers)
		state.noLease.Store(true)
		var log strings.Builder
		m := NewActivity(start)
		stop := m.Persist(path, state, slog.New(slog.NewTextHandler(&log, nil)))
		defer stop()
		m.RecordUse("root", start)
		waitMinute()
		if !strings.Contains(log.String(), "may be lost") {
			t.Errorf("after the failure, the log is %q; want a warning that uses may be lost", log.String())
		}

		if err := os.Mkdir(dir, 0o700); err != nil {
			t.Fatal(err)
		}
		waitMinute()
		if got := savedUse(t, path); !got.Equal(start) {
			t.Errorf("the file has the last use %v, want %v", got, start)
		}

		if err := os.Remove(path); err != nil {
			t.Fatal(err)
		}
		waitMinute()
		if _, err := os.Stat(path); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("without a new use, Stat returned %v; want no new file", err)
		}
	})
}
