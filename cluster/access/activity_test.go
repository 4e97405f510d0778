package access

import (
	"cmp"
	"context"
	"encoding/json"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"meridian/cluster"
	"meridian/store"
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

func TestTheLastRefusalsAreKept(t *testing.T) {
	m := NewActivity(start)
	kept := func(i int) bool { return query(t, m, ActivityQuery{RequestID: strconv.Itoa(i)}).Refusal != nil }
	for i := range 10_000 {
		m.RecordRejection(&RejectedRequest{RequestID: strconv.Itoa(i)})
	}
	if !kept(0) || !kept(9_999) || kept(10_000) {
		t.Error("not all of 10,000 are kept")
	}
	if m.RecordRejection(&RejectedRequest{RequestID: "10000"}); kept(0) || !kept(1) || !kept(10_000) {
		t.Error("one more does not take the place of the oldest")
	}
	if _, err := m.HandleQuery(t.Context(), []byte("?")); err == nil {
		t.Error("what is no question is answered")
	}
}

// noUsers is a State without users. It can also simulate a node without a lease.
type noUsers struct {
	State
	store   *store.Store
	noLease atomic.Bool
}

func (s *noUsers) ReadWith(_ context.Context, _ cluster.ReadOptions, f func(*store.View) error) error {
	if s.noLease.Load() {
		return cluster.ErrUnavailable
	}
	_, err := store.FromView(s.store, func(v *store.View) (any, error) { return nil, f(v) })
	return err
}

func TestLastUsesAreSavedEachMinute(t *testing.T) {
	dir := t.TempDir()
	empty, err := store.Open(store.Config{Path: filepath.Join(dir, "state.db")})
	path := filepath.Join(dir, "last-used")
	if err = cmp.Or(err, os.WriteFile(path, []byte("torn"), 0o600)); err != nil {
		t.Fatal(err)
	}
	defer empty.Close()
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		m, state := NewActivity(start), &noUsers{store: empty}
		defer m.Persist(path, state, slog.New(slog.NewTextHandler(&log, nil)))()
		if !strings.Contains(log.String(), "may be lost") {
			t.Errorf(`the log says of a torn file: %q; want it to contain "may be lost"`, log.String())
		}
		deleted, _ := NewAccessKey()
		m.RecordUse("root", start)
		m.RecordUse(deleted, start)
		for _, noLease := range []bool{true, false} { // only the region knows that an access key is gone
			state.noLease.Store(noLease)
			time.Sleep(time.Minute)
			synctest.Wait()
			saved := NewActivity(time.Now())
			if err := saved.load(path); err != nil || !saved.since.Equal(start) || !saved.LastUsed("root").Equal(start) || saved.LastUsed(deleted).IsZero() == noLease {
				t.Errorf("without a lease %v: saved are %+v, %v", noLease, saved.snapshot(), err)
			}
		}
	})
}

// A file is taken whole or not at all, and the memory answers in any case.
func FuzzLastUses(f *testing.F) {
	const since = `{"since":"2026-01-01T00:00:00Z","used":`
	for _, seed := range []string{
		since + `{"a":1790000000}}`, since + `null}`, since + `{"a":1790000000,"b":"x"}}`, since + `{"a":-1}}`, since + `{"a":999999999999}}`, since + `{"a":17`,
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
		if a := query(t, m, ActivityQuery{AccessKeyID: "a"}); a.Since.IsZero() || err != nil && (!a.Since.Equal(start) || len(m.snapshot().Used) > 0) {
			t.Errorf("loading %q returned %v and left %+v; "+
				"want a start time, and after an error no uses and the original start time", text, err, a)
		}
	})
}
