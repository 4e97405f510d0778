package authority

import (
	"crypto/x509"
	"fmt"
	"net/url"
	"testing"
)

func TestURIOfANodeHasNoUserQueryOrFragment(t *testing.T) {
	nodeName := func(uri string) (region, id string, err error) {
		parsed, err := url.Parse(uri)
		if err != nil {
			t.Fatal(err)
		}
		return NodeName(&x509.Certificate{URIs: []*url.URL{parsed}})
	}
	if region, id, err := nodeName("spiffe://meridian/r1/n1"); region != "r1" || id != "n1" || err != nil {
		t.Errorf("a plain URI: got %q, %q, %v; want r1, n1 and no error", region, id, err)
	}
	for _, uri := range []string{
		"spiffe://user@meridian/r1/n1",
		"spiffe://meridian/r1/n1?query",
		"spiffe://meridian/r1/n1#fragment",
	} {
		want := fmt.Sprintf("certificate URI %q is not spiffe://meridian/<region>/<node id>", uri)
		if _, _, err := nodeName(uri); fmt.Sprint(err) != want {
			t.Errorf("got the error %v, want %q", err, want)
		}
	}
}
