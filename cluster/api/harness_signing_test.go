package api

import (
	"bytes"
	"cmp"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha1"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"testing"

	"meridian/cluster/api/internal/wire"
	"meridian/cluster/protocol/rows"
)

func newNonce() string {
	b := make([]byte, 16)
	rand.Read(b)
	return hex.EncodeToString(b)
}

// rowsParam is a pseudo-parameter. The harness sends its value as the request's binary body, which holds the rows of a
// migration batch or a message from another region.
const rowsParam = "(rows)"

// request returns a signed request.
func (h *harness) request(w requestStyle, action string, p params) *http.Request {
	if items, ok := p[rowsParam]; ok {
		r := httptest.NewRequest(http.MethodPost, "http://"+testHost+"/?"+query(with(p, rowsParam, "-")),
			strings.NewReader(items))
		r.Header.Set("Content-Type", rows.ContentType)
		return h.signV3(r, action, items)
	}
	if w.v3 {
		return h.requestV3(w, action, p)
	}
	return h.requestV1(w, newNonce(), action, p)
}

// requestWithNonce returns a signed GET request with the given nonce.
func (h *harness) requestWithNonce(nonce, action string, p params) *http.Request {
	return h.requestV1(requestStyle{method: http.MethodGet}, nonce, action, p)
}

func (h *harness) requestV1(w requestStyle, nonce, action string, p params) *http.Request {
	all := with(p, "Action", nameOf(action), "Version", versionOf(action),
		"AccessKeyId", cmp.Or(h.accessKey, testAccessKey), "SignatureMethod", "HMAC-SHA1",
		"SignatureVersion", "1.0", "SignatureNonce", nonce, "Timestamp", h.clock.now().Format(wire.TimeLayout))
	if h.sessionToken != "" {
		all["SecurityToken"] = h.sessionToken
	}
	if w.xml {
		all["Format"] = "XML"
	}
	mac := hmac.New(sha1.New, []byte(cmp.Or(h.secret, testSecret)+"&"))
	io.WriteString(mac, w.method+"&%2F&"+escape(query(all)))
	all["Signature"] = base64.StdEncoding.EncodeToString(mac.Sum(nil))
	return newRequest(w.method, query(all))
}

// newRequest puts parameters into the query of a GET, or the form of a POST.
func newRequest(method, encoded string) *http.Request {
	if method == http.MethodGet {
		return httptest.NewRequest(method, "http://"+testHost+"/?"+encoded, nil)
	}
	r := httptest.NewRequest(method, "http://"+testHost+"/", strings.NewReader(encoded))
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	return r
}

func (h *harness) requestV3(w requestStyle, action string, p params) *http.Request {
	body := ""
	if w.method == http.MethodPost {
		body = query(p)
	}
	return h.signV3(newRequest(w.method, query(p)), action, body)
}

func (h *harness) signV3(r *http.Request, action, body string) *http.Request {
	signed := map[string]string{
		"host": testHost, "x-acs-action": nameOf(action), "x-acs-version": versionOf(action),
		"x-acs-date": h.clock.now().Format(wire.TimeLayout), "x-acs-signature-nonce": newNonce(),
		"x-acs-content-sha256": hexSHA256(body),
	}
	if h.sessionToken != "" {
		signed["x-acs-security-token"] = h.sessionToken
	}
	if body != "" {
		signed["content-type"] = r.Header.Get("Content-Type")
	}
	names := slices.Sorted(maps.Keys(signed))
	canonical := r.Method + "\n/\n" + r.URL.RawQuery + "\n"
	for _, name := range names {
		canonical += name + ":" + signed[name] + "\n"
		if name != "host" {
			r.Header.Set(name, signed[name])
		}
	}
	list := strings.Join(names, ";")
	canonical += "\n" + list + "\n" + signed["x-acs-content-sha256"]
	mac := hmac.New(sha256.New, []byte(cmp.Or(h.secret, testSecret)))
	io.WriteString(mac, "ACS3-HMAC-SHA256\n"+hexSHA256(canonical))
	credential := cmp.Or(h.accessKey, testAccessKey)
	signature := hex.EncodeToString(mac.Sum(nil))
	r.Header.Set("Authorization",
		"ACS3-HMAC-SHA256 Credential="+credential+",SignedHeaders="+list+",Signature="+signature)
	return r
}

// cloneRequest copies a request before it is sent, body included.
func cloneRequest(tb testing.TB, r *http.Request) *http.Request {
	tb.Helper()
	body, err := io.ReadAll(r.Body)
	if err != nil {
		tb.Fatal(err)
	}
	again := r.Clone(r.Context())
	r.Body = io.NopCloser(bytes.NewReader(body))
	again.Body = io.NopCloser(bytes.NewReader(body))
	return again
}

func hexSHA256(text string) string {
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:])
}

func query(p params) string {
	var pairs []string
	for _, name := range slices.Sorted(maps.Keys(p)) {
		pairs = append(pairs, escape(name)+"="+escape(p[name]))
	}
	return strings.Join(pairs, "&")
}

func escape(text string) string { return strings.ReplaceAll(url.QueryEscape(text), "+", "%20") }
