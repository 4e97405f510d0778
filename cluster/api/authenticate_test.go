package api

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
	"meridian/cluster/api/auth"
	"meridian/cluster/api/protocol"
	"meridian/cluster/api/wire"
	"meridian/crypto"
	"meridian/crypto/fuzztest"
)

const (
	faceHost   = "kms.face.test"
	faceKey    = "faceAccessKey"
	faceSecret = "faceSecret000000000000001"
)

var bareServerNow = time.Date(2026, 11, 24, 8, 0, 0, 0, time.UTC)

// bareServerParams are the parameters of a whole V1 request.
func bareServerParams(changes ...string) params {
	p := params{
		"Action": "ListKeys", "Version": protocol.KMSVersion, "AccessKeyId": faceKey, "SignatureMethod": "HMAC-SHA1", "SignatureVersion": "1.0",
		"SignatureNonce": newNonce(), "Timestamp": bareServerNow.Format(wire.TimeLayout),
	}
	return with(p, changes...)
}

// signForBareServer signs a GET with V1.
func signForBareServer(p params, secret string) *http.Request {
	mac := hmac.New(sha1.New, []byte(secret+"&"))
	mac.Write([]byte("GET&%2F&" + escape(query(p))))
	r := httptest.NewRequest(http.MethodGet, "/?"+query(with(p, "Signature", base64.StdEncoding.EncodeToString(mac.Sum(nil)))), nil)
	r.Host = faceHost
	return r
}

func TestAuthenticationRules(t *testing.T) {
	s := newBareServer(t, bareServerNow, []string{faceHost},
		access.RootKey{ID: faceKey, Secret: crypto.Secret(faceSecret)},
		access.RootKey{ID: "inactive", Secret: crypto.Secret(faceSecret), Inactive: true},
		access.RootKey{ID: "onlyV3", Secret: crypto.Secret(faceSecret), MinSignature: protocol.SignatureV3})
	const passed = protocol.CodeServiceUnavailableTemporary // what an authenticated request gets from a region that cannot answer
	for _, tc := range []struct {
		name    string
		changes []string
		secret  string
		code    string
		says    string
	}{
		{"as it should be", nil, faceSecret, passed, ""},
		{"inactive key", []string{"AccessKeyId", "inactive"}, faceSecret, protocol.CodeForbiddenAccessKey, "inactive"},
		{"inactive key, wrong secret", []string{"AccessKeyId", "inactive"}, "x", protocol.CodeSignatureDoesNotMatch, ""},
		{"key that wants V3", []string{"AccessKeyId", "onlyV3"}, faceSecret, protocol.CodeInvalidSignatureMethod, "V3"},
		{"key that wants V3, wrong secret", []string{"AccessKeyId", "onlyV3"}, "x", protocol.CodeSignatureDoesNotMatch, ""},
		{"unknown key", []string{"AccessKeyId", "nobody"}, faceSecret, protocol.CodeInvalidAccessKeyIdNotFound, "nobody"},
		{"security token", []string{"SecurityToken", "x"}, faceSecret, protocol.CodeInvalidSecurityToken, ""},
		{"empty security token", []string{"SecurityToken", ""}, faceSecret, passed, ""},
		{"nonce of 128 bytes", []string{"SignatureNonce", strings.Repeat("n", 128)}, faceSecret, passed, ""},
		{"nonce of 129 bytes", []string{"SignatureNonce", strings.Repeat("n", 129)}, faceSecret, protocol.CodeInvalidParameter, "SignatureNonce"},
		{"method in other case", []string{"SignatureMethod", "hmac-sha1"}, faceSecret, protocol.CodeInvalidSignatureMethod, "HMAC-SHA256"},
		{"format", []string{"Format", "YAML"}, faceSecret, protocol.CodeInvalidParameterFormat, ""},
		{"format, wrong secret", []string{"Format", "YAML"}, "x", protocol.CodeSignatureDoesNotMatch, ""},
		{"format in other case", []string{"Format", "jSoN"}, faceSecret, passed, ""},
		{"version", []string{"Version", "2010-01-01"}, faceSecret, protocol.CodeInvalidVersion, "2010-01-01"},
		{"action", []string{"Action", "listKeys"}, faceSecret, protocol.CodeInvalidActionNotFound, "listKeys"},
		{"action, wrong time", []string{"Action", "listKeys", "Timestamp", "now"}, faceSecret, protocol.CodeInvalidTimeStampFormat, "Timestamp"},
		{"leap second", []string{"Timestamp", "2026-11-24T07:59:60Z"}, faceSecret, protocol.CodeInvalidTimeStampFormat, "Timestamp"},
		{"empty Action", []string{"Action", ""}, faceSecret, protocol.CodeMissingParameter, "Action"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			w, e := serve(t, s, signForBareServer(bareServerParams(tc.changes...), tc.secret))
			if e.Code != tc.code || !strings.Contains(e.Message, tc.says) {
				t.Errorf("%d %+v, want %s with %q", w.Code, e, tc.code, tc.says)
			}
		})
	}
}

// TestFormatOfRefusals asks for XML: every refusal comes in it, whenever the parameter could be read.
func TestFormatOfRefusals(t *testing.T) {
	s := newBareServer(t, bareServerNow, []string{faceHost}, access.RootKey{ID: faceKey, Secret: crypto.Secret(faceSecret)})
	for _, format := range []string{"xml", "XML"} {
		for name, r := range map[string]*http.Request{
			protocol.CodeSignatureDoesNotMatch:          signForBareServer(bareServerParams("Format", format), "x"),
			protocol.CodeInvalidActionNotFound:          signForBareServer(bareServerParams("Format", format, "Action", "None"), faceSecret),
			protocol.CodeParseRequestParameterException: httptest.NewRequest(http.MethodGet, "/?Format="+format+"&a=%", nil),
		} {
			w, e := serve(t, s, r)
			if e.Code != name || w.Header().Get("Content-Type") != "text/xml;charset=utf-8" || !strings.HasPrefix(w.Body.String(), xml.Header+"<Error><RequestId>") {
				t.Errorf("%s: serve() returned %s; "+
					`want name = %s, w.Header().Get("Content-Type") = "text/xml;charset=utf-8" and w.Body to start `+
					"with %q", name, w.Body, e.Code, xml.Header+"<Error><RequestId>")
			}
		}
	}
	w, e := serve(t, s, signForBareServer(bareServerParams("Format", "YAML"), faceSecret))
	if e.Code != protocol.CodeInvalidParameterFormat || w.Header().Get("Content-Type") != "application/json;charset=utf-8" {
		t.Errorf("serve() returned %s; "+
			`want e.Code = InvalidParameterFormat and w.Header().Get("Content-Type") = `+
			`"application/json;charset=utf-8"`, w.Body)
	}
}

// TestOwnAddressIsAHost calls a server by the address that it listens on, which is not configured.
func TestOwnAddressIsAHost(t *testing.T) {
	s := newBareServer(t, bareServerNow, nil, access.RootKey{ID: faceKey, Secret: crypto.Secret(faceSecret)})
	server := httptest.NewServer(s)
	defer server.Close()
	for host, status := range map[string]int{server.Listener.Addr().String(): http.StatusServiceUnavailable, "127.0.0.2:80": http.StatusBadRequest, "localhost": http.StatusBadRequest} {
		signed := signForBareServer(bareServerParams(), faceSecret)
		r, err := http.NewRequest(http.MethodGet, server.URL+signed.URL.String(), nil)
		if err != nil {
			t.Fatal(err)
		}
		r.Host = host
		answer, err := server.Client().Do(r)
		if err != nil {
			t.Fatal(err)
		}
		answer.Body.Close()
		if answer.StatusCode != status {
			t.Errorf("Host %s: %s, want %d", host, answer.Status, status)
		}
	}
}

// TestReplayIsRefusedEverywhere sends one request twice to two nodes: each takes it once.
func TestReplayIsRefusedEverywhere(t *testing.T) {
	p := bareServerParams()
	for range 2 {
		s := newBareServer(t, bareServerNow, []string{faceHost}, access.RootKey{ID: faceKey, Secret: crypto.Secret(faceSecret)})
		for _, want := range []string{protocol.CodeServiceUnavailableTemporary, protocol.CodeSignatureNonceUsed} {
			if _, e := serve(t, s, signForBareServer(p, faceSecret)); e.Code != want {
				t.Errorf("%+v, want %s", e, want)
			}
		}
	}
}

// TestRefusedRequestKeepsItsNonce fails before step 7; the nonce is still fresh then.
func TestRefusedRequestKeepsItsNonce(t *testing.T) {
	s := newBareServer(t, bareServerNow, []string{faceHost}, access.RootKey{ID: faceKey, Secret: crypto.Secret(faceSecret)})
	p := bareServerParams()
	for _, r := range []*http.Request{signForBareServer(p, "wrong"), signForBareServer(with(p, "Timestamp", "2026-11-24T09:00:00Z"), faceSecret)} {
		if _, e := serve(t, s, r); e.Code != protocol.CodeSignatureDoesNotMatch && e.Code != protocol.CodeInvalidTimeStampExpired {
			t.Errorf("serve() returned %+v; want e.Code = SignatureDoesNotMatch or e.Code = InvalidTimeStampExpired", e)
		}
	}
	if _, e := serve(t, s, signForBareServer(p, faceSecret)); e.Code != protocol.CodeServiceUnavailableTemporary {
		t.Errorf("serve() returned %+v; want Code = ServiceUnavailableTemporary", e)
	}
}

// TestFIPSOnly runs the vectors of V1 in a process that forbids SHA-1: they are refused by code, and nothing panics.
func TestFIPSOnly(t *testing.T) {
	if os.Getenv("MERIDIAN_TEST_FIPS") == "" {
		child := exec.Command(os.Args[0], "-test.run=^TestFIPSOnly$", "-test.v")
		child.Env = append(os.Environ(), "GODEBUG=fips140=only", "MERIDIAN_TEST_FIPS=1")
		if out, err := child.CombinedOutput(); err != nil || !strings.Contains(string(out), "--- PASS") {
			t.Fatalf("err, out = %v\n%s\nwant it to contain \"--- PASS\" and no error", err, out)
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
			t.Errorf("%s names SHA-1 as served: %s", v.ID, e.Message)
		}
	}
	fmt.Println("--- PASS")
}

// FuzzAuthorization sends any Authorization and any x-acs- header: the answer is a refusal and never a fault.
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
			"Authorization": {authorization}, "X-Acs-Action": {action}, "X-Acs-Version": {protocol.KMSVersion}, "X-Acs-Date": {bareServerNow.Format(wire.TimeLayout)},
			"X-Acs-Signature-Nonce": {"n"}, "X-Acs-Content-Sha256": {hexSHA256("")},
		}
		w, e := serve(t, s, r)
		if w.Code >= 500 || !authenticationCodes[e.Code] {
			t.Fatalf("%q: serve() returned %d %+v; want Code < 500 and authenticationCodes[e.Code] = true",
				authorization, w.Code, e)
		}
	})
}

func TestTextToSignIsToldWholeOrNotAtAll(t *testing.T) {
	s := newBareServer(t, bareServerNow, nil, access.RootKey{ID: faceKey, Secret: crypto.Secret(faceSecret)})
	text := func(p params) string { return "GET&%2F&" + escape(query(p)) }
	for size, whole := range map[int]bool{32 << 10: true, 32<<10 + 1: false} {
		p := bareServerParams("Filling", "")
		p["Filling"] = strings.Repeat("x", size-len(text(p)))
		r := signForBareServer(p, "wrong")
		r.Host = strings.Repeat("h", 10_000)
		w, e := serve(t, s, r)
		_, told, found := strings.Cut(e.Message, "server string to sign is:")
		if e.Code != protocol.CodeSignatureDoesNotMatch || found != whole || whole && told != text(p) || w.Body.Len() > len(told)+1000 {
			t.Errorf("%d bytes to sign: %d told in an answer of %d, %.200s", size, len(told), w.Body.Len(), e.Message)
		}
		// The classic Python SDK compares the second piece with its own string, and fails if there is none.
		if pieces := strings.Split(e.Message, ":"); len(pieces) < 2 || whole && pieces[1] != text(p) {
			t.Errorf("%d bytes to sign: got %.200q, want a colon, with any string to sign after the first", size, e.Message)
		}
	}
}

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

// The table of docs/design/threat-model.md: a write that one region has done is sent to another that has the same access key.
func TestWhereARequestCanBeRepeated(t *testing.T) {
	for _, test := range []struct {
		v3, sharedName bool
		least          protocol.Signature
		want           string
	}{
		{false, true, protocol.SignatureV1, ""}, {false, false, protocol.SignatureV1, ""}, {false, true, protocol.SignatureV3, protocol.CodeInvalidSignatureMethod},
		{true, true, protocol.SignatureV3, ""}, {true, false, protocol.SignatureV1, protocol.CodeSignatureDoesNotMatch},
	} {
		here, there, w := newHarness(t, Limits{}), newHarness(t, Limits{}), requestStyle{method: http.MethodPost, v3: test.v3}
		r := here.request(w, "CreateKey", params{"RegionId": "cn-any"})
		asItWas, again := cloneRequest(t, r), cloneRequest(t, r)
		if got := here.send(t, here.server, w, r); got.code != "" {
			t.Fatalf("the response is %s; want success", got.raw)
		}
		if there.identity.MinSignature = test.least; !test.sharedName {
			again.Host = "kms.there.test"
			var err error
			if there.server.verifier, err = auth.NewVerifier(there.server.cfg.Identities, nil, []string{again.Host}); err != nil {
				t.Fatal(err)
			}
			if got := there.send(t, there.server, w, asItWas); got.code != protocol.CodeInvalidParameter {
				t.Errorf("%+v, with the first Host: %s; want code InvalidParameter", test, got.raw)
			}
		}
		if got := there.send(t, there.server, w, again); got.code != test.want {
			t.Errorf("%+v: the response is %s; want code %v", test, got.raw, test.want)
		}
	}
}
