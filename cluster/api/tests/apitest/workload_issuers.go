package apitest

import (
	"encoding/pem"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"meridian/cluster/access/oidc/oidctest"
)

// keyServer publishes an OIDC issuer's signing keys and its discovery document over TLS.
type keyServer struct {
	*httptest.Server
	Keys     atomic.Pointer[string] // nil during an outage
	Requests atomic.Int32           // counts the requests for the keys
}

func NewKeyServer(t *testing.T, keys ...*oidctest.Key) *keyServer {
	s := new(keyServer)
	mux := http.NewServeMux()
	mux.HandleFunc("/keys", func(w http.ResponseWriter, _ *http.Request) {
		s.Requests.Add(1)
		if keys := s.Keys.Load(); keys != nil {
			_, _ = fmt.Fprint(w, *keys)
		} else {
			w.WriteHeader(http.StatusBadGateway)
		}
	})
	mux.HandleFunc("/.well-known/openid-configuration", func(w http.ResponseWriter, _ *http.Request) {
		_, _ = fmt.Fprintf(w, `{"issuer":%q,"jwks_uri":%q}`, s.URL, s.URL+"/keys")
	})
	mux.HandleFunc("/other/.well-known/openid-configuration", func(w http.ResponseWriter, _ *http.Request) {
		_, _ = fmt.Fprintf(w, `{"issuer":%q,"jwks_uri":%q}`, s.URL, s.URL+"/keys")
	})
	mux.Handle("/moved", http.RedirectHandler("/keys", http.StatusFound))
	s.Server = httptest.NewUnstartedServer(mux)
	s.Config.ErrorLog = log.New(io.Discard, "", 0)
	s.StartTLS()
	t.Cleanup(s.Close)
	s.Publish(oidctest.KeySet(t, keys...))
	return s
}

func (s *keyServer) Publish(document string) { s.Keys.Store(&document) }

// Source returns the API parameters that make a region fetch an issuer's signing keys from this server.
func (s *keyServer) Source() []string {
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.Certificate().Raw})
	return []string{"KeysUrl", s.URL + "/keys", "CA", string(ca)}
}

const UnusableKey = `{"kty":"RSA","kid":"small","n":"AQAB","e":"AQAB"}`

// NewPolledWorkload returns a workload, and a server that publishes the signing keys of the workload's OIDC issuer. The
// region polls that server for the keys.
func (h *Harness) NewPolledWorkload(t *testing.T) (*WorkloadClient, *keyServer) {
	w := h.NewWorkload(t, PodSubject)
	server := NewKeyServer(t, w.Key)
	h.OK(t, "UpdateIssuer", w.Named(server.Source()...))
	return w, server
}
