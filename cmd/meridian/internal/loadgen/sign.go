package loadgen

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha1"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"hash"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"meridian/cluster/api/client"
	"meridian/cluster/protocol"
	"meridian/crypto"
)

const (
	timeLayout = "2006-01-02T15:04:05Z"
	// renewAfter is the age at which a Signer refreshes the timestamp in its requests. It is well below the 15 minutes
	// that the API accepts.
	renewAfter = 4 * time.Minute
	// A nonce has nonceChars characters: a random prefix of nonceRandom characters, then a hexadecimal counter.
	nonceChars, nonceRandom = 32, 20
)

// Call is a request that is sent repeatedly, each time with a new nonce and signature.
type Call struct {
	Action string
	Params map[string]string
}

// version returns the API version that has the call's action.
func (c Call) version() string {
	if _, found := protocol.LookupAction(protocol.MeridianVersion, c.Action); found {
		return protocol.MeridianVersion
	}
	return client.DefaultVersion
}

// Key is the access key to sign with.
type Key struct {
	ID        string
	Secret    crypto.Secret
	Signature client.Signature
	// SessionToken is empty unless the access key is that of a session.
	SessionToken string
}

// Signer produces the wire bytes of signed requests for one Call to one host. It is safe for concurrent use.
//
// It deliberately duplicates the signing of package client. It can sign requests ahead of time and stores only about
// 100 bytes for each, so that the load generator does not limit the measurement. The tests compare its signatures with
// the client's.
type Signer struct {
	call         Call
	key          Key
	host         string
	noncePrefix  string
	nonceCounter atomic.Uint64
	template     atomic.Pointer[requestTemplate]
}

// requestTemplate holds the parts of a request that do not depend on the nonce, and the presigned nonces. For signature
// V1 the text before the nonce is hashed only once.
type requestTemplate struct {
	createdAt   time.Time
	head        string // the request up to the value of Content-Length (V1) or of the nonce header (V3)
	tail        string // the text that follows that value
	v3          bool
	body        string
	mac         hash.Hash // V1: already fed the string to sign up to the nonce; V3: fed nothing
	beforeNonce string    // V3 only: the canonical request up to the nonce
	afterNonce  string    // the string to sign (V1) or canonical request (V3) after the nonce
	presigned   []signedNonce
	next        atomic.Int64 // the index of the next unused element of presigned
}

// signedNonce is a nonce with the signature of its request, which is all that differs between requests.
type signedNonce struct {
	nonce     [nonceChars]byte
	signature [64]byte // Base64 or hex
	length    uint8
}

// RandomBase64 returns size random bytes in Base64, for use as a plaintext.
func RandomBase64(size int) string {
	b := make([]byte, size)
	_, _ = rand.Read(b) // never fails
	return base64.StdEncoding.EncodeToString(b)
}

// NewSigner returns a signer for requests to host, which is the value of the Host header.
func NewSigner(host string, key Key, call Call) *Signer {
	s := &Signer{call: call, key: key, host: host, noncePrefix: rand.Text()[:nonceRandom]}
	s.template.Store(s.newTemplate(time.Now(), 0))
	return s
}

// Presign signs n requests ahead of time, and discards any that were presigned earlier. It must not be called
// concurrently with Append.
func (s *Signer) Presign(n int) { s.template.Store(s.newTemplate(time.Now(), n)) }

// Append appends the wire bytes of the next request to dst. It uses a presigned request if one is left and is not too
// old at the time now, and otherwise signs a new one.
func (s *Signer) Append(dst []byte, now time.Time) []byte {
	t := s.template.Load()
	if now.Sub(t.createdAt) > renewAfter {
		fresh := s.newTemplate(now, 0)
		s.template.CompareAndSwap(t, fresh)
		t = fresh
	}
	if i := t.next.Add(1) - 1; i < int64(len(t.presigned)) {
		return t.appendRequest(dst, &t.presigned[i])
	}
	sn := s.sign(t)
	return t.appendRequest(dst, &sn)
}

// MaxBodyBytes returns the size of the longest body that a request can have. A V1 body contains the signature, whose
// length varies with its escaping.
func (s *Signer) MaxBodyBytes() int {
	t := s.template.Load()
	if t.v3 {
		return len(t.body)
	}
	return len(t.body) + nonceChars + len(signatureParam) + len("%00")*base64.StdEncoding.EncodedLen(t.mac.Size())
}

// signatureParam starts the last parameter of a V1 body.
const signatureParam = "&Signature="

// newTemplate builds a template with the timestamp now and presigns n requests.
func (s *Signer) newTemplate(now time.Time, n int) *requestTemplate {
	var t *requestTemplate
	if s.key.Signature == client.V3 {
		t = s.templateV3(now)
	} else {
		t = s.templateV1(now)
	}
	t.createdAt = now
	t.presigned = make([]signedNonce, n)
	for i := range t.presigned {
		t.presigned[i] = s.sign(t)
	}
	return t
}

// noncePlaceholder marks the nonce's position while the string to sign is built. Escaping leaves it unchanged, and it
// occurs nowhere else.
const noncePlaceholder = "~nonce~meridian~nonce~nonce~~~~~"

// templateV1 precomputes a request with a V1 signature, dated now, so that only the parts that depend on the nonce
// remain. The template's MAC has already consumed the string to sign up to the nonce.
func (s *Signer) templateV1(now time.Time) *requestTemplate {
	method := "HMAC-SHA1"
	newHash := sha1.New
	if s.key.Signature == client.V1SHA256 {
		method = "HMAC-SHA256"
		newHash = sha256.New
	}
	all := map[string]string{
		"Action":           s.call.Action,
		"Version":          s.call.version(),
		"AccessKeyId":      s.key.ID,
		"Timestamp":        now.UTC().Format(timeLayout),
		"Format":           "JSON",
		"SignatureMethod":  method,
		"SignatureVersion": "1.0",
		"SignatureNonce":   noncePlaceholder,
	}
	if s.key.SessionToken != "" {
		all["SecurityToken"] = s.key.SessionToken
	}
	maps.Copy(all, s.call.Params)
	text := "POST&%2F&" + escape(encodeParams(all))
	before, after, _ := strings.Cut(text, noncePlaceholder)
	t := &requestTemplate{afterNonce: after, mac: hmac.New(newHash, append(slices.Clone([]byte(s.key.Secret)), '&'))}
	t.mac.Write([]byte(before))
	delete(all, "SignatureNonce")
	t.body = encodeParams(all) + "&SignatureNonce="
	t.head = "POST / HTTP/1.1\r\nHost: " + s.host +
		"\r\nContent-Type: application/x-www-form-urlencoded\r\nContent-Length: "
	t.tail = "\r\n\r\n"
	return t
}

// templateV3 precomputes a request with a V3 signature, dated now, so that only the parts that depend on the nonce
// remain.
func (s *Signer) templateV3(now time.Time) *requestTemplate {
	body := encodeParams(s.call.Params)
	sum := sha256.Sum256([]byte(body))
	bodyHash := hex.EncodeToString(sum[:])
	at := now.UTC().Format(timeLayout)
	contentType := ""
	contentName := ""
	if body != "" {
		contentType = "content-type:application/x-www-form-urlencoded\n"
		contentName = "content-type;"
	}
	token := ""
	tokenName := ""
	if s.key.SessionToken != "" {
		token = "x-acs-security-token:" + s.key.SessionToken + "\n"
		tokenName = "x-acs-security-token;"
	}
	names := contentName + "host;x-acs-action;x-acs-content-sha256;x-acs-date;" + tokenName +
		"x-acs-signature-nonce;x-acs-version"
	t := &requestTemplate{v3: true, body: body, mac: hmac.New(sha256.New, s.key.Secret)}
	t.beforeNonce = "POST\n/\n\n" + contentType + "host:" + s.host + "\nx-acs-action:" + s.call.Action +
		"\nx-acs-content-sha256:" + bodyHash + "\nx-acs-date:" + at + "\n" + token + "x-acs-signature-nonce:"
	t.afterNonce = "\nx-acs-version:" + s.call.version() + "\n\n" + names + "\n" + bodyHash
	optionalHeaders := strings.NewReplacer(":", ": ", "\n", "\r\n").Replace(contentType + token)
	t.head = "POST / HTTP/1.1\r\nHost: " + s.host + "\r\n" + optionalHeaders +
		"x-acs-action: " + s.call.Action + "\r\nx-acs-content-sha256: " + bodyHash + "\r\nx-acs-date: " + at +
		"\r\nx-acs-version: " + s.call.version() + "\r\nContent-Length: " + strconv.Itoa(len(body)) +
		"\r\nx-acs-signature-nonce: "
	t.tail = "\r\nauthorization: ACS3-HMAC-SHA256 Credential=" + s.key.ID + ",SignedHeaders=" + names + ",Signature="
	return t
}

// sign takes the next nonce and signs the template's request with it.
func (s *Signer) sign(t *requestTemplate) signedNonce {
	var sn signedNonce
	copy(sn.nonce[:], s.noncePrefix)
	n := s.nonceCounter.Add(1)
	for i := nonceChars - 1; i >= nonceRandom; i-- {
		sn.nonce[i] = "0123456789abcdef"[n&15]
		n >>= 4
	}
	mac := cloneHash(t.mac)
	var sum [sha256.Size]byte
	if t.v3 {
		h := sha256.New()
		h.Write([]byte(t.beforeNonce))
		h.Write(sn.nonce[:])
		h.Write([]byte(t.afterNonce))
		mac.Write([]byte("ACS3-HMAC-SHA256\n"))
		mac.Write(hex.AppendEncode(nil, h.Sum(sum[:0])))
		sn.length = uint8(hex.Encode(sn.signature[:], mac.Sum(sum[:0])))
		return sn
	}
	mac.Write(sn.nonce[:])
	mac.Write([]byte(t.afterNonce))
	digest := mac.Sum(sum[:0])
	base64.StdEncoding.Encode(sn.signature[:], digest)
	sn.length = uint8(base64.StdEncoding.EncodedLen(len(digest)))
	return sn
}

// cloneHash copies a hash, including its current state.
func cloneHash(h hash.Hash) hash.Hash {
	c, err := h.(hash.Cloner).Clone()
	if err != nil { // the standard library's hashes can always be cloned
		panic("bench: " + err.Error())
	}
	return c
}

// appendRequest appends the complete request, with the given nonce and signature, to dst.
func (t *requestTemplate) appendRequest(dst []byte, sn *signedNonce) []byte {
	signature := sn.signature[:sn.length]
	dst = append(dst, t.head...)
	if t.v3 {
		dst = append(dst, sn.nonce[:]...)
		dst = append(dst, t.tail...)
		dst = append(dst, signature...)
		dst = append(dst, "\r\n\r\n"...)
		return append(dst, t.body...)
	}
	length := len(t.body) + nonceChars + len(signatureParam) + escapedLen(signature)
	dst = strconv.AppendInt(dst, int64(length), 10)
	dst = append(dst, t.tail...)
	dst = append(dst, t.body...)
	dst = append(dst, sn.nonce[:]...)
	dst = append(dst, signatureParam...)
	return appendEscaped(dst, signature)
}
