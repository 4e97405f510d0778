package link

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"
)

func TestProxyDelaysTheConnectionAndTheRequest(t *testing.T) {
	const rtt = 20 * time.Millisecond
	want := strings.Repeat("0123456789", 100_000)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		http.ServeContent(w, r, "digits", time.Time{}, strings.NewReader(want))
	}))
	defer server.Close()
	address := Proxy(t, "tcp", server.Listener.Addr().String(), rtt)

	start := time.Now()
	response, err := server.Client().Get("http://" + address)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	if took := time.Since(start); took < 2*rtt {
		t.Errorf("the response began after %v, want at least %v", took, 2*rtt)
	}
	got, err := io.ReadAll(response.Body)
	if err != nil {
		t.Fatal(err)
	}
	if string(got) != want {
		t.Errorf("got %d bytes that differ from the server's %d", len(got), len(want))
	}
}
