package join

import (
	"crypto/tls"
	"errors"
	"testing"
	"time"

	"meridian/cluster/authority"
)

var sample = Token{Secret: [16]byte{1, 2, 3}, Authority: [32]byte{31: 9}, Region: "cn-1", Address: "[fd00::11]:9411"}

func TestTokenIsReadWholeOrNotAtAll(t *testing.T) {
	text := sample.Text()
	if got, err := ParseToken(" " + text[:40] + "\r\n" + text[40:] + "\n"); err != nil || got != sample {
		t.Errorf("broken over two lines: %v, %v; want %v and no error", got, err, sample)
	}
	for i := range text {
		for _, wrong := range []string{text[:i], text[:i] + string(text[i]^0x20) + text[i+1:]} {
			if _, err := ParseToken(wrong); err == nil {
				t.Errorf("%s is taken", wrong)
			}
		}
	}
}

func FuzzParseToken(f *testing.F) {
	f.Add(sample.Text())
	f.Add(tokenPrefix + "AAAAAA")
	f.Fuzz(func(t *testing.T, text string) {
		if token, err := ParseToken(text); err == nil {
			if again, err := ParseToken(token.Text()); err != nil || again != token {
				t.Errorf("%v comes back as %v, %v", token, again, err)
			}
		}
	})
}

// The secret goes only to a node of the region.
func TestWhoMayAnswerAJoin(t *testing.T) {
	then := time.Now().AddDate(1, 0, 0) // the host's clock is off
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
		"a node":                         {own, "cn-1", nil},
		"a server of the same authority": {own, "", errOtherRegion},
		"a node of another region":       {own, "cn-2", errOtherRegion},
		"who merely shows the authority": {other, "cn-1", errOtherRegion},
	} {
		shown, err := test.by.Issue(authority.Subject{Key: key.Public(), Node: "n1", Region: test.region}, then, time.Hour)
		if err == nil {
			err = token.verifyMember(tls.ConnectionState{PeerCertificates: append(shown, other.Root(), own.Root())})
		}
		if err != test.want {
			t.Errorf("%s: verifyMember() returned %v; want the error %v", name, err, test.want)
		}
	}
}
