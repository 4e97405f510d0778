package authority

import (
	"crypto"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strings"
)

const (
	spiffeScheme = "spiffe"
	spiffeTrust  = "meridian"
)

// Subject is what a certificate says.
type Subject struct {
	Key    crypto.PublicKey
	Node   string
	Region string   // in which the certificate makes its holder that node; empty for one of the API
	Hosts  []string // names and addresses by which clients call
}

func (s Subject) template() (*x509.Certificate, error) {
	t := &x509.Certificate{
		Subject:     pkix.Name{CommonName: s.Node},
		KeyUsage:    x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
	}
	for _, host := range s.Hosts {
		if ip := net.ParseIP(host); ip != nil {
			t.IPAddresses = append(t.IPAddresses, ip)
		} else {
			t.DNSNames = append(t.DNSNames, host)
		}
	}
	if s.Region == "" {
		return t, nil
	}
	t.URIs = []*url.URL{{Scheme: spiffeScheme, Host: spiffeTrust, Path: "/" + s.Region + "/" + s.Node}}
	t.ExtKeyUsage = append(t.ExtKeyUsage, x509.ExtKeyUsageClientAuth)
	if _, _, err := NodeName(t); err != nil {
		return nil, fmt.Errorf("node id %q: %w", s.Node, err)
	}
	return t, nil
}

// Hosts returns the names and addresses of a certificate.
func Hosts(cert *x509.Certificate) []string {
	hosts := slices.Clone(cert.DNSNames)
	for _, ip := range cert.IPAddresses {
		hosts = append(hosts, ip.String())
	}
	return canonical(hosts)
}

// canonical spells and orders hosts in one way.
func canonical(hosts []string) (all []string) {
	for _, host := range hosts {
		if ip := net.ParseIP(host); ip != nil {
			host = ip.String()
		}
		all = append(all, strings.TrimSuffix(strings.ToLower(host), "."))
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// NodeName reads the one URI of a node certificate.
func NodeName(cert *x509.Certificate) (region, id string, err error) {
	if len(cert.URIs) != 1 {
		return "", "", fmt.Errorf("certificate has %d URIs, a node's has exactly one", len(cert.URIs))
	}
	u := cert.URIs[0]
	parts := strings.Split(strings.TrimPrefix(u.Path, "/"), "/")
	if u.Scheme != spiffeScheme || u.Host != spiffeTrust || len(parts) != 2 || parts[0] == "" || parts[1] == "" ||
		u.RawQuery != "" || u.Fragment != "" || u.User != nil {
		return "", "", fmt.Errorf("certificate URI %q is not spiffe://meridian/<region>/<node id>", u)
	}
	return parts[0], parts[1], nil
}
