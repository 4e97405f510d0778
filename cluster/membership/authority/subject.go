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

// Subject describes the holder of a certificate.
type Subject struct {
	Key    crypto.PublicKey
	Node   string
	Region string   // set for a node certificate; empty for an API certificate
	Hosts  []string // the DNS names and IP addresses that clients dial
}

// template returns the certificate template for s. A node certificate also gets a SPIFFE URI and client authentication.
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

// Hosts returns a certificate's DNS names and IP addresses in canonical form.
func Hosts(cert *x509.Certificate) []string {
	hosts := slices.Clone(cert.DNSNames)
	for _, ip := range cert.IPAddresses {
		hosts = append(hosts, ip.String())
	}
	return canonicalHosts(hosts)
}

// canonicalHosts returns hosts normalized, sorted and without duplicates, so that two lists can be compared.
func canonicalHosts(hosts []string) (all []string) {
	for _, host := range hosts {
		if ip := net.ParseIP(host); ip != nil {
			host = ip.String()
		}
		all = append(all, strings.TrimSuffix(strings.ToLower(host), "."))
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// NodeName returns the region and node id in a node certificate's only URI, spiffe://meridian/<region>/<node id>.
func NodeName(cert *x509.Certificate) (region, id string, err error) {
	if len(cert.URIs) != 1 {
		return "", "", fmt.Errorf("certificate has %d URIs, but a node certificate must have exactly one", len(cert.URIs))
	}
	u := cert.URIs[0]
	parts := strings.Split(strings.TrimPrefix(u.Path, "/"), "/")
	if u.Scheme != spiffeScheme || u.Host != spiffeTrust || len(parts) != 2 || parts[0] == "" || parts[1] == "" ||
		u.RawQuery != "" || u.Fragment != "" || u.User != nil {
		return "", "", fmt.Errorf("certificate URI %q is not spiffe://meridian/<region>/<node id>", u)
	}
	return parts[0], parts[1], nil
}
