package oidc

import (
	"encoding/pem"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"

	"meridian/cluster/access/oidc/oidctest"
	"meridian/store/storepb"
)

// publish serves a document over HTTPS on the loopback interface, and returns a key set with its URL and CA.
func publish(t *testing.T, document string) *storepb.KeySet {
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, document) // if this fails, the client reports an error
	}))
	t.Cleanup(server.Close)
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	return &storepb.KeySet{Url: server.URL, Ca: string(ca)}
}

func TestURLOfKeysNeedsHTTPSAndAHostButNoUserName(t *testing.T) {
	if err := CheckURL("https://issuer.test/keys"); err != nil {
		t.Errorf("a valid URL: %v", err)
	}
	const want = "keys are fetched only from an https URL without a user name"
	for name, location := range map[string]string{
		"an invalid escape": "https://issuer.test/%zz",
		"plain HTTP":        "http://issuer.test/keys",
		"no host":           "https:///keys",
		"a user name":       "https://ada@issuer.test/keys",
	} {
		if err := CheckURL(location); fmt.Sprint(err) != want {
			t.Errorf("%s: got the error %v, want %q", name, err, want)
		}
	}
}

func TestDiscoveryNeedsAnOpenIDConfigurationWithTheURLOfTheKeys(t *testing.T) {
	keysURL := publish(t, keySet(rsaKey(minRSABits, ""))).Url
	fetch := func(configuration string) (location string, _ error) {
		set := publish(t, configuration)
		set.Discovery = true
		_, err := Fetch(t.Context(), &storepb.Issuer{Url: oidctest.URL, KeySet: set})
		return set.Url, err
	}
	for name, configuration := range map[string]string{
		"no jwks_uri":               fmt.Sprintf(`{"issuer":%q}`, oidctest.URL),
		"a field of the wrong type": fmt.Sprintf(`{"issuer":[%q],"jwks_uri":%q}`, oidctest.URL, keysURL),
		"not JSON":                  "<html>",
	} {
		location, err := fetch(configuration)
		if want := location + " is not an OpenID configuration with a jwks_uri"; fmt.Sprint(err) != want {
			t.Errorf("%s: got the error %v, want %q", name, err, want)
		}
	}
	if _, err := fetch(fmt.Sprintf(`{"issuer":%q,"jwks_uri":%q}`, oidctest.URL, keysURL)); err != nil {
		t.Errorf("a valid configuration: %v", err)
	}
}
