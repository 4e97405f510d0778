package api_test

import (
	"bufio"
	"context"
	"encoding/json"
	"encoding/xml"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"time"

	"meridian/cluster/access"
	"meridian/cluster/api"
	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/keys/custody"
	"meridian/cluster/node"
	"meridian/cluster/protocol"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/storepb"
)

// vector is one row of signature-vectors.json.
type vector struct {
	ID        string      `json:"id"`
	Scheme    string      `json:"scheme"`
	Verdict   string      `json:"verdict"`
	Code      string      `json:"code"`
	HTTP      int         `json:"http"`
	After     string      `json:"after"`
	Now       time.Time   `json:"now"`
	KeyID     string      `json:"access_key_id"`
	KeySecret string      `json:"access_key_secret"`
	Method    string      `json:"method"`
	Target    string      `json:"target"`
	Headers   [][2]string `json:"headers"`
	Body      string      `json:"body"`
	Server    *struct {
		StringToSign string `json:"string_to_sign"`
		Canonical    string `json:"canonical_request"`
		Signature    string `json:"signature"`
	} `json:"server"`
}

func readVectors(t testing.TB) []vector {
	t.Helper()
	text, err := os.ReadFile("testdata/signature-vectors.json")
	if err != nil {
		t.Fatal(err)
	}
	var file struct{ Vectors []vector }
	if err := json.Unmarshal(text, &file); err != nil {
		t.Fatal(err)
	}
	if len(file.Vectors) != 142 {
		t.Fatalf("%d vectors, want 142", len(file.Vectors))
	}
	return file.Vectors
}

// rawRequest writes a request in its wire format, and parses it as net/http's server does.
func rawRequest(t testing.TB, method, target string, headers [][2]string, body string) *http.Request {
	t.Helper()
	var raw strings.Builder
	fmt.Fprintf(&raw, "%s %s HTTP/1.1\r\n", method, target)
	hasLength := false
	for _, h := range headers {
		fmt.Fprintf(&raw, "%s: %s\r\n", h[0], h[1])
		hasLength = hasLength || strings.EqualFold(h[0], "Content-Length")
	}
	if !hasLength {
		fmt.Fprintf(&raw, "Content-Length: %d\r\n", len(body))
	}
	raw.WriteString("\r\n" + body)
	r, err := http.ReadRequest(bufio.NewReader(strings.NewReader(raw.String())))
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func (v vector) request(t testing.TB) *http.Request {
	return rawRequest(t, v.Method, v.Target, v.Headers, v.Body)
}

// noRegion is a backend that is unavailable for every action. It may optionally hold a region without users, from which
// it then serves only the reads that authentication needs.
type noRegion struct{ empty *apitest.Region }

func (r noRegion) ReadWith(_ context.Context, o node.ReadOptions, f func(*store.View) error) error {
	if r.empty != nil && (o.Stale || o.AtOnce) {
		return r.empty.View(f)
	}
	return node.ErrUnavailable
}
func (noRegion) HandlePeerQuery(node.Topic, node.PeerQueryHandler)                  {}
func (noRegion) QueryPeers(context.Context, node.Topic, []byte) []node.PeerResponse { return nil }
func (noRegion) SetPurgeConfirmer(node.PurgeConfirmer)                              {}
func (noRegion) Applied() uint64                                                    { return 7 }

func (noRegion) Propose(context.Context, *storepb.Command) (*storepb.Result, error) {
	return nil, node.ErrUnavailable
}

func (noRegion) Cipher(*store.View, *store.Key, crypto.VersionID) (crypto.Cipher, error) {
	return nil, node.ErrUnavailable
}

func (noRegion) PrivateKey(*store.View, *store.Key, crypto.VersionID) (*crypto.PrivateKey, error) {
	return nil, node.ErrUnavailable
}

func (noRegion) MACKey(*store.View, *store.Key, crypto.VersionID) (*crypto.MACKey, error) {
	return nil, node.ErrUnavailable
}

func (noRegion) TransportKey(*store.View, uint32) (*crypto.TransportKey, error) {
	return nil, node.ErrUnavailable
}
func (noRegion) Membership() *node.Membership { return nil }

func (noRegion) Status() protocol.NodeStatus { return protocol.NodeStatus{} }

func (noRegion) Members(context.Context) ([]protocol.MemberStatus, error) {
	return nil, node.ErrUnavailable
}

func (noRegion) Custody() *custody.Custody { return nil }
func (noRegion) Backups() *node.Backups    { return nil }

func (noRegion) Levels(context.Context) (node.Levels, error) {
	return node.Levels{}, node.ErrUnavailable
}

func (noRegion) NewTransportKey(uint32) (*storepb.AddTransportKey, error) {
	return nil, node.ErrUnavailable
}
func (noRegion) Wrap(crypto.Binding, []byte) ([]byte, error) { return nil, node.ErrUnavailable }

func (noRegion) Unwrap(crypto.Binding, []byte) (crypto.Secret, error) {
	return nil, node.ErrUnavailable
}

func (noRegion) Derive(crypto.Purpose) (crypto.Secret, error) {
	return nil, node.ErrUnavailable
}
func (noRegion) SelfCheck(crypto.Binding, []byte) error { return node.ErrUnavailable }

func (noRegion) Fingerprint(crypto.Binding, []byte) ([]byte, error) {
	return nil, node.ErrUnavailable
}

func (noRegion) SameMaterial(crypto.Binding, []byte, []byte) (bool, error) {
	return false, node.ErrUnavailable
}

// newBareServer returns a server that can authenticate requests, but whose backend is unavailable.
func newBareServer(t testing.TB, now time.Time, hosts []string, keys ...access.RootKey) *api.Server {
	t.Helper()
	ids, err := access.NewRoot("100000000000001", keys...)
	if err != nil {
		t.Fatal(err)
	}
	s, err := api.New(api.Config{
		Backend:    noRegion{apitest.NewTestRegion(t, time.Now)},
		RegionID:   "cn-test-1",
		Account:    "100000000000001",
		NodeID:     "n1",
		Identities: ids,
		Hosts:      hosts,
		Now:        func() time.Time { return now },
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Close)
	return s
}

// errorResponse is the body of an error response.
type errorResponse struct{ RequestId, HostId, Code, Message, Recommend string }

// serve passes a request to the server, and decodes the error response, if any. If that is in XML, only its code is
// decoded.
func serve(t testing.TB, s *api.Server, r *http.Request) (*httptest.ResponseRecorder, errorResponse) {
	t.Helper()
	w := httptest.NewRecorder()
	s.ServeHTTP(w, r)
	var e errorResponse
	if strings.HasPrefix(w.Header().Get("Content-Type"), "application/json") {
		if err := json.Unmarshal(w.Body.Bytes(), &e); err != nil {
			t.Fatalf("decoding the response %q: %v", w.Body, err)
		}
	} else if _, rest, ok := strings.Cut(w.Body.String(), "<Code>"); ok {
		e.Code, _, _ = strings.Cut(rest, "</Code>")
	}
	return w, e
}

// authenticationCodes are the errors that a request can get before the server looks at its action.
var authenticationCodes = map[string]bool{
	protocol.CodeUnsupportedHTTPMethod:          true,
	protocol.CodeParseRequestParameterException: true,
	protocol.CodeMissingParameter:               true,
	protocol.CodeIllegalTimestamp:               true,
	protocol.CodeIncompleteSignature:            true,
	protocol.CodeInvalidSignatureMethod:         true,
	protocol.CodeInvalidAccessKeyIdNotFound:     true,
	protocol.CodeForbiddenAccessKey:             true,
	protocol.CodeSignatureDoesNotMatch:          true,
	protocol.CodeInvalidTimeStampFormat:         true,
	protocol.CodeInvalidTimeStampExpired:        true,
	protocol.CodeSignatureNonceUsed:             true,
	protocol.CodeInvalidSecurityToken:           true,
	protocol.CodeInternalFailure:                true,
	protocol.CodeRejectedThrottling:             true,
}

// Each request in signature-vectors.json passes authentication, or fails with the recorded error.
func TestSignatureVectors(t *testing.T) {
	vectors := readVectors(t)
	byID := make(map[string]vector)
	for _, v := range vectors {
		byID[v.ID] = v
	}
	for _, v := range vectors {
		t.Run(v.ID, func(t *testing.T) {
			key := access.RootKey{ID: v.KeyID, Secret: crypto.Secret(v.KeySecret)}
			s := newBareServer(t, v.Now, []string{"kms.example.test"}, key)
			// A vector that tests a replay names the request to send first.
			if v.After != "" {
				if _, e := serve(t, s, byID[v.After].request(t)); authenticationCodes[e.Code] {
					t.Fatalf("the earlier request %s returned %+v; want it to pass authentication", v.After, e)
				}
			}
			w, e := serve(t, s, v.request(t))
			if v.Verdict == "accept" {
				if authenticationCodes[e.Code] && !lacksActionParameter(e) {
					t.Errorf("the request was rejected with %+v; want it to pass authentication", e)
				}
				return
			}
			if e.Code != v.Code || w.Code != v.HTTP {
				t.Errorf("got %d %s (%s), want %d %s", w.Code, e.Code, e.Message, v.HTTP, v.Code)
			}
			if v.Code == protocol.CodeSignatureDoesNotMatch {
				checkServerText(t, v, e.Message)
			}
		})
	}
}

// lacksActionParameter reports whether an error is about a missing parameter of the action itself, such as KeyId. The
// server checks those after authentication, so such a request has passed it.
func lacksActionParameter(e errorResponse) bool {
	for _, name := range []string{
		"Action", "Version", "AccessKeyId", "SignatureMethod", "SignatureVersion", "SignatureNonce", "x-acs-",
	} {
		if strings.Contains(e.Message, "Required parameter "+name) {
			return false
		}
	}
	return e.Code == protocol.CodeMissingParameter
}

// checkServerText checks that the message ends with the server's string to sign, and does not reveal the signature.
func checkServerText(t *testing.T, v vector, message string) {
	t.Helper()
	_, text, hasText := strings.Cut(message, "server string to sign is:")
	if v.ID == "v3-x-body-hash-of-nothing" || v.ID == "v3-x-unsigned-payload" {
		if hasText {
			t.Errorf("got %q; want no string to sign, because only the body's hash is wrong", message)
		}
		return
	}
	if text != v.Server.StringToSign {
		t.Errorf("the server's string to sign is\n%q, want\n%q", text, v.Server.StringToSign)
	}
	if strings.Contains(message, v.Server.Signature) {
		t.Error("the message reveals the expected signature")
	}
}

// TestSignatureTexts checks the server's string to sign for every vector, including those that it accepts.
func TestSignatureTexts(t *testing.T) {
	for _, v := range readVectors(t) {
		if v.Server == nil {
			continue
		}
		t.Run(v.ID, func(t *testing.T) {
			text := signedText(t, v.KeyID, v.request(t))
			if text != v.Server.StringToSign {
				t.Errorf("string to sign\n%q, want\n%q", text, v.Server.StringToSign)
			}
		})
	}
}

// signedText returns the server's string to sign for a request. It starts a server with the wrong secret, and takes the
// string from the resulting SignatureDoesNotMatch error. For signature V3, the string contains the hash of the
// canonical request.
func signedText(t testing.TB, keyID string, r *http.Request) string {
	t.Helper()
	key := access.RootKey{ID: keyID, Secret: crypto.Secret("a secret that nobody signs with")}
	w, e := serve(t, newBareServer(t, bareServerNow, nil, key), r)
	if e.Message == "" {
		if err := xml.Unmarshal(w.Body.Bytes(), &e); err != nil {
			t.Fatal(err)
		}
	}
	_, text, _ := strings.Cut(e.Message, "server string to sign is:")
	return text
}

func (noRegion) CheckSpace(*storepb.Command) (bool, error) { return false, nil }

func (noRegion) LeaderTerm() context.Context { return nil }

func (noRegion) AwaitLeaderTerm(ctx context.Context) (context.Context, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}
