package authority

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"meridian/store/durable/durabletest"
	"meridian/store/storetest/memdir"
	"meridian/store/storetest/must"
)

// newRenewer returns a Renewer without a renewal record, whose files have a certificate from ca for old.example.
func newRenewer(t *testing.T, ca *CA) *Renewer {
	dir := memdir.New(t)
	s, _ := subject("old.example")
	r := &Renewer{
		Use:      API,
		CertFile: filepath.Join(dir, "api.pem"),
		CAFile:   filepath.Join(dir, "ca.crt"),
		DataDir:  dir,
		Subject:  s,
	}
	must.Get(0, os.WriteFile(r.CertFile, Encode(must.Get(ca.Issue(s, now, Lifetime))...), 0o600))
	must.Get(0, os.WriteFile(r.CAFile, Encode(ca.Root()), 0o600))
	return r
}

// The region has a new CA, and the node a new host name. The renewal stops after each of its writes in turn. The next
// attempt must finish it, and must not take the old certificate or the old host name for the operator's.
func TestInterruptedRenewalIsFinishedByTheNextOne(t *testing.T) {
	old := must.Get(New("old", now))
	ca := must.Get(New("new", now))
	trusted := Encode(ca.Root(), old.Root())
	durabletest.FailEachSync(t, func(t *testing.T, fault *durabletest.Fault) {
		r := newRenewer(t, old)
		must.Get(0, r.RecordIssuer(Fingerprint(old.Certificate())))
		r.Subject.Hosts = []string{"new.example"}
		fault.Run(func() error {
			_, err := r.Renew(ca, trusted, now, false)
			return err
		})
		if IssuersEnd(must.Get(ReadFile(r.CertFile)), must.Get(ReadFile(r.CAFile))).IsZero() {
			t.Error("the CA file lacks the issuer of the node's certificate")
		}

		outcome := must.Get(r.Renew(ca, trusted, now, false))
		cert := must.Get(ReadFile(r.CertFile))[0]
		if !ca.Signed(cert) {
			t.Errorf("the next attempt has the outcome %d, and leaves the old CA's certificate in place", outcome)
		}
		if got := Hosts(cert); !slices.Equal(got, r.Subject.Hosts) {
			t.Errorf("the certificate is for %v, want %v", got, r.Subject.Hosts)
		}
	})
}

// An interrupted renewal can leave files that do not match each other. Only a node with a renewal record may start
// with such files, so the record must exist from the first write on.
func TestFirstRenewalCreatesItsRecordBeforeAnyOtherFile(t *testing.T) {
	old := must.Get(New("old", now))
	ca := must.Get(New("new", now))
	durabletest.FailEachSync(t, func(t *testing.T, fault *durabletest.Fault) {
		r := newRenewer(t, old)
		fault.Run(func() error {
			_, err := r.Renew(ca, Encode(ca.Root()), now, false)
			return err
		})
		if !IsAutoRenewed(r.DataDir, r.Use) {
			t.Error("the node has no renewal record")
		}
	})
}
