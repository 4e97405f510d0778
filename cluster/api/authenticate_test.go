package api_test

import (
	"crypto/hmac"
	"crypto/sha1"
	"encoding/base64"
	"encoding/xml"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"meridian/cluster/access"
	"meridian/cluster/api"
	"meridian/cluster/api/internal/wire"
	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/protocol"
	"meridian/crypto"
	"meridian/crypto/fuzztest"
)

// The host name and the root access key of the servers from newBareServer. Those servers authenticate requests, but
// have no cluster to serve them.
const (
	faceHost   = "kms.face.test"
	faceKey    = "faceAccessKey"
	faceSecret = "faceSecret000000000000001"
)

var bareServerNow = time.Date(2026, 11, 24, 8, 0, 0, 0, time.UTC)

// bareServerParams returns the parameters of a valid request with a V1 signature. Its arguments are names and values,
// in turn, that override those parameters.
func bareServerParams(changes ...string) params {
	p := params{
		"Action":           "ListKeys",
		"Version":          protocol.KMSVersion,
		"AccessKeyId":      faceKey,
		"SignatureMethod":  "HMAC-SHA1",
		"SignatureVersion": "1.0",
		"SignatureNonce":   apitest.NewNonce(),
		"Timestamp":        bareServerNow.Format(wire.TimeLayout),
	}
	return apitest.With(p, changes...)
}

// signForBareServer returns a GET request with a V1 signature.
func signForBareServer(p params, secret string) *http.Request {
	mac := hmac.New(sha1.New, []byte(secret+"&"))
	mac.Write([]byte("GET&%2F&" + apitest.Escape(apitest.Query(p))))
	r := httptest.NewRequest(http.MethodGet, "/?"+apitest.Query(apitest.With(p, "Signature",
		base64.StdEncoding.EncodeToString(mac.Sum(nil)))), nil)
	r.Host = faceHost
	return r
}

// Each case changes a valid request with a V1 signature, and checks the error code and message. A caller with the wrong
// secret must always get SignatureDoesNotMatch, and must not learn that the access key is inactive or requires V3
// signatures.
func TestAuthenticationRules(t *testing.T) {
	s := newBareServer(t, bareServerNow, []string{faceHost},
		access.RootKey{ID: faceKey, Secret: crypto.Secret(faceSecret)},
		access.RootKey{ID: "inactive", Secret: crypto.Secret(faceSecret), Inactive: true},
		access.RootKey{ID: "onlyV3", Secret: crypto.Secret(faceSecret), MinSignature: protocol.SignatureV3})
	// The server has no working region, so a request that passes authentication gets this code.
	const passed = protocol.CodeServiceUnavailableTemporary
	for _, tc := range []struct {
		name    string
		changes []string // names and values of parameters, in turn
		secret  string   // the secret with which the request is signed
		code    string
		says    string // a part of the error message
	}{
		{"valid request", nil, faceSecret, passed, ""},
		{"inactive key", []string{"AccessKeyId", "inactive"}, faceSecret, protocol.CodeForbiddenAccessKey, "inactive"},
		{"inactive key, wrong secret", []string{"AccessKeyId", "inactive"}, "x", protocol.CodeSignatureDoesNotMatch, ""},
		{"key that requires V3", []string{"AccessKeyId", "onlyV3"}, faceSecret, protocol.CodeInvalidSignatureMethod, "V3"},
		{"key that requires V3, wrong secret", []string{"AccessKeyId", "onlyV3"}, "x", protocol.CodeSignatureDoesNotMatch, ""},
		{"unknown key", []string{"AccessKeyId", "nobody"}, faceSecret, protocol.CodeInvalidAccessKeyIdNotFound, "nobody"},
		{"security token", []string{"SecurityToken", "x"}, faceSecret, protocol.CodeInvalidSecurityToken, ""},
		{"empty security token", []string{"SecurityToken", ""}, faceSecret, passed, ""},
		{"nonce of 128 bytes", []string{"SignatureNonce", strings.Repeat("n", 128)}, faceSecret, passed, ""},
		{
			"nonce of 129 bytes", []string{"SignatureNonce", strings.Repeat("n", 129)}, faceSecret,
			protocol.CodeInvalidParameter, "SignatureNonce",
		},
		{"method in other case", []string{"SignatureMethod", "hmac-sha1"}, faceSecret, protocol.CodeInvalidSignatureMethod, "HMAC-SHA256"},
		{"format", []string{"Format", "YAML"}, faceSecret, protocol.CodeInvalidParameterFormat, ""},
		{"format, wrong secret", []string{"Format", "YAML"}, "x", protocol.CodeSignatureDoesNotMatch, ""},
		{"format in other case", []string{"Format", "jSoN"}, faceSecret, passed, ""},
		{"version", []string{"Version", "2010-01-01"}, faceSecret, protocol.CodeInvalidVersion, "2010-01-01"},
		{"action", []string{"Action", "listKeys"}, faceSecret, protocol.CodeInvalidActionNotFound, "listKeys"},
		{
			"action, wrong time", []string{"Action", "listKeys", "Timestamp", "now"}, faceSecret,
			protocol.CodeInvalidTimeStampFormat, "Timestamp",
		},
		{"leap second", []string{"Timestamp", "2026-11-24T07:59:60Z"}, faceSecret, protocol.CodeInvalidTimeStampFormat, "Timestamp"},
		{"empty Action", []string{"Action", ""}, faceSecret, protocol.CodeMissingParameter, "Action"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			w, e := serve(t, s, signForBareServer(bareServerParams(tc.changes...), tc.secret))
			if e.Code != tc.code || !strings.Contains(e.Message, tc.says) {
				t.Errorf("got status %d and %+v, want %s with %q", w.Code, e, tc.code, tc.says)
			}
		})
	}
}

// Even a request that cannot be parsed gets its error in XML if it asks for that. An unknown format gets JSON.
func TestAuthenticationErrorsUseTheRequestedFormat(t *testing.T) {
	s := newBareServer(t, bareServerNow, []string{faceHost}, access.RootKey{ID: faceKey, Secret: crypto.Secret(faceSecret)})
	for _, format := range []string{"xml", "XML"} {
		for wantCode, r := range map[string]*http.Request{
			protocol.CodeSignatureDoesNotMatch:          signForBareServer(bareServerParams("Format", format), "x"),
			protocol.CodeInvalidActionNotFound:          signForBareServer(bareServerParams("Format", format, "Action", "None"), faceSecret),
			protocol.CodeParseRequestParameterException: httptest.NewRequest(http.MethodGet, "/?Format="+format+"&a=%", nil),
		} {
			w, e := serve(t, s, r)
			if e.Code != wantCode {
				t.Errorf("got %s, want the code %s", w.Body, wantCode)
			}
			if got := w.Header().Get("Content-Type"); got != "text/xml;charset=utf-8" {
				t.Errorf("%s: the content type is %q, want XML", wantCode, got)
			}
			if want := xml.Header + "<Error><RequestId>"; !strings.HasPrefix(w.Body.String(), want) {
				t.Errorf("%s: got %s, want it to start with %q", wantCode, w.Body, want)
			}
		}
	}
	w, e := serve(t, s, signForBareServer(bareServerParams("Format", "YAML"), faceSecret))
	if e.Code != protocol.CodeInvalidParameterFormat {
		t.Errorf("for YAML: got %s, want the code %s", w.Body, protocol.CodeInvalidParameterFormat)
	}
	if got := w.Header().Get("Content-Type"); got != "application/json;charset=utf-8" {
		t.Errorf("for YAML: the content type is %q, want JSON", got)
	}
}

// Without configured host names, the server accepts only its own listening address in the Host header.
func TestListeningAddressIsAcceptedAsHost(t *testing.T) {
	s := newBareServer(t, bareServerNow, nil, access.RootKey{ID: faceKey, Secret: crypto.Secret(faceSecret)})
	server := httptest.NewServer(s)
	defer server.Close()
	for host, status := range map[string]int{
		server.Listener.Addr().String(): http.StatusServiceUnavailable, // the host is accepted; no cluster serves the call
		"127.0.0.2:80":                  http.StatusBadRequest,
		"localhost":                     http.StatusBadRequest,
	} {
		signed := signForBareServer(bareServerParams(), faceSecret)
		r, err := http.NewRequest(http.MethodGet, server.URL+signed.URL.String(), nil)
		if err != nil {
			t.Fatal(err)
		}
		r.Host = host
		response, err := server.Client().Do(r)
		if err != nil {
			t.Fatal(err)
		}
		response.Body.Close()
		if response.StatusCode != status {
			t.Errorf("Host %s: %s, want %d", host, response.Status, status)
		}
	}
}

// Each node has its own replay cache for reads, so each of two nodes accepts the same request once. These servers have
// no cluster behind them, so an accepted request gets ServiceUnavailableTemporary.
func TestEachNodeRejectsAReplayedRead(t *testing.T) {
	p := bareServerParams()
	for range 2 {
		s := newBareServer(t, bareServerNow, []string{faceHost}, access.RootKey{ID: faceKey, Secret: crypto.Secret(faceSecret)})
		for _, want := range []string{protocol.CodeServiceUnavailableTemporary, protocol.CodeSignatureNonceUsed} {
			if _, e := serve(t, s, signForBareServer(p, faceSecret)); e.Code != want {
				t.Errorf("got %+v, want %s", e, want)
			}
		}
	}
}

// A request with a wrong signature or timestamp is rejected before its nonce is recorded, so a valid request can still
// use that nonce. The server has no region behind it, so the valid request gets ServiceUnavailableTemporary.
func TestUnauthenticatedRequestDoesNotUseUpItsNonce(t *testing.T) {
	s := newBareServer(t, bareServerNow, []string{faceHost}, access.RootKey{ID: faceKey, Secret: crypto.Secret(faceSecret)})
	p := bareServerParams()
	for _, r := range []*http.Request{
		signForBareServer(p, "wrong"), signForBareServer(apitest.With(p, "Timestamp", "2026-11-24T09:00:00Z"), faceSecret),
	} {
		if _, e := serve(t, s, r); e.Code != protocol.CodeSignatureDoesNotMatch && e.Code != protocol.CodeInvalidTimeStampExpired {
			t.Errorf("got %+v; want SignatureDoesNotMatch or InvalidTimeStampExpired", e)
		}
	}
	if _, e := serve(t, s, signForBareServer(p, faceSecret)); e.Code != protocol.CodeServiceUnavailableTemporary {
		t.Errorf("a valid request with the same nonce got %+v; want it to pass authentication", e)
	}
}

// TestFIPSOnly sends the signature test vectors in a child process that forbids SHA-1. Signatures that need SHA-1 must
// get an error code, and must not cause a panic.
func TestFIPSOnly(t *testing.T) {
	if os.Getenv("MERIDIAN_TEST_FIPS") == "" {
		child := exec.Command(os.Args[0], "-test.run=^TestFIPSOnly$", "-test.v")
		child.Env = append(os.Environ(), "GODEBUG=fips140=only", "MERIDIAN_TEST_FIPS=1")
		if out, err := child.CombinedOutput(); err != nil || !strings.Contains(string(out), "--- PASS") {
			t.Fatalf("the child process did not pass: %v\n%s", err, out)
		}
		return
	}
	for _, v := range readVectors(t) {
		s := newBareServer(t, v.Now, []string{"kms.example.test"}, access.RootKey{ID: v.KeyID, Secret: crypto.Secret(v.KeySecret)})
		if v.After != "" || v.Verdict != "accept" {
			continue
		}
		_, e := serve(t, s, v.request(t))
		sha1 := v.Scheme == "V1" && v.ID != "v1-hmac-sha256"
		if sha1 != (e.Code == protocol.CodeInvalidSignatureMethod) || e.Code == protocol.CodeInternalFailure {
			t.Errorf("%s: got %+v; want InvalidSignatureMethod exactly for SHA-1 signatures, and never "+
				"InternalFailure", v.ID, e)
		}
		if sha1 && strings.Contains(e.Message, "HMAC-SHA1 and") {
			t.Errorf("%s: the error lists SHA-1 as supported: %s", v.ID, e.Message)
		}
	}
	fmt.Println("--- PASS")
}

// FuzzAuthorization sends arbitrary Authorization and X-Acs-Action headers. The response must be an authentication
// error, and never an internal one.
func FuzzAuthorization(f *testing.F) {
	fuzztest.AddSeeds(f)
	f.Add("ACS3-HMAC-SHA256 Credential=faceAccessKey,SignedHeaders=host;x-acs-action,Signature=00", "ListKeys")
	f.Add("ACS3-HMAC-SHA256 Credential=a,SignedHeaders=;;host;;,Signature=zz", "")
	f.Add("ACS3-", "x")
	f.Add("ACS3-HMAC-SHA256 Credential=faceAccessKey,SignedHeaders=host;x-acs-action;x-acs-content-sha256;x-acs-date;x-acs-signature-nonce;x-acs-version,Signature="+strings.Repeat("0", 64), "ListKeys")
	s := newBareServer(f, bareServerNow, []string{faceHost}, access.RootKey{ID: faceKey, Secret: crypto.Secret(faceSecret)})
	f.Fuzz(func(t *testing.T, authorization, action string) {
		r := httptest.NewRequest(http.MethodPost, "/", nil)
		r.Host = faceHost
		r.Header = http.Header{
			"Authorization":         {authorization},
			"X-Acs-Action":          {action},
			"X-Acs-Version":         {protocol.KMSVersion},
			"X-Acs-Date":            {bareServerNow.Format(wire.TimeLayout)},
			"X-Acs-Signature-Nonce": {"n"},
			"X-Acs-Content-Sha256":  {apitest.HexSHA256("")},
		}
		w, e := serve(t, s, r)
		if w.Code >= 500 || !authenticationCodes[e.Code] {
			t.Fatalf("%q: got status %d and %+v; want an authentication error", authorization, w.Code, e)
		}
	})
}

// The error SignatureDoesNotMatch quotes the string that the server has signed (the "string to sign"). If that string
// is longer than 32 KiB, the error omits it entirely.
func TestSignatureErrorQuotesTheWholeStringToSignOrNone(t *testing.T) {
	s := newBareServer(t, bareServerNow, nil, access.RootKey{ID: faceKey, Secret: crypto.Secret(faceSecret)})
	stringToSign := func(p params) string { return "GET&%2F&" + apitest.Escape(apitest.Query(p)) }
	for size, whole := range map[int]bool{32 << 10: true, 32<<10 + 1: false} {
		p := bareServerParams("Filling", "")
		p["Filling"] = strings.Repeat("x", size-len(stringToSign(p)))
		r := signForBareServer(p, "wrong")
		r.Host = strings.Repeat("h", 10_000)
		w, e := serve(t, s, r)
		_, quoted, found := strings.Cut(e.Message, "server string to sign is:")
		if e.Code != protocol.CodeSignatureDoesNotMatch {
			t.Errorf("%d bytes to sign: got the code %s, want SignatureDoesNotMatch", size, e.Code)
		}
		if found != whole || whole && quoted != stringToSign(p) {
			t.Errorf("%d bytes to sign: the message quotes %d bytes; want the whole string: %t", size, len(quoted), whole)
		}
		if limit := len(quoted) + 1000; w.Body.Len() > limit {
			t.Errorf("%d bytes to sign: the response has %d bytes, want at most %d", size, w.Body.Len(), limit)
		}
		// The classic Python SDK splits the message at colons, and compares the second piece with its own string to
		// sign. It fails if the message has no colon.
		if pieces := strings.Split(e.Message, ":"); len(pieces) < 2 || whole && pieces[1] != stringToSign(p) {
			t.Errorf("%d bytes to sign: got %.200q, want a colon, with any string to sign after the first", size, e.Message)
		}
	}
}

// If the Authorization header has an unknown scheme, the error names that scheme, and never the credential. A request
// with a valid V1 signature in its parameters is accepted despite such a header, which a proxy may have added.
func TestUnsupportedSignatureMethodIsNamed(t *testing.T) {
	s := newBareServer(t, bareServerNow, []string{faceHost}, access.RootKey{ID: faceKey, Secret: crypto.Secret(faceSecret)})
	const credential = "s3cr3t-credential"
	for authorization, want := range map[string]string{
		"ACS4-HMAC-SHA256 Credential=" + credential + ",SignedHeaders=host,Signature=00": "method ACS4-HMAC-SHA256 is",
		"acs id:" + credential: "method acs is",
		"Bearer " + credential: "method Bearer is",
		credential:             "method (unnamed) is",
	} {
		r := httptest.NewRequest(http.MethodPost, "/?KeyId=k", nil)
		r.Header.Set("Authorization", authorization)
		r.Header.Set("X-Acs-Action", "DescribeKey")
		r.Header.Set("X-Acs-Version", protocol.KMSVersion)
		_, e := serve(t, s, r)
		isNamed := e.Code == protocol.CodeInvalidSignatureMethod && strings.Contains(e.Message, want)
		if !isNamed || strings.Contains(e.Message, credential) {
			t.Errorf("%s: got %+v, want InvalidSignatureMethod with %q and without the credential", authorization, e, want)
		}
	}

	behindProxy := signForBareServer(bareServerParams(), faceSecret)
	behindProxy.Header.Set("Authorization", "Basic "+credential)
	if _, e := serve(t, s, behindProxy); e.Code != protocol.CodeServiceUnavailableTemporary {
		t.Errorf("V1 with a proxy's Authorization header: got %+v, want it to be authenticated", e)
	}
}

// Two regions have the same access key, and a write that was sent to the first is replayed to the second. The replay
// fails in only two cases: it has a V1 signature and the second region requires V3, or it has a V3 signature, which
// covers the host name, and the regions' host names differ. This checks "Replay" in docs/design/threat-model.md.
func TestWhichWritesCanBeReplayedInAnotherRegion(t *testing.T) {
	for _, test := range []struct {
		v3, sharedName bool // SharedName: both regions have the same host name
		minSignature   protocol.Signature
		want           string // the error code of the replay
	}{
		{v3: false, sharedName: true, minSignature: protocol.SignatureV1, want: ""},
		{v3: false, sharedName: false, minSignature: protocol.SignatureV1, want: ""},
		{v3: false, sharedName: true, minSignature: protocol.SignatureV3, want: protocol.CodeInvalidSignatureMethod},
		{v3: true, sharedName: true, minSignature: protocol.SignatureV3, want: ""},
		{v3: true, sharedName: false, minSignature: protocol.SignatureV1, want: protocol.CodeSignatureDoesNotMatch},
	} {
		here, there := apitest.NewHarness(t, api.Limits{}), apitest.NewHarness(t, api.Limits{})
		style := apitest.RequestStyle{Method: http.MethodPost, V3: test.v3}
		r := here.Request(style, "CreateKey", params{"RegionId": "cn-any"})
		withFirstHost, replay := apitest.CloneRequest(t, r), apitest.CloneRequest(t, r)
		if got := here.Serve(t, here.Server, style, r); got.Code != "" {
			t.Fatalf("the response is %s; want success", got.Raw)
		}
		there.Identity.MinSignature = test.minSignature
		if !test.sharedName {
			replay.Host = "kms.there.test"
			if err := there.Server.SetHost(replay.Host); err != nil {
				t.Fatal(err)
			}
			if got := there.Serve(t, there.Server, style, withFirstHost); got.Code != protocol.CodeInvalidParameter {
				t.Errorf("%+v, with the first Host: %s; want code InvalidParameter", test, got.Raw)
			}
		}
		if got := there.Serve(t, there.Server, style, replay); got.Code != test.want {
			t.Errorf("%+v: the response is %s; want code %v", test, got.Raw, test.want)
		}
	}
}
