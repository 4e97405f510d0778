package remote

import (
	"errors"
	"io"
	"io/fs"
	"net/http/httptest"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"meridian/cluster/api/client"
	"meridian/cluster/migrate"
	"meridian/cluster/protocol"
)

type sessionEnded struct{}

func (sessionEnded) Error() string  { return "your session ended" }
func (sessionEnded) IsDenied() bool { return true }

// An expired session or a missing token file is returned as the call's error, instead of being retried like an outage.
func TestLackOfCredentialsIsNoOutage(t *testing.T) {
	ended := sessionEnded{}
	workload := &client.Workload{RoleARN: protocol.RoleARN("1", "job"), TokenFile: filepath.Join(t.TempDir(), "token")}
	for want, cfg := range map[error]client.Config{
		ended:          {Session: func() (client.Session, error) { return client.Session{}, ended }},
		fs.ErrNotExist: {Workload: workload},
	} {
		node := httptest.NewTLSServer(nil)
		defer node.Close()
		cfg.Endpoints = []string{node.URL}
		r, err := NewRegion("east", cfg)
		if err != nil {
			t.Fatal(err)
		}
		defer r.Close()
		if err := r.Identify(t.Context()); !errors.Is(err, want) {
			t.Errorf("got the error %q, want %q", err, want)
		}
	}
}

// Stop is called 20 s into an outage, and the retries must end stopTimeout later. Stop limits only retries: a later call
// that is merely slow may take longer than stopTimeout, and still succeeds.
func TestStopEndsTheWaitForAnOutageButAllowsCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const signalAt = 20 * time.Second
		s := NewService("east", "n1")
		time.AfterFunc(signalAt, s.Stop)
		started := time.Now()
		err := s.Retry(t.Context(), func(int) (string, error) { return "", io.EOF })
		if took := time.Since(started); !errors.Is(err, migrate.ErrStopped) || took != signalAt+stopTimeout {
			t.Errorf("got %q after %v, want ErrStopped after %v", err, took, signalAt+stopTimeout)
		}
		err = s.Retry(t.Context(), func(int) (string, error) {
			time.Sleep(2 * stopTimeout)
			return "", nil
		})
		if err != nil {
			t.Errorf("a slow call after Stop failed: %v", err)
		}
	})
}

// At each rate limit, ten seconds' worth of rows must take 10 s, and a batch may hold at most one second's worth.
func TestRateLimitSpreadsTheRows(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, rate := range []int{1, 9, 1000} {
			s := NewService("source")
			s.LimitRate(rate)
			batch := s.batchSize(500)
			started := time.Now()
			if err := s.AwaitRate(t.Context(), 10*rate+batch); err != nil { // the first batch does not wait
				t.Fatal(err)
			}
			if took := time.Since(started).Round(time.Millisecond); took != 10*time.Second || batch > rate {
				t.Errorf("at %d rows a second, batches of %d rows took %v; want 10s", rate, batch, took)
			}
		}
	})
}
