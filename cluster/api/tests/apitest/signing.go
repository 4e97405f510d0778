package apitest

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

func NewNonce() string {
	b := make([]byte, 16)
	rand.Read(b)
	return hex.EncodeToString(b)
}

// RowsParam is a pseudo-parameter. The harness sends its value as the request's binary body, which holds the rows of a
// migration batch or a message from another region.
const RowsParam = "(rows)"

// Request returns a signed request.
func (h *Harness) Request(w RequestStyle, action string, p Params) *http.Request {
	if items, ok := p[RowsParam]; ok {
		r := httptest.NewRequest(http.MethodPost, "http://"+Host+"/?"+Query(With(p, RowsParam, "-")),
			strings.NewReader(items))
		r.Header.Set("Content-Type", rows.ContentType)
		return h.SignV3(r, action, items)
	}
	if w.V3 {
		return h.requestV3(w, action, p)
	}
	return h.requestV1(w, NewNonce(), action, p)
}

// RequestWithNonce returns a signed GET request with the given nonce.
func (h *Harness) RequestWithNonce(nonce, action string, p Params) *http.Request {
	return h.requestV1(RequestStyle{Method: http.MethodGet}, nonce, action, p)
}

func (h *Harness) requestV1(w RequestStyle, nonce, action string, p Params) *http.Request {
	all := With(p, "Action", NameOf(action), "Version", versionOf(action),
		"AccessKeyId", cmp.Or(h.AccessKey, AccessKey), "SignatureMethod", "HMAC-SHA1",
		"SignatureVersion", "1.0", "SignatureNonce", nonce, "Timestamp", h.Clock.Now().Format(wire.TimeLayout))
	if h.SessionToken != "" {
		all["SecurityToken"] = h.SessionToken
	}
	if w.XML {
		all["Format"] = "XML"
	}
	mac := hmac.New(sha1.New, []byte(cmp.Or(h.Secret, Secret)+"&"))
	mac.Write([]byte(w.Method + "&%2F&" + Escape(Query(all))))
	all["Signature"] = base64.StdEncoding.EncodeToString(mac.Sum(nil))
	return NewRequest(w.Method, Query(all))
}

// NewRequest puts parameters into the query of a GET, or the form of a POST.
func NewRequest(method, encoded string) *http.Request {
	if method == http.MethodGet {
		return httptest.NewRequest(method, "http://"+Host+"/?"+encoded, nil)
	}
	r := httptest.NewRequest(method, "http://"+Host+"/", strings.NewReader(encoded))
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	return r
}

func (h *Harness) requestV3(w RequestStyle, action string, p Params) *http.Request {
	body := ""
	if w.Method == http.MethodPost {
		body = Query(p)
	}
	return h.SignV3(NewRequest(w.Method, Query(p)), action, body)
}

func (h *Harness) SignV3(r *http.Request, action, body string) *http.Request {
	signed := map[string]string{
		"host": Host, "x-acs-action": NameOf(action), "x-acs-version": versionOf(action),
		"x-acs-date": h.Clock.Now().Format(wire.TimeLayout), "x-acs-signature-nonce": NewNonce(),
		"x-acs-content-sha256": HexSHA256(body),
	}
	if h.SessionToken != "" {
		signed["x-acs-security-token"] = h.SessionToken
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
	mac := hmac.New(sha256.New, []byte(cmp.Or(h.Secret, Secret)))
	mac.Write([]byte("ACS3-HMAC-SHA256\n" + HexSHA256(canonical)))
	credential := cmp.Or(h.AccessKey, AccessKey)
	signature := hex.EncodeToString(mac.Sum(nil))
	r.Header.Set("Authorization",
		"ACS3-HMAC-SHA256 Credential="+credential+",SignedHeaders="+list+",Signature="+signature)
	return r
}

// CloneRequest copies a request before it is sent, body included.
func CloneRequest(tb testing.TB, r *http.Request) *http.Request {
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

func HexSHA256(text string) string {
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:])
}

func Query(p Params) string {
	var pairs []string
	for _, name := range slices.Sorted(maps.Keys(p)) {
		pairs = append(pairs, Escape(name)+"="+Escape(p[name]))
	}
	return strings.Join(pairs, "&")
}

func Escape(text string) string { return strings.ReplaceAll(url.QueryEscape(text), "+", "%20") }
