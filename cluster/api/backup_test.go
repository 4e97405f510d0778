package api_test

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/iotest"

	"meridian/cluster/api"
	"meridian/cluster/api/actions"
	"meridian/cluster/api/client"
	"meridian/cluster/api/internal/wire"
	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/backup"
	"meridian/cluster/protocol"
	"meridian/store/storetest/tier"
)

// stalledWriter is the ResponseWriter for a client that does not read. Its Write method signals on the channel arrived,
// blocks until the channel gone is closed, and then fails.
type stalledWriter struct {
	*httptest.ResponseRecorder
	arrived, gone chan struct{}
}

func (w stalledWriter) Write([]byte) (int, error) {
	w.arrived <- struct{}{}
	<-w.gone
	return 0, io.ErrClosedPipe
}

// While two downloads are stalled, a third is throttled. It succeeds once they have ended.
func TestConcurrentBackupsAreLimited(t *testing.T) {
	t.Parallel()
	_, _, servers := apitest.RealRegion(t, 1)
	arrived, gone := make(chan struct{}), make(chan struct{})
	stalled := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		servers[0].ServeHTTP(stalledWriter{httptest.NewRecorder(), arrived, gone}, r)
	}))
	defer stalled.Close()
	web := httptest.NewServer(servers[0])
	defer web.Close()
	save := func(url string) (string, error) {
		c, err := client.New(client.Config{Endpoints: []string{url}, AccessKeyID: apitest.AccessKey,
			Secret: []byte(apitest.Secret)})
		if err != nil {
			return "", err
		}
		defer c.Close()
		resp, err := c.Download(t.Context(), "SaveBackup", map[string]string{"AllowStale": "true"})
		if err != nil {
			return "", err
		}
		defer resp.Stream.Close()
		text, err := io.ReadAll(resp.Stream)
		return string(text), err
	}
	var callers sync.WaitGroup
	for range actions.MaxConcurrentBackups {
		callers.Go(func() {
			if _, err := save(stalled.URL); err == nil {
				t.Error("an interrupted backup returned no error")
			}
		})
		<-arrived
	}
	_, err := save(web.URL)
	if apiErr, ok := errors.AsType[*client.Error](err); !ok || apiErr.Status != http.StatusTooManyRequests {
		t.Errorf("a backup beyond the limit returned %v; want status 429", err)
	}
	close(gone)
	callers.Wait()
	if text, err := save(web.URL); err != nil || !strings.HasPrefix(text, "MERIBAK1") {
		t.Errorf(`after the stalled backups: got %.20q, %v; want a backup that starts with "MERIBAK1"`, text, err)
	}
}

// A backup fails after its first bytes were sent. The server must append the reason to the body, and then break the
// connection, so that the client cannot mistake the download for a complete one.
func TestAbortedBackupTellsTheCallerWhyAndStillFails(t *testing.T) {
	t.Parallel()
	_, _, servers := apitest.RealRegion(t, 1)
	aborted := &backup.AbortError{Reason: "the disk is full"}
	web := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		stream := io.MultiReader(strings.NewReader("MERIBAK1"), iotest.ErrReader(aborted))
		servers[0].StreamBackup(w, "request", io.NopCloser(stream))
	}))
	defer web.Close()
	resp, err := web.Client().Get(web.URL)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if want := "MERIBAK1" + string(aborted.Notice()); string(body) != want || err == nil {
		t.Errorf("got %q and error %v; want %q and a broken connection", body, err, want)
	}
}

// A backup must not be cached by a proxy, and its headers say which request, region and node it comes from.
func TestBackupHasTheStandardHeaders(t *testing.T) {
	s, _, _ := newFaultyServer(t, func() error { return nil })
	w := httptest.NewRecorder()
	s.StreamBackup(w, "request", io.NopCloser(strings.NewReader("MERIBAK1")))
	for name, want := range map[string]string{
		"Content-Type":      actions.BackupContentType,
		"Cache-Control":     "no-store",
		"X-Acs-Request-Id":  "request",
		"X-Meridian-Region": "cn-test-1",
		"X-Meridian-Node":   "n1",
	} {
		if got := w.Header().Get(name); got != want {
			t.Errorf("%s is %q, want %q", name, got, want)
		}
	}
}

// A backup has been opened, but its audit record cannot be written. The caller must get an error and no part of the
// backup. The node must close the backup, which frees its slot.
func TestNoBackupIsSentWithoutItsAuditRecord(t *testing.T) {
	tier.Slow(t)
	h, _, servers := apitest.RealRegion(t, 1)
	cfg := *servers[0].Parts().Config
	cfg.Audit = apitest.NewHarness(t, api.Limits{}).Server.Parts().Config.Audit
	if err := cfg.Audit.Abort(); err != nil {
		t.Fatal(err)
	}
	s, err := api.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()

	request := h.Request(apitest.RequestStyle{Method: http.MethodPost}, "SaveBackup", params{"AllowStale": "true"})
	w, failure := serve(t, s, request)
	if failure.Code != protocol.CodeServiceUnavailableTemporary {
		t.Errorf("got status %d with %.100q, want ServiceUnavailableTemporary", w.Code, w.Body)
	}
	if got := s.NewCall(new(wire.Response)).BackupSlots().Used(); got != 0 {
		t.Errorf("%d slots for backups are in use, want none", got)
	}
}
