package cli

import (
	"crypto/tls"
	"crypto/x509"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/spf13/cobra"

	"meridian/cluster/api/client"
)

// --context and --to-context accept a JSON object instead of NAME=VALUE. Any other text with "=" is read as one
// NAME=VALUE pair, with a warning if it looks like JSON. Other flags never read JSON.
func TestContextFlagsReadValidJSONAsJSON(t *testing.T) {
	for _, tc := range []struct {
		flag, text  string
		want        []string
		wantMessage string // in the error or the warning
	}{
		{"context", `{"a":"1","b":"x\ny"}`, []string{"a=1", "b=x\ny"}, ""},
		{"to-context", "\ufeff {\r\n \"a\": \"\"\r\n}\r", []string{"a="}, ""},
		{"context", `{"a":"YQ\u003d\u003d"}`, []string{"a=YQ=="}, ""},
		{"context", `{"a":"YQ=="}`, []string{"a=YQ=="}, ""},
		{"to-context", "\ufeff {\r\n \"a\": \"=\",\n\"b\": \"c=d\"}\r", []string{"a==", "b=c=d"}, ""},
		{"context", `a={"b":"="}`, []string{`a={"b":"="}`}, ""},
		{"context", `{"a":"YQ==","b":1}`, nil, "or a JSON object of strings"},
		{"context", `{"a":"=","a":"2"}`, nil, "or a JSON object of strings"},
		{"context", `{"a=b":"1"}`, nil, `has a name with "="`},
		{"map-context", `{"a":"="}`, []string{"a=="}, ""},
		{"context", `{'a':'YQ=='}`, []string{`{'a':'YQ=='}`}, "read as one NAME=VALUE pair"},
		{"context", `{"a":"YQ==",}`, []string{`{"a":"YQ==",}`}, "read as one NAME=VALUE pair"},
		{"context", `{a}=1`, []string{`{a}=1`}, ""},
		{"context", `{a:1}`, nil, "or a JSON object of strings"},
		{"context", `{"a":"1","a":"2"}`, nil, "or a JSON object of strings"},
		{"context", `{"a\u003db":"1"}`, nil, `has a name with "="`},
		{"to-context", `{}`, nil, "is an empty JSON object"},
		{"map-context", `{"a":"1"}`, []string{"a=1"}, ""},
		{"tag", `{"a":"1"}`, []string{`{"a":"1"}`}, ""},
	} {
		var got []string
		var stderr strings.Builder
		c := new(cobra.Command)
		c.SetErr(&stderr)
		c.Flags().StringArrayVar(&got, tc.flag, nil, "`NAME=VALUE`")
		checkValues(c, c.Flags().Lookup(tc.flag))
		if err := c.Flags().Set(tc.flag, tc.text); err != nil {
			stderr.WriteString(err.Error())
		}
		if diff := cmp.Diff(tc.want, got); diff != "" {
			t.Errorf("--%s %q: pairs (-want +got):\n%s", tc.flag, tc.text, diff)
		}
		if message := stderr.String(); !strings.Contains(message, tc.wantMessage) || tc.wantMessage == "" && message != "" {
			t.Errorf("--%s %q: got the message %q, want %q", tc.flag, tc.text, message, tc.wantMessage)
		}
	}
}

// After a TLS error, the CLI may tell the user that they have called the cluster port instead of the API port. It must
// say so only if the server asks for a client certificate. The server's own certificate proves nothing, because under
// "meridian dev" both ports present the same kind.
func TestOnlyTheListenerThatWantsAClientCertificateIsCalledTheClusterListener(t *testing.T) {
	node := &url.URL{Scheme: "spiffe", Host: "meridian", Path: "/region/n1"}
	rejected := &tls.CertificateVerificationError{
		UnverifiedCertificates: []*x509.Certificate{{URIs: []*url.URL{node}, DNSNames: []string{"localhost"}}},
		Err:                    x509.UnknownAuthorityError{},
	}
	for clientAuth, want := range map[tls.ClientAuthType]string{
		tls.NoClientCert:         "signed by an untrusted CA",
		tls.RequireAnyClientCert: "is the cluster listener",
	} {
		server := httptest.NewUnstartedServer(nil)
		server.TLS = &tls.Config{ClientAuth: clientAuth}
		server.StartTLS()
		got, _ := wrongPortText(&client.TransportError{Endpoint: server.URL, Err: rejected})
		server.Close()
		if !strings.Contains(got, want) {
			t.Errorf("%v: got %q, want %q", clientAuth, got, want)
		}
	}
}
