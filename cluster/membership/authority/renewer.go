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

// renewBefore is how long before its expiry a certificate is renewed.
const renewBefore = 30 * day

// Use says which certificates a CA issues.
type Use string

// A region has one CA for its nodes and one for its API.
const (
	Nodes Use = "nodes"
	API   Use = "api"
)

// Renewer renews one of a node's certificates in place, in the file that the node's configuration names.
type Renewer struct {
	Use      Use
	CertFile string
	CAFile   string  // kept up to date with the CAs to trust; empty if there is no such file
	DataDir  string  // holds the renewal record
	Subject  Subject // Key is ignored: the key of the current certificate is used
}

// renewalRecord is stored in the data directory and describes the last certificate that the node obtained.
type renewalRecord struct {
	Authority []byte   `json:"authority"` // the fingerprint of the issuing CA
	Hosts     []string `json:"hosts"`     // from the configuration; other hosts are the operator's and are kept
}

func recordPath(dataDir string, use Use) string { return filepath.Join(dataDir, "renews-"+string(use)) }

// IsAutoRenewed reports whether the node with this data directory renews the certificate itself. Such a node must be
// allowed to start with an expired certificate.
func IsAutoRenewed(dataDir string, use Use) bool {
	_, err := os.Stat(recordPath(dataDir, use))
	return err == nil
}

// RecordIssuer writes the renewal record: the fingerprint of the CA that issued the certificate, and the configured
// hosts.
func (r *Renewer) RecordIssuer(fingerprint []byte) error {
	text, err := json.Marshal(renewalRecord{fingerprint, canonicalHosts(r.Subject.Hosts)})
	if err != nil {
		return err
	}
	return writeIfChanged(recordPath(r.DataDir, r.Use), text)
}

// readRecord returns the renewal record, or the zero value if there is none.
func (r *Renewer) readRecord() (last renewalRecord, err error) {
	path := recordPath(r.DataDir, r.Use)
	text, err := bounded.ReadFile(path, bounded.MaxConfigBytes)
	if errors.Is(err, fs.ErrNotExist) {
		return last, nil
	}
	if err == nil && json.Unmarshal(text, &last) != nil {
		err = fmt.Errorf("%s is corrupt: remove it", path)
	}
	return last, err
}

// CheckWritable returns an error if the process cannot write to the directory of the certificate file or of the CA
// file.
func (r *Renewer) CheckWritable() error {
	for _, file := range []string{r.CertFile, r.CAFile} {
		if err := unix.Access(filepath.Dir(file), unix.W_OK); err != nil && file != "" {
			return fmt.Errorf("the server cannot write to %s (%w): make the server's user the owner of the directory, "+
				"and under systemd install this build's unit file", filepath.Dir(file), err)
		}
	}
	return nil
}

// Outcome is the result of Renew.
type Outcome int

// The outcomes.
const (
	Fresh   Outcome = iota // the certificate was not replaced
	Renewed                // the file has a new certificate
	Foreign                // the operator has installed an API certificate from another CA, and must renew it
)

// Renew issues a new certificate if the current one expires soon, lacks a configured host, has a host that is no longer
// configured, or comes from an earlier CA, or if force is set. Hosts that the operator added to the certificate are
// kept. Renew also writes trusted to CAFile, if that is set.
//
// If the operator has installed an API certificate from another CA since ca last issued one, Renew changes nothing and
// returns Foreign, even if force is set.
func (r *Renewer) Renew(ca *CA, trusted []byte, now time.Time, force bool) (Outcome, error) {
	old, errOld := ReadFile(r.CertFile)
	last, errLast := r.readRecord()
	if err := errors.Join(errOld, errLast); err != nil {
		return Fresh, err
	}
	cert := old[0]
	sameCA := bytes.Equal(last.Authority, Fingerprint(ca.Certificate()))
	if r.Use == API && sameCA && !ca.Signed(cert) {
		return Foreign, nil
	}
	// Create the record before touching the files: after a crash they may not match each other, and the node must still
	// be allowed to start.
	if !IsAutoRenewed(r.DataDir, r.Use) {
		if err := writeIfChanged(recordPath(r.DataDir, r.Use), []byte("{}")); err != nil {
			return Fresh, err
		}
	}
	if r.CAFile != "" {
		if err := replaceCertificates(r.CAFile, trusted); err != nil {
			return Fresh, err
		}
	}
	s := r.Subject
	operatorHosts := slices.DeleteFunc(Hosts(cert), func(host string) bool { return slices.Contains(last.Hosts, host) })
	s.Key = cert.PublicKey
	s.Hosts = canonicalHosts(append(operatorHosts, s.Hosts...))
	if !force && sameCA && ca.Signed(cert) && slices.Equal(s.Hosts, Hosts(cert)) && !isRenewalDue(cert, ca, now) {
		return Fresh, nil
	}
	next, err := ca.Issue(s, now, Lifetime)
	if err == nil {
		err = replaceCertificates(r.CertFile, Encode(next...))
	}
	if err != nil {
		return Fresh, err
	}
	return Renewed, r.RecordIssuer(Fingerprint(ca.Certificate()))
}

// isRenewalDue reports whether a new certificate would have better dates. That is so if cert expires soon and the CA
// outlives it, or if cert is not valid yet, which means that a wrong clock issued it.
func isRenewalDue(cert *x509.Certificate, ca *CA, now time.Time) bool {
	return now.Before(cert.NotBefore) || cert.NotAfter.Sub(now) < renewBefore && cert.NotAfter.Before(ca.NotAfter())
}

// replaceCertificates replaces the certificates in a PEM file and keeps its other blocks, such as a private key.
func replaceCertificates(path string, certs []byte) error {
	old, err := bounded.ReadFile(path, bounded.MaxConfigBytes)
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
	if old, err := bounded.ReadFile(path, bounded.MaxConfigBytes); err == nil && bytes.Equal(old, text) {
		return nil
	}
	return durable.WriteFile(path, text, 0o600)
}
