package authority

import (
	"bytes"
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

var now = time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func subject(hosts ...string) (Subject, []byte) {
	key, text, err := NewKey()
	return Subject{Key: must(key, err).Public(), Node: "n1", Hosts: hosts}, text
}

// intermediate is a company's issuing authority below a root of its own, as read from files.
func intermediate(edit func(*x509.Certificate)) (*CA, error) {
	root := must(New("root", now))
	s, key := subject()
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: "issuing"}, NotBefore: now, NotAfter: now.AddDate(1, 0, 0), IsCA: true, BasicConstraintsValid: true, MaxPathLenZero: true,
	}
	edit(template)
	return Parse(Encode(must(root.sign(template, s.Key)), root.Root()), key, nil)
}

func TestClientsOfEarlierAuthoritiesGoOn(t *testing.T) {
	s, _ := subject("kms.example")
	line := []*CA{must(New("r1", now)), must(New("r1", now)), must(intermediate(func(*x509.Certificate) {}))}
	line = append(line, must(Parse(line[2].Chain(), must(line[2].Key()), nil))) // the same once more
	for i, next := range line[1:] {
		if !must(next.CrossSignWith(line[i], s, now)) {
			t.Fatalf("authority %d does not vouch for the next", i)
		}
	}
	last := must(Parse(line[3].Chain(), must(line[3].Key()), line[3].Bridge()))
	chain := must(last.Issue(s, now, Lifetime))
	for i, trusted := range line {
		if _, err := chain[0].Verify(x509.VerifyOptions{DNSName: "kms.example", Roots: Pool(trusted.Root()), Intermediates: Pool(chain[1:]...), CurrentTime: now}); err != nil {
			t.Errorf("a client of authority %d: %v", i, err)
		}
	}
	if next := must(New("r1", now)); must(next.CrossSignWith(last, s, now)) || next.Bridge() != nil {
		t.Error("an authority that may sign no other vouches for one")
	}
	if later := now.Add(caLifetime + day); must(must(New("r1", later)).CrossSignWith(line[0], s, later)) {
		t.Error("an authority that has ended vouches for one")
	}
}

func TestAuthoritiesThatWillNotDo(t *testing.T) {
	s, _ := subject("kms.example")
	s.Region = "r1"
	for want, edit := range map[string]func(*x509.Certificate){
		"<nil>":                 func(c *x509.Certificate) { c.NotAfter = now.Add(30 * day) },
		"at least 30 more days": func(c *x509.Certificate) { c.NotAfter = now.Add(30*day - time.Second) },
		"not valid yet":         func(c *x509.Certificate) { c.NotBefore = now.Add(time.Second) },
		"is not a CA":           func(c *x509.Certificate) { c.IsCA, c.MaxPathLenZero = false, false },
		"incompatible key usag": func(c *x509.Certificate) { c.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth} },
		"not permitted":         func(c *x509.Certificate) { c.PermittedDNSDomains = []string{"other.example"} },
	} {
		ca, err := intermediate(edit)
		if err == nil {
			_, err = ca.Issue(s, now, Lifetime)
			err = cmp.Or(ca.CheckUsable(now), err)
		}
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

func TestChainsGoUpToTheirRoot(t *testing.T) {
	ca, other := must(intermediate(func(*x509.Certificate) {})), must(New("other", now))
	for want, chain := range map[string][]byte{
		"append the certificate of": Encode(ca.Certificate()),
		"which did not sign it":     Encode(ca.Certificate(), ca.Root(), other.Root()),
	} {
		if err := must(Parse(chain, must(ca.Key()), nil)).CheckUsable(now); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

func TestRenewals(t *testing.T) {
	dir := t.TempDir()
	ca, theirs := must(intermediate(func(*x509.Certificate) {})), must(New("theirs", now))
	s, key := subject("balancer.example")
	r := &Renewer{Use: API, CertFile: filepath.Join(dir, "api.pem"), CAFile: filepath.Join(dir, "ca.crt"), DataDir: dir}
	putTheirs := func() {
		must(0, os.WriteFile(r.CertFile, slices.Concat(key, Encode(must(theirs.Issue(s, now, day))...)), 0o600))
	}
	putTheirs()
	for _, step := range []struct {
		why   string
		after time.Duration
		host  string
		force bool
		want  Outcome
	}{
		{"the authority is new", 0, "Host.Example.", false, Renewed},
		{"30 days are left", 60 * day, "Host.Example.", false, Fresh},
		{"less is", 60*day + time.Second, "Host.Example.", false, Renewed},
		{"the clock was wrong", day, "Host.Example.", false, Renewed},
		{"the host has moved", day, "fd00:0::1", false, Renewed},
		{"nothing is new", day, "fd00:0::1", false, Fresh},
		{"the operator wants it", day, "fd00:0::1", true, Renewed},
		{"it has run out", 350 * day, "fd00:0::1", false, Renewed},
		{"it ends with its authority", 351 * day, "fd00:0::1", false, Fresh},
	} {
		before := must(os.ReadFile(r.CertFile))
		r.Subject.Hosts = []string{step.host}
		got := must(r.Renew(ca, Encode(ca.Root()), now.Add(step.after), step.force))
		if got != step.want || bytes.Equal(before, must(os.ReadFile(r.CertFile))) != (got == Fresh) {
			t.Errorf("%s: outcome %d, want %d", step.why, got, step.want)
		}
	}
	leaf := must(tls.LoadX509KeyPair(r.CertFile, r.CertFile)).Leaf
	if !slices.Equal(Hosts(leaf), []string{"balancer.example", "fd00::1"}) || !leaf.NotAfter.Equal(ca.NotAfter()) || !must(ReadFile(r.CAFile))[0].Equal(ca.Root()) {
		t.Errorf("the last one is for %v until %v", Hosts(leaf), leaf.NotAfter)
	}
	if putTheirs(); must(r.Renew(ca, nil, now, true)) != Foreign || !theirs.Signed(must(ReadFile(r.CertFile))[0]) {
		t.Error("the operator's own certificate is replaced")
	}
}
