package api

import (
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"meridian/crypto"
	"meridian/store/storepb"
	"meridian/store/storetest/tier"
)

// Requests to a linked region share a connection, until the region's entry changes.
func TestLinkKeepsOneConnectionForEachEntry(t *testing.T) {
	tier.Slow(t)
	var opened atomic.Int32
	web := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body) // If one of these fails, Send reports an error.
		_, _ = io.WriteString(w, "{}")
	}))
	web.Config.ConnState = func(_ net.Conn, state http.ConnState) {
		if state == http.StateNew {
			opened.Add(1)
		}
	}
	web.Start()
	defer web.Close()
	transport := newLinkTransport("here", time.Now)
	defer transport.close()
	send := func(linkVersion uint32) {
		t.Helper()
		link := &storepb.Link{TransportVersion: linkVersion}
		peer := &storepb.TrustedRegion{Id: "there", Endpoints: []string{web.URL}, Link: link}
		if _, err := transport.Send(t.Context(), peer, crypto.Secret("the secret of the link"), []byte("request")); err != nil {
			t.Fatal(err)
		}
	}

	send(1)
	send(1)
	if got := opened.Load(); got != 1 {
		t.Fatalf("two requests have opened %d connections, want 1", got)
	}
	send(2)
	if got := opened.Load(); got != 2 {
		t.Errorf("after a new link, %d connections have been opened, want 2", got)
	}
}
