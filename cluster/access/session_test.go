package access

import (
	"encoding/base64"
	"errors"
	"math"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"meridian/cluster/protocol"
	"meridian/store/storepb"
	"meridian/store/workload"
)

// largestSession returns a session (a workload's temporary credentials) with every field at its maximum size.
func largestSession() *storepb.Session {
	return &storepb.Session{
		TrustId:         "MRDU" + strings.Repeat("A", 20),
		AccessKeyId:     protocol.SessionKeyPrefix + strings.Repeat("A", 26),
		Subject:         strings.Repeat("s", workload.MaxSubjectBytes),
		Name:            strings.Repeat("n", 64),
		IssuedMs:        math.MaxInt64,
		ExpiresMs:       math.MaxInt64,
		SessionsEndedMs: math.MaxInt64,
	}
}

func credentialOf(tb testing.TB, s *storepb.Session) Credential {
	tb.Helper()
	token, err := encodeSession(s)
	if err != nil {
		tb.Fatal(err)
	}
	return Credential{s.AccessKeyId, token}
}

func TestLargestSessionFitsItsToken(t *testing.T) {
	want := largestSession()
	if got, err := parseSession(credentialOf(t, want)); err != nil || !proto.Equal(got, want) {
		t.Errorf("got %v and the error %v, want %v", got, err, want)
	}
}

// Each case breaks one field of a valid session before it is encoded as a token. parseSession must reject the token.
func TestMalformedSessionsAreRejected(t *testing.T) {
	for name, change := range map[string]func(*storepb.Session){
		"no expiry":        func(s *storepb.Session) { s.ExpiresMs = 0 },
		"no trust":         func(s *storepb.Session) { s.TrustId = "" },
		"a bare trust id":  func(s *storepb.Session) { s.TrustId = strings.TrimPrefix(s.TrustId, userKeyPrefix) },
		"a user's key id":  func(s *storepb.Session) { s.AccessKeyId = s.TrustId },
		"a line break":     func(s *storepb.Session) { s.AccessKeyId += "\n" },
		"too long":         func(s *storepb.Session) { s.Name = strings.Repeat("n", MaxSessionTokenBytes) },
		"an unknown field": func(s *storepb.Session) { s.ProtoReflect().SetUnknown(append(protowire.AppendTag(nil, 99, 0), 1)) },
	} {
		s := largestSession()
		change(s)
		if _, err := parseSession(credentialOf(t, s)); err == nil {
			t.Errorf("a session with %s is accepted", name)
		}
	}
}

func TestSessionTokenNeedsItsPrefix(t *testing.T) {
	c := credentialOf(t, largestSession())
	c.SessionToken = strings.TrimPrefix(c.SessionToken, sessionTokenPrefix)
	if _, err := parseSession(c); err == nil {
		t.Error("a token without the format's version is accepted")
	}
}

// credentialOfSize returns the credential of a well-formed session. It pads the session's name until the token has the
// given size in bytes.
func credentialOfSize(t *testing.T, size int) Credential {
	t.Helper()
	s := largestSession()
	c := credentialOf(t, s)
	for len(c.SessionToken) < size {
		s.Name += "n"
		c = credentialOf(t, s)
	}
	if len(c.SessionToken) != size {
		t.Fatalf("the padded token has %d bytes, want %d", len(c.SessionToken), size)
	}
	return c
}

func TestSizeLimitOfSessionTokens(t *testing.T) {
	for size, want := range map[int]error{MaxSessionTokenBytes: nil, MaxSessionTokenBytes + 1: ErrMalformedSession} {
		if _, err := parseSession(credentialOfSize(t, size)); !errors.Is(err, want) {
			t.Errorf("%d bytes: got the error %v, want %v", size, err, want)
		}
	}
}

// The decoders of Base64 and protobuf both return the data that they read before an error. Here that data is a complete
// session, but the token must still be rejected.
func TestSessionTokenWithTrailingGarbageIsRejected(t *testing.T) {
	// The Base64 text ends with a full group of four characters, so a suffix does not change how it is decoded.
	valid := credentialOfSize(t, len(sessionTokenPrefix)+4*250)
	for name, tc := range map[string]struct {
		suffix string
		want   error
	}{
		"nothing":                    {suffix: "", want: nil},
		"a character outside Base64": {suffix: "!", want: ErrMalformedSession},
		"a truncated protobuf tag":   {suffix: base64.RawURLEncoding.EncodeToString([]byte{0x80}), want: ErrMalformedSession},
	} {
		c := valid
		c.SessionToken += tc.suffix
		if _, err := parseSession(c); !errors.Is(err, tc.want) {
			t.Errorf("with %s appended: got the error %v, want %v", name, err, tc.want)
		}
	}
}

// FuzzParseSession checks two properties of every session token that is accepted: it has an expiry, and it names the
// access key with which it was presented. Each input is tried both as a whole token and as a token's content.
func FuzzParseSession(f *testing.F) {
	seed := largestSession()
	encoded, err := proto.Marshal(seed)
	if err != nil {
		f.Fatal(err)
	}
	f.Add(seed.AccessKeyId, encoded)
	f.Add(seed.AccessKeyId, []byte(credentialOf(f, seed).SessionToken))
	f.Fuzz(func(t *testing.T, accessKeyID string, content []byte) {
		asToken := sessionTokenPrefix + base64.RawURLEncoding.EncodeToString(content)
		for _, token := range []string{string(content), asToken} {
			s, err := parseSession(Credential{accessKeyID, token})
			if err == nil && (s.AccessKeyId != accessKeyID || !IsSessionKeyID(accessKeyID) || s.ExpiresMs <= 0) {
				t.Errorf("%v is accepted for the access key %q", s, accessKeyID)
			}
		}
	})
}
