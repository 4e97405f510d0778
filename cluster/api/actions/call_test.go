package actions

import (
	"bytes"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"meridian/cluster/access"
	"meridian/cluster/api/internal/wire"
	"meridian/cluster/base/fairshare"
	"meridian/cluster/protocol"
)

// The actions' responses are tested in package api, through a server.

// testCall returns a call of a KMS action by the given caller. The action has no parameters and no handler.
func (s *Service) testCall(action, caller string) *Call {
	declared, _ := protocol.LookupAction(protocol.KMSVersion, action)
	c := s.NewCall(new(wire.Response))
	c.Action = &Action{Name: action, Kind: declared.Kind}
	principal := access.Principal{Kind: access.KindUser, ARN: caller, Owner: fairshare.Owner(caller)}
	c.Identity = &access.Identity{AccessKeyID: caller, Principal: principal}
	return c
}

// A call's scratch buffer holds plaintext. Asking for a larger buffer replaces the first one. After Wipe, both buffers
// must contain only zeros.
func TestScratchIsWiped(t *testing.T) {
	c := new(Service).testCall("Encrypt", "root")
	outgrown := append(c.Scratch(6), "secret"...)
	last := append(c.Scratch(wire.MaxPooledBuffer), "secret"...)
	c.Wipe()
	if strings.Trim(string(outgrown)+string(last), "\x00") != "" {
		t.Errorf("the buffers still hold %q and %q; want both wiped", outgrown, last)
	}
}

// Work that had to wait in a queue runs in another goroutine, where the HTTP server cannot recover a panic. Such a
// panic must become an internal error. The log must have the stack, but not the panic's value, which may be secret.
func TestPanicInQueuedWorkBecomesAnInternalError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		panics := 0
		s := &Service{cfg: Config{Logger: slog.New(slog.NewTextHandler(&log, nil)), Panicked: func() { panics++ }}}
		queue := &workQueue{Queue: fairshare.Queue{Slots: 1, MaxWaiting: 1, MaxWait: time.Hour}}
		c := s.testCall("AsymmetricSign", "root")
		// Another caller takes the only slot for a second, so the work that panics has to queue.
		go queue.Do(t.Context(), "other", func() { time.Sleep(time.Second) })
		synctest.Wait()
		err := c.runQueued(t.Context(), queue, c.Owner(), func() error { panic("canary") })
		if !errors.Is(err, wire.Internal("")) || panics != 1 {
			t.Errorf("got the error %v and %d counted panics; want an internal error and 1", err, panics)
		}
		if strings.Contains(log.String(), "canary") || !strings.Contains(log.String(), "TestPanicInQueuedWorkBecomesAnInternalError") {
			t.Errorf("the log is %s; want a stack that names this test, and not the panic's value", &log)
		}
		if err := c.runQueued(t.Context(), queue, c.Owner(), func() error { return nil }); err != nil {
			t.Errorf("work after the panic returned %v, want no error", err)
		}
	})
}
