package cli

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"strings"
	"syscall"
	"time"

	"meridian/cluster/api/client"
	"meridian/cluster/protocol"
)

// apiPort is the default port of listen.api.
const apiPort = "9410"

// wrongPortText explains an error that shows that the endpoint is reachable but is not what the client expects: a
// mismatch between TLS and plain HTTP, a node's cluster listener, or an untrusted certificate. It returns false for
// other errors.
func wrongPortText(err error) (string, bool) {
	var unknownCA x509.UnknownAuthorityError
	var wrongName x509.HostnameError
	var invalid x509.CertificateInvalidError
	endpoint := failedEndpoint(err)
	node, certificate := rejectedNodeCertificate(err)
	// A node certificate with host names may serve the API too.
	if errors.As(err, &wrongName) && (node == "" || hasHostNames(wrongName.Certificate)) {
		return fmt.Sprintf(
			"The certificate of %s is for other host names: %s. Use one of those names in the endpoint, "+
				"or give the node a certificate for this name",
			endpoint, wrongName.Error()), true
	}
	if node != "" && (!hasHostNames(certificate) || requestsClientCert(endpoint)) {
		text := fmt.Sprintf("%s is the cluster listener of node %s (listen.cluster), which only serves other nodes. "+
			"The API is on listen.api, port %s by default", endpoint, node, apiPort)
		if errors.As(err, &unknownCA) {
			text += ". If this endpoint is the API, the trusted CA (ca_file, --ca) belongs to another region"
		}
		return text, true
	}
	switch {
	case errors.As(err, &unknownCA):
		return fmt.Sprintf("The certificate of %s is signed by an untrusted CA. Specify the CA with --ca FILE, "+
			"MERIDIAN_CA_FILE, or ca_file in a regions file; for a trusted region, run meridian region trust to "+
			"accept its new CA", endpoint), true
	case errors.As(err, &invalid) && invalid.Reason == x509.Expired:
		return fmt.Sprintf("The certificate of %s is not valid: %s. Check this host's clock. To replace an expired CA, "+
			"run meridian cluster authority import on a node's host, without --endpoint. See "+
			"docs/runbooks/certificate-ends.md", endpoint, invalid.Error()), true
	case errors.As(err, &invalid):
		return fmt.Sprintf("The certificate of %s is not valid: %s", endpoint, invalid.Error()), true
	case isClientCertRequired(err):
		return fmt.Sprintf(
			"%s requires a client certificate, as listen.cluster does. The API does not require one; it "+
				"is on listen.api, port %s by default", endpoint, apiPort), true
	case wasResetByTLSServer(err, endpoint), client.IsTLSMismatch(err) && strings.HasPrefix(endpoint, "http://"):
		return fmt.Sprintf("%s uses TLS. If it is the API (listen.api, port %s by default), use https://%s",
			endpoint, apiPort, strings.TrimPrefix(endpoint, "http://")), true
	}
	if !client.IsTLSMismatch(err) {
		return "", false
	}
	return fmt.Sprintf("%s does not use TLS. The API serves TLS on listen.api, port %s by default; for plain HTTP "+
		"(listen.http), use http://%s",
		endpoint, apiPort, strings.TrimPrefix(endpoint, "https://")), true
}

func hasHostNames(c *x509.Certificate) bool { return len(c.DNSNames)+len(c.IPAddresses) > 0 }

// probeTimeout limits a TLS probe of an endpoint.
const probeTimeout = 2 * time.Second

// wasResetByTLSServer reports whether a plain HTTP connection was reset by a server that expects TLS. Such a server may
// reset the connection before the client has read its error. To find out, the function tries a TLS handshake with the
// endpoint and sends no data.
func wasResetByTLSServer(err error, endpoint string) bool {
	host, plain := strings.CutPrefix(endpoint, "http://")
	if !plain || !errors.Is(err, syscall.ECONNRESET) && !errors.Is(err, io.EOF) && !errors.Is(err, syscall.EPIPE) {
		return false
	}
	found := false
	conn, err := tls.DialWithDialer(&net.Dialer{Timeout: probeTimeout}, "tcp", host, &tls.Config{
		InsecureSkipVerify: true, // the server's identity does not matter here
		VerifyConnection: func(tls.ConnectionState) error {
			found = true
			return nil
		},
	})
	if err == nil {
		_ = conn.Close() // nothing was written to it
	}
	return found
}

// requestsClientCert reports whether an endpoint asks for a client certificate, which tells the cluster listener from
// the API when both present a node's certificate. It starts a TLS handshake, and sends no certificate and no data.
func requestsClientCert(endpoint string) bool {
	host, isTLS := strings.CutPrefix(endpoint, "https://")
	if !isTLS {
		return false
	}
	requested := false
	conn, err := tls.DialWithDialer(&net.Dialer{Timeout: probeTimeout}, "tcp", host, &tls.Config{
		InsecureSkipVerify: true, // the server's identity does not matter here
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			requested = true
			return new(tls.Certificate), nil
		},
	})
	if err == nil {
		_ = conn.Close() // nothing was written to it
	}
	return requested
}

// failedEndpoint returns the first endpoint in err that did not respond, or "the endpoint" if err names none.
func failedEndpoint(err error) string {
	if failed, ok := errors.AsType[*client.TransportError](err); ok {
		return failed.Endpoint
	}
	return "the endpoint"
}

// rejectedNodeCertificate returns a node's id and its certificate if err is the failure to verify that certificate, and
// "" otherwise.
func rejectedNodeCertificate(err error) (string, *x509.Certificate) {
	var verifyErr *tls.CertificateVerificationError
	if !errors.As(err, &verifyErr) || len(verifyErr.UnverifiedCertificates) == 0 {
		return "", nil
	}
	certificate := verifyErr.UnverifiedCertificates[0]
	for _, id := range certificate.URIs {
		_, node, ok := strings.Cut(strings.TrimPrefix(id.Path, "/"), "/")
		if ok && id.Scheme == "spiffe" && id.Host == "meridian" {
			return node, certificate
		}
	}
	return "", nil
}

// isClientCertRequired reports whether the server aborted the handshake because it requires a client certificate (RFC
// 8446, section 6: bad_certificate or certificate_required).
func isClientCertRequired(err error) bool {
	var alert tls.AlertError
	return errors.As(err, &alert) && (alert == 42 || alert == 116)
}

// PortHint suggests the API's default port if the failed endpoint has no port, and so used its scheme's. Otherwise it
// returns "".
func PortHint(err error) string {
	endpoint := failedEndpoint(err)
	u, parseErr := url.Parse(endpoint)
	if parseErr != nil || u.Host == "" || u.Port() != "" {
		return ""
	}
	return fmt.Sprintf("; the endpoint has no port, and a node listens on %s:%s by default", endpoint, apiPort)
}

// notAPIHint returns advice for a response that did not come from the API.
func notAPIHint(e *client.Error) string {
	switch e.Details.Reason {
	case protocol.ReasonTLSRequired:
		return "The endpoint uses TLS: use https://" + strings.TrimPrefix(e.Endpoint, "http://")
	case protocol.ReasonOpsListener:
		return "The API port is " + apiPort + " by default; this endpoint is for meridian status --ops " + e.Endpoint
	}
	return "Check --endpoint or the regions file: the API is on listen.api, port " + apiPort + " by default"
}
