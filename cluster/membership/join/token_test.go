package join

import (
	"crypto/tls"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"meridian/cluster/membership/authority"
)

var sample = Token{Secret: [16]byte{1, 2, 3}, Authority: [32]byte{31: 9}, Region: "cn-1", Address: "[fd00::11]:9411"}

func TestTokenToleratesWhitespaceButNoTruncationOrAlteration(t *testing.T) {
	text := sample.Text()
	if got, err := ParseToken(" " + text[:40] + "\r\n" + text[40:] + "\n"); err != nil || got != sample {
		t.Errorf("a token on two lines is parsed as %v, %v; want %v", got, err, sample)
	}
	// Cut the token at each position, and flip one bit of each character.
	for i := range text {
		for _, wrong := range []string{text[:i], text[:i] + string(text[i]^0x20) + text[i+1:]} {
			if _, err := ParseToken(wrong); err == nil {
				t.Errorf("%s is accepted, want an error", wrong)
			}
		}
	}
}

func TestTokenNeedsItsPrefix(t *testing.T) {
	_, err := ParseToken(strings.TrimPrefix(sample.Text(), tokenPrefix))
	if want := "not a join token"; !strings.HasPrefix(fmt.Sprint(err), want) {
		t.Errorf("got the error %v, want one that starts with %q", err, want)
	}
}

// The Base64 decoder returns the bytes that it read before an invalid character. Here those bytes are a complete token
// with a correct checksum, but the text must still be rejected.
func TestTokenWithTrailingGarbageIsRejected(t *testing.T) {
	_, err := ParseToken(sample.Text() + "!")
	if want := "the token is truncated or mistyped"; !strings.HasPrefix(fmt.Sprint(err), want) {
		t.Errorf("got the error %v, want one that starts with %q", err, want)
	}
}

func FuzzParseToken(f *testing.F) {
	f.Add(sample.Text())
	f.Add(tokenPrefix + "AAAAAA")
	f.Fuzz(func(t *testing.T, text string) {
		if token, err := ParseToken(text); err == nil {
			if again, err := ParseToken(token.Text()); err != nil || again != token {
				t.Errorf("%v is encoded and parsed again as %v, %v", token, again, err)
			}
		}
	})
}

// A joining host sends the token's secret only to a server whose certificate names a node of the token's region, and is
// signed by the token's CA.
func TestJoinVerifiesTheServersCertificate(t *testing.T) {
	then := time.Now().AddDate(1, 0, 0) // The joining host's clock is a year behind, which must not matter.
	own, errOwn := authority.New("own", then)
	other, errOther := authority.New("own", then)
	key, _, errKey := authority.NewKey()
	if err := errors.Join(errOwn, errOther, errKey); err != nil {
		t.Fatal(err)
	}
	token := Token{Region: "cn-1", Authority: [32]byte(authority.Fingerprint(own.Root()))}
	for name, test := range map[string]struct {
		by     *authority.CA
		region string
		want   error
	}{
		"a node of the region":                    {own, "cn-1", nil},
		"a certificate without a region":          {own, "", errOtherRegion},
		"a node of another region":                {own, "cn-2", errOtherRegion},
		"another CA, with the right one appended": {other, "cn-1", errOtherRegion},
	} {
		shown, err := test.by.Issue(authority.Subject{Key: key.Public(), Node: "n1", Region: test.region}, then, time.Hour)
		if err == nil {
			err = token.verifyMember(tls.ConnectionState{PeerCertificates: append(shown, other.Root(), own.Root())})
		}
		if err != test.want {
			t.Errorf("%s: got the error %v, want %v", name, err, test.want)
		}
	}
}

// The token's CA has signed a certificate that names no region, so it is not a node's certificate. The joining host must
// reject it even if the token names no region either.
func TestTokenWithoutARegionDoesNotMatchACertificateWithoutOne(t *testing.T) {
	now := time.Now()
	ca, errCA := authority.New("own", now)
	key, _, errKey := authority.NewKey()
	if err := errors.Join(errCA, errKey); err != nil {
		t.Fatal(err)
	}
	chain, err := ca.Issue(authority.Subject{Key: key.Public(), Node: "n1"}, now, time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	token := Token{Authority: [32]byte(authority.Fingerprint(ca.Root()))}
	err = token.verifyMember(tls.ConnectionState{PeerCertificates: append(chain, ca.Root())})
	if !errors.Is(err, errOtherRegion) {
		t.Errorf("got the error %v, want %v", err, errOtherRegion)
	}
}
