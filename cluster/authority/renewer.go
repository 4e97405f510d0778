package authority

import (
	"bytes"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"meridian/store/bounded"
	"meridian/store/durable"
)

// renewBefore is how long before its end a certificate is renewed.
const renewBefore = 30 * day

// Use is what an authority is for.
type Use string

// The two authorities of a region.
const (
	Nodes Use = "nodes"
	API   Use = "api"
)

// Renewer keeps one certificate of a node fresh, in the file that its configuration names.
type Renewer struct {
	Use      Use
	CertFile string
	CAFile   string  // is kept at what has to be trusted; empty: none
	DataDir  string  // has the note
	Subject  Subject // but for the key, which is that of the certificate in the file
}

// note is what a node remembers of its last certificate.
type note struct {
	Authority []byte   `json:"authority"` // its fingerprint
	Hosts     []string `json:"hosts"`     // that came from the configuration; the others were the operator's, and stay
}

func notePath(dataDir string, use Use) string { return filepath.Join(dataDir, "renews-"+string(use)) }

// Renews reports whether the node of a data folder renews a certificate itself, and so has to start with one that has ended.
func Renews(dataDir string, use Use) bool {
	_, err := os.Stat(notePath(dataDir, use))
	return err == nil
}

// Note remembers that the certificate came from the authority with this fingerprint.
func (r *Renewer) Note(authority []byte) error {
	text, err := json.Marshal(note{authority, canonical(r.Subject.Hosts)})
	if err != nil {
		return err
	}
	return writeIfChanged(notePath(r.DataDir, r.Use), text)
}

func (r *Renewer) lastNote() (last note, err error) {
	path := notePath(r.DataDir, r.Use)
	text, err := bounded.ReadFile(path, bounded.Settings)
	if errors.Is(err, fs.ErrNotExist) {
		return last, nil
	}
	if err == nil && json.Unmarshal(text, &last) != nil {
		err = fmt.Errorf("%s is damaged: remove it", path)
	}
	return last, err
}

// Writable says why the files could not be replaced.
func (r *Renewer) Writable() error {
	for _, file := range []string{r.CertFile, r.CAFile} {
		if err := unix.Access(filepath.Dir(file), unix.W_OK); err != nil && file != "" {
			return fmt.Errorf("the server may not write in %s (%w): give the folder to its user, and under systemd install the unit of this build", filepath.Dir(file), err)
		}
	}
	return nil
}

// Outcome is what Renew has come to.
type Outcome int

// The outcomes.
const (
	Fresh   Outcome = iota // nothing had to be done
	Renewed                // the file has a new certificate
	Foreign                // the operator has put another's certificate in place of the API's: that is theirs to renew
)

// Renew makes a new certificate if the one in the file ends soon, is for other hosts or of an earlier authority, or if force says
// so. trusted is what CAFile is to hold.
func (r *Renewer) Renew(a *Authority, trusted []byte, now time.Time, force bool) (Outcome, error) {
	old, errOld := ReadFile(r.CertFile)
	last, errLast := r.lastNote()
	if err := errors.Join(errOld, errLast); err != nil {
		return Fresh, err
	}
	cert := old[0]
	known := bytes.Equal(last.Authority, Fingerprint(a.Certificate()))
	if r.Use == API && known && !a.Signed(cert) {
		return Foreign, nil
	}
	if !Renews(r.DataDir, r.Use) { // first: after a crash the files may not fit each other
		if err := writeIfChanged(notePath(r.DataDir, r.Use), []byte("{}")); err != nil {
			return Fresh, err
		}
	}
	if r.CAFile != "" {
		if err := replaceCertificates(r.CAFile, trusted); err != nil {
			return Fresh, err
		}
	}
	s := r.Subject
	theirs := slices.DeleteFunc(Hosts(cert), func(host string) bool { return slices.Contains(last.Hosts, host) })
	s.Key, s.Hosts = cert.PublicKey, canonical(append(theirs, s.Hosts...))
	if !force && known && a.Signed(cert) && slices.Equal(s.Hosts, Hosts(cert)) && !due(cert, a, now) {
		return Fresh, nil
	}
	next, err := a.Issue(s, now, Lifetime)
	if err == nil {
		err = replaceCertificates(r.CertFile, Encode(next...))
	}
	if err != nil {
		return Fresh, err
	}
	return Renewed, r.Note(Fingerprint(a.Certificate()))
}

// due reports whether another certificate would have better dates. One from the future was made by a clock that was wrong.
func due(cert *x509.Certificate, a *Authority, now time.Time) bool {
	return now.Before(cert.NotBefore) || cert.NotAfter.Sub(now) < renewBefore && cert.NotAfter.Before(a.End())
}

// replaceCertificates leaves a key that lies in the same file.
func replaceCertificates(path string, certs []byte) error {
	old, err := bounded.ReadFile(path, bounded.Settings)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	for block, rest := pem.Decode(old); block != nil; block, rest = pem.Decode(rest) {
		if block.Type != certificateBlock {
			certs = slices.Concat(certs, pem.EncodeToMemory(block))
		}
	}
	return writeIfChanged(path, certs)
}

func writeIfChanged(path string, text []byte) error {
	if old, err := bounded.ReadFile(path, bounded.Settings); err == nil && bytes.Equal(old, text) {
		return nil
	}
	return durable.WriteFile(path, text, 0o600)
}
