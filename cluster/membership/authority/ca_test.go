package authority

import (
	"bytes"
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"meridian/store/storetest/must"
)

var now = time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)

// subject returns the subject of a certificate for the node n1, and its private key in PEM.
func subject(hosts ...string) (Subject, []byte) {
	key, text, err := NewKey()
	return Subject{Key: must.Get(key, err).Public(), Node: "n1", Hosts: hosts}, text
}

// intermediate returns a company's intermediate CA, which may not sign further CAs. The function edit can change the
// CA's certificate before it is signed.
func intermediate(edit func(*x509.Certificate)) (*CA, error) {
	root := must.Get(New("root", now))
	s, key := subject()
	template := &x509.Certificate{
		Subject:               pkix.Name{CommonName: "issuing"},
		NotBefore:             now,
		NotAfter:              now.AddDate(1, 0, 0),
		IsCA:                  true,
		BasicConstraintsValid: true,
		MaxPathLenZero:        true,
	}
	edit(template)
	return Parse(Encode(must.Get(root.sign(template, s.Key)), root.Root()), key, nil)
}

// Each CA cross-signs its successor. A client that trusts only an earlier root can then verify the latest certificates.
func TestClientsOfEarlierCAsKeepWorking(t *testing.T) {
	s, _ := subject("kms.example")
	cas := []*CA{must.Get(New("r1", now)), must.Get(New("r1", now)), must.Get(intermediate(func(*x509.Certificate) {}))}
	cas = append(cas, must.Get(Parse(cas[2].Chain(), must.Get(cas[2].Key()), nil))) // The last CA is installed a second time.
	for i, next := range cas[1:] {
		if !must.Get(next.CrossSignWith(cas[i], s, now)) {
			t.Fatalf("CA %d has not cross-signed the next", i)
		}
	}
	last := must.Get(Parse(cas[3].Chain(), must.Get(cas[3].Key()), cas[3].Bridge()))

	t.Run("every earlier root verifies a new certificate", func(t *testing.T) {
		chain := must.Get(last.Issue(s, now, Lifetime))
		for i, trusted := range cas {
			_, err := chain[0].Verify(x509.VerifyOptions{
				DNSName:       "kms.example",
				Roots:         Pool(trusted.Root()),
				Intermediates: Pool(chain[1:]...),
				CurrentTime:   now,
			})
			if err != nil {
				t.Errorf("a client that trusts CA %d: %v", i, err)
			}
		}
	})
	t.Run("a CA that may not sign CAs cannot cross-sign", func(t *testing.T) {
		next := must.Get(New("r1", now))
		if must.Get(next.CrossSignWith(last, s, now)) || next.Bridge() != nil {
			t.Error("the new CA is cross-signed")
		}
	})
	t.Run("an expired CA cannot cross-sign", func(t *testing.T) {
		later := now.Add(caLifetime + day)
		next := must.Get(New("r1", later))
		if must.Get(next.CrossSignWith(cas[0], s, later)) {
			t.Error("the new CA is cross-signed")
		}
	})
}

// Each case edits an intermediate CA's certificate. The case's name is a part of the expected error, or is empty if the
// CA must be accepted.
func TestUnusableCAsAreRejected(t *testing.T) {
	s, _ := subject("kms.example")
	s.Region = "r1"
	for want, edit := range map[string]func(*x509.Certificate){
		"":                      func(c *x509.Certificate) { c.NotAfter = now.Add(30 * day) }, // just long enough
		"at least 30 more days": func(c *x509.Certificate) { c.NotAfter = now.Add(30*day - time.Second) },
		"not valid yet":         func(c *x509.Certificate) { c.NotBefore = now.Add(time.Second) },
		"not permitted":         func(c *x509.Certificate) { c.PermittedDNSDomains = []string{"other.example"} },
		"is not a CA": func(c *x509.Certificate) {
			c.IsCA = false
			c.MaxPathLenZero = false
		},
		"incompatible key usag": func(c *x509.Certificate) {
			c.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}
		},
	} {
		ca, err := intermediate(edit)
		if err == nil {
			_, err = ca.Issue(s, now, Lifetime)
			err = cmp.Or(ca.CheckUsable(now), err)
		}
		if want == "" && err != nil {
			t.Errorf("a usable CA is rejected: %v", err)
		}
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got the error %v, want %q", err, want)
		}
	}
}

func TestChainOfACAMustEndAtItsOwnRoot(t *testing.T) {
	ca := must.Get(intermediate(func(*x509.Certificate) {}))
	other := must.Get(New("other", now))
	for want, chain := range map[string][]byte{
		"append the certificate of": Encode(ca.Certificate()),
		"which did not sign it":     Encode(ca.Certificate(), ca.Root(), other.Root()),
	} {
		if err := must.Get(Parse(chain, must.Get(ca.Key()), nil)).CheckUsable(now); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

// Renew must replace a node's certificate when that is needed, and only then. Each step starts from the result of the
// previous one.
func TestRenewals(t *testing.T) {
	dir := t.TempDir()
	ca := must.Get(intermediate(func(*x509.Certificate) {}))
	theirs := must.Get(New("theirs", now))
	s, key := subject("balancer.example")
	r := &Renewer{Use: API, CertFile: filepath.Join(dir, "api.pem"), CAFile: filepath.Join(dir, "ca.crt"), DataDir: dir}
	installForeignCertificate := func() {
		must.Get(0, os.WriteFile(r.CertFile, slices.Concat(key, Encode(must.Get(theirs.Issue(s, now, day))...)), 0o600))
	}
	installForeignCertificate()
	for _, step := range []struct {
		why   string
		after time.Duration
		host  string
		force bool
		want  Outcome
	}{
		{"the CA has changed", 0, "Host.Example.", false, Renewed},
		{"30 days are left", 60 * day, "Host.Example.", false, Fresh},
		{"less than 30 days are left", 60*day + time.Second, "Host.Example.", false, Renewed},
		{"the clock was set back", day, "Host.Example.", false, Renewed},
		{"the host has a new address", day, "fd00:0::1", false, Renewed},
		{"nothing has changed", day, "fd00:0::1", false, Fresh},
		{"the operator forces it", day, "fd00:0::1", true, Renewed},
		{"the certificate has expired", 350 * day, "fd00:0::1", false, Renewed},
		{"it already lasts as long as its CA", 351 * day, "fd00:0::1", false, Fresh},
	} {
		before := must.Get(os.ReadFile(r.CertFile))
		r.Subject.Hosts = []string{step.host}
		got := must.Get(r.Renew(ca, Encode(ca.Root()), now.Add(step.after), step.force))
		if got != step.want {
			t.Errorf("%s: got the outcome %d, want %d", step.why, got, step.want)
		}
		if isUnchanged := bytes.Equal(before, must.Get(os.ReadFile(r.CertFile))); isUnchanged != (got == Fresh) {
			t.Errorf("%s: the outcome is %d, but the file is unchanged: %t", step.why, got, isUnchanged)
		}
	}
	leaf := must.Get(tls.LoadX509KeyPair(r.CertFile, r.CertFile)).Leaf
	if want := []string{"balancer.example", "fd00::1"}; !slices.Equal(Hosts(leaf), want) {
		t.Errorf("the last certificate is for %v, want %v", Hosts(leaf), want)
	}
	if !leaf.NotAfter.Equal(ca.NotAfter()) {
		t.Errorf("the last certificate expires at %v, want with its CA at %v", leaf.NotAfter, ca.NotAfter())
	}
	if !must.Get(ReadFile(r.CAFile))[0].Equal(ca.Root()) {
		t.Error("the CA file does not start with the CA's root")
	}

	// A certificate that the operator installs later is left alone, even by a forced renewal.
	installForeignCertificate()
	if got := must.Get(r.Renew(ca, nil, now, true)); got != Foreign {
		t.Errorf("with the operator's own certificate, got the outcome %d, want Foreign", got)
	}
	if !theirs.Signed(must.Get(ReadFile(r.CertFile))[0]) {
		t.Error("the operator's own certificate is replaced")
	}
}

func TestExpiredCAIssuesNoCertificate(t *testing.T) {
	ca := must.Get(intermediate(func(*x509.Certificate) {}))
	s, _ := subject("kms.example")
	if _, err := ca.Issue(s, ca.NotAfter().Add(-time.Second), Lifetime); err != nil {
		t.Errorf("a second before the CA expires: %v", err)
	}
	const want = "the CA expired on 2031-01-01"
	for _, at := range []time.Time{ca.NotAfter(), ca.NotAfter().Add(day)} {
		if chain, err := ca.Issue(s, at, Lifetime); chain != nil || fmt.Sprint(err) != want {
			t.Errorf("at %v: got %d certificates and the error %v, want only %q", at, len(chain), err, want)
		}
	}
}

func TestKeyMustBeInPEM(t *testing.T) {
	_, text := subject()
	if _, err := ParseKey(text); err != nil {
		t.Errorf("a key in PEM: %v", err)
	}
	block, _ := pem.Decode(text)
	const want = "no PEM key found"
	for name, input := range map[string][]byte{"nothing": nil, "DER": block.Bytes, "truncated PEM": text[:len(text)/2]} {
		if key, err := ParseKey(input); key != nil || fmt.Sprint(err) != want {
			t.Errorf("%s: got the error %v, want only %q", name, err, want)
		}
	}
}

// To make the writes fail, the test uses a missing directory. A read-only one would not stop the user root.
func TestRenewerReportsADirectoryThatItCannotWriteTo(t *testing.T) {
	dir := t.TempDir()
	missing := filepath.Join(dir, "missing")
	writable := filepath.Join(dir, "cert.pem")
	unwritable := filepath.Join(missing, "cert.pem")
	cannotWrite := "the server cannot write to " + missing
	for name, tc := range map[string]struct {
		renewer Renewer
		want    string // the start of the error
	}{
		"both are writable":           {Renewer{CertFile: writable, CAFile: writable}, "<nil>"},
		"there is no CA file":         {Renewer{CertFile: writable}, "<nil>"},
		"the certificate's directory": {Renewer{CertFile: unwritable, CAFile: writable}, cannotWrite},
		"the CA file's directory":     {Renewer{CertFile: writable, CAFile: unwritable}, cannotWrite},
	} {
		if err := tc.renewer.CheckWritable(); !strings.HasPrefix(fmt.Sprint(err), tc.want) {
			t.Errorf("%s: got the error %v, want %s", name, err, tc.want)
		}
	}
}

// A region that was created with a fast clock must work once that clock is corrected.
func TestNewCAIsBackdatedByTwoDays(t *testing.T) {
	if got, want := must.Get(New("root", now)).Root().NotBefore, now.AddDate(0, 0, -2); !got.Equal(want) {
		t.Errorf("the CA is valid from %v, want %v", got, want)
	}
}

// A certificate must be valid at once on a host whose clock is up to an hour slow.
func TestCertificateIsBackdatedByAnHour(t *testing.T) {
	s, _ := subject("kms.example")
	cert := must.Get(must.Get(New("root", now)).Issue(s, now, Lifetime))[0]
	if want := now.Add(-time.Hour); !cert.NotBefore.Equal(want) {
		t.Errorf("the certificate is valid from %v, want %v", cert.NotBefore, want)
	}
}
