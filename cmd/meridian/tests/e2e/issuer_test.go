package e2e

import (
	"cmp"
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/testscript"

	"meridian/cluster/access/oidc/oidctest"
	"meridian/store/durable"
)

// scriptCommand is a custom command for testscript.
type scriptCommand = func(ts *testscript.TestScript, neg bool, args []string)

// signingKeys holds the keys that sign OIDC tokens in test scripts, by key id. A key is created on its first use.
var signingKeys sync.Map

func signingKey(t *testing.T, id string) *oidctest.Key {
	key, _ := signingKeys.LoadOrStore(id, oidctest.NewKey(t, id))
	return key.(*oidctest.Key)
}

// writeKeySet returns the script command "jwks FILE KEY...", which writes the public keys with these ids to a file.
func writeKeySet(t *testing.T) scriptCommand {
	return func(ts *testscript.TestScript, _ bool, args []string) {
		var keys []*oidctest.Key
		for _, id := range args[1:] {
			keys = append(keys, signingKey(t, id))
		}
		ts.Check(durable.WriteSecret(ts.MkAbs(args[0]), []byte(oidctest.KeySet(t, keys...))))
	}
}

// writeToken returns the script command "token FILE KEY SUBJECT [AGE]", which writes a signed OIDC token to FILE. The
// token was issued AGE ago, and is valid for ten minutes from then. If set, $ISSUER is its issuer, and $CLAIMS holds
// further claims.
func writeToken(t *testing.T) scriptCommand {
	return func(ts *testscript.TestScript, _ bool, args []string) {
		issued := time.Now()
		if len(args) > 3 {
			age, err := time.ParseDuration(args[3])
			ts.Check(err)
			issued = issued.Add(-age)
		}
		claims := oidctest.Claims(args[2], issued)
		claims.Issuer = cmp.Or(ts.Getenv("ISSUER"), claims.Issuer)
		token := signingKey(t, args[1]).Sign(t, claims, ts.Getenv("CLAIMS"))
		ts.Check(durable.WriteSecret(ts.MkAbs(args[0]), []byte(token+"\n")))
	}
}

// startProvider returns the script command "provider KEY CLAIMS-FILE", which starts an OpenID provider and sets $ISSUER
// to its URL. The provider rereads CLAIMS-FILE for each login. It writes all tokens that it has issued to the file
// "issued".
func startProvider(t *testing.T) scriptCommand {
	return func(ts *testscript.TestScript, _ bool, args []string) {
		claimsFile := ts.MkAbs(args[1])
		issuedFile := ts.MkAbs("issued")
		p := oidctest.NewProvider(t, signingKey(t, args[0]), func() string {
			claims, err := os.ReadFile(claimsFile)
			if err != nil {
				t.Error(err)
			}
			return string(claims)
		})
		serve := p.Config.Handler
		p.Config.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			serve.ServeHTTP(w, r)
			if err := os.WriteFile(issuedFile, []byte(strings.Join(p.Issued(), "\n")), 0o600); err != nil {
				t.Error(err)
			}
		})
		ts.Setenv("ISSUER", p.URL)
	}
}

// startIssuer is the script command "issuer JWKS-FILE CA-FILE". Until the script ends, it serves an OpenID
// configuration and the keys in JWKS-FILE. It writes the server's CA to CA-FILE, and sets $ISSUER to the server's URL.
func startIssuer(ts *testscript.TestScript, _ bool, args []string) {
	keys := ts.MkAbs(args[0])
	mux := http.NewServeMux()
	mux.HandleFunc("/.well-known/openid-configuration", func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintf(w, `{"issuer": "https://%s", "jwks_uri": "https://%[1]s/keys"}`, r.Host)
	})
	mux.HandleFunc("/keys", func(w http.ResponseWriter, r *http.Request) { http.ServeFile(w, r, keys) })
	server := httptest.NewTLSServer(mux)
	ts.Defer(server.Close)
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	ts.Check(os.WriteFile(ts.MkAbs(args[1]), ca, 0o600))
	ts.Setenv("ISSUER", server.URL)
}
