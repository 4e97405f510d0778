package baseline

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha1"
	"encoding/base64"
	"encoding/hex"
	"net/http"
	"net/url"
	"slices"
	"strconv"

	"meridian/crypto"
)

// maxBodyBytes limits the request body, as the real service does.
const maxBodyBytes = 64 << 10

// Handler serves every request that is signed with its access key as if it were an Encrypt request.
type Handler struct {
	accessKeyID string
	macKey      []byte
	cipher      *crypto.XGCM
}

// New returns a handler that accepts one access key and encrypts under a new random key.
func New(accessKeyID string, secret crypto.Secret) (*Handler, error) {
	key := make([]byte, 32)
	_, _ = rand.Read(key) // never fails
	cipher, err := crypto.NewXAES(key)
	if err != nil {
		return nil, err
	}
	return &Handler{accessKeyID: accessKeyID, macKey: append(slices.Clone(secret), '&'), cipher: cipher}, nil
}

// ServeHTTP parses the request, verifies its signature, and responds with the encrypted plaintext.
func (h *Handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	r.Body = http.MaxBytesReader(w, r.Body, maxBodyBytes)
	if err := r.ParseForm(); err != nil {
		http.Error(w, "bad request", http.StatusBadRequest)
		return
	}
	if !h.verify(r.Method, r.Form) {
		http.Error(w, "SignatureDoesNotMatch", http.StatusBadRequest)
		return
	}
	plaintext, err := base64.StdEncoding.DecodeString(r.Form.Get("Plaintext"))
	if err != nil {
		http.Error(w, "InvalidParameter", http.StatusBadRequest)
		return
	}
	ciphertext := h.cipher.Seal(make([]byte, 0, len(plaintext)+crypto.Overhead), plaintext, nil)
	w.Header().Set("Content-Type", "application/json;charset=utf-8")
	// A write error means that the client has disconnected.
	_, _ = w.Write(encodeResponse(r.Form.Get("KeyId"), ciphertext))
}

// verify reports whether the form has a valid V1 signature by the handler's access key.
func (h *Handler) verify(method string, form url.Values) bool {
	if form.Get("AccessKeyId") != h.accessKeyID {
		return false
	}
	given, err := base64.StdEncoding.DecodeString(form.Get("Signature"))
	if err != nil {
		return false
	}
	names := make([]string, 0, len(form))
	size := 0
	for name, values := range form {
		if name != "Signature" {
			names = append(names, name)
			size += len(name) + len(values[0]) + len(values[0])/8 + 16
		}
	}
	slices.Sort(names)
	text := append(make([]byte, 0, size), method+"&%2F&"...)
	for i, name := range names {
		if i > 0 {
			text = append(text, "%26"...)
		}
		text = appendEscapedTwice(text, name)
		text = append(text, "%3D"...)
		text = appendEscapedTwice(text, form[name][0])
	}
	mac := hmac.New(sha1.New, h.macKey)
	mac.Write(text)
	return hmac.Equal(mac.Sum(nil), given)
}

// appendEscapedTwice appends s percent-encoded twice, as the string to sign of V1 requires.
func appendEscapedTwice(b []byte, s string) []byte {
	const digits = "0123456789ABCDEF"
	start := 0
	for i := range len(s) {
		c := s[i]
		if unreserved[c] {
			continue
		}
		b = append(b, s[start:i]...)
		b = append(b, '%', '2', '5', digits[c>>4], digits[c&15])
		start = i + 1
	}
	return append(b, s[start:]...)
}

// unreserved is true for the bytes that percent-encoding leaves unchanged: A-Z a-z 0-9 - _ . ~.
var unreserved = func() (t [256]bool) {
	for c := range t {
		alphanumeric := c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c >= '0' && c <= '9'
		t[c] = alphanumeric || c == '-' || c == '_' || c == '.' || c == '~'
	}
	return t
}()

// encodeResponse returns the JSON body of an Encrypt response, with a random request id.
func encodeResponse(keyID string, ciphertext []byte) []byte {
	var id [16]byte
	_, _ = rand.Read(id[:]) // never fails
	b := make([]byte, 0, 256+base64.StdEncoding.EncodedLen(len(ciphertext)))
	b = append(b, `{"KeyId":`...)
	b = strconv.AppendQuote(b, keyID)
	b = append(b, `,"CiphertextBlob":"`...)
	b = base64.StdEncoding.AppendEncode(b, ciphertext)
	b = append(b, `","RequestId":"`...)
	b = hex.AppendEncode(b, id[:])
	return append(b, `"}`...)
}
