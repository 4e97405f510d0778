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
	"meridian/cluster/api/protocol"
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
	if errors.As(err, &wrongName) { // on either listener, the name has to be fixed first
		return fmt.Sprintf("The certificate of %s is for other names: %s. "+
			"Use one of those in the endpoint, or give the node a certificate with this one",
			endpoint, wrongName.Error()), true
	}
	if node := clusterListenerNode(err); node != "" {
		text := fmt.Sprintf("%s is the cluster listener of node %s (listen.cluster), for other nodes alone. "+
			"The API is on its listen.api, port %s unless configured", endpoint, node, apiPort)
		if errors.As(err, &unknownCA) {
			text += ". If it is the API, the authority that is trusted here (ca_file, --ca) is that of another region"
		}
		return text, true
	}
	switch {
	case errors.As(err, &unknownCA):
		return fmt.Sprintf("The certificate of %s is from an authority that is not trusted here. "+
			"Name the authority that signed it: --ca FILE or MERIDIAN_CA_FILE, or ca_file in a file of regions; "+
			"of a trusted region, meridian region trust takes the new one", endpoint), true
	case errors.As(err, &invalid):
		return fmt.Sprintf("The certificate of %s is not valid: %s", endpoint, invalid.Error()), true
	case isClientCertRequired(err):
		return fmt.Sprintf("%s wants a certificate of its clients, as listen.cluster does of other nodes. "+
			"The API wants none: it is on listen.api, port %s unless configured", endpoint, apiPort), true
	case wasResetByTLSServer(err, endpoint), client.IsTLSMismatch(err) && strings.HasPrefix(endpoint, "http://"):
		return fmt.Sprintf("%s speaks TLS. If it is the API (listen.api, port %s unless configured), write https://%s",
			endpoint, apiPort, strings.TrimPrefix(endpoint, "http://")), true
	}
	if !client.IsTLSMismatch(err) {
		return "", false
	}
	return fmt.Sprintf("%s does not speak TLS. The API does on listen.api, port %s unless configured; "+
		"if plain HTTP is meant (listen.http), write http://%s",
		endpoint, apiPort, strings.TrimPrefix(endpoint, "https://")), true
}

// probeTimeout limits the TLS probe of wasResetByTLSServer.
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

// failedEndpoint returns the first endpoint in err that did not respond, or "the endpoint" if err names none.
func failedEndpoint(err error) string {
	if failed, ok := errors.AsType[*client.TransportError](err); ok {
		return failed.Endpoint
	}
	return "the endpoint"
}

// clusterListenerNode returns a node's id if err is the failure to verify that node's cluster certificate, and ""
// otherwise.
func clusterListenerNode(err error) string {
	var verifyErr *tls.CertificateVerificationError
	if !errors.As(err, &verifyErr) || len(verifyErr.UnverifiedCertificates) == 0 {
		return ""
	}
	for _, id := range verifyErr.UnverifiedCertificates[0].URIs {
		_, node, ok := strings.Cut(strings.TrimPrefix(id.Path, "/"), "/")
		if ok && id.Scheme == "spiffe" && id.Host == "meridian" {
			return node
		}
	}
	return ""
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
	return fmt.Sprintf("; it names no port: %s:%s is where a node listens unless configured", endpoint, apiPort)
}

// notAPIHint returns advice for a response that did not come from the API.
func notAPIHint(e *client.Error) string {
	switch e.Details.Reason {
	case protocol.ReasonTLSRequired:
		return "It speaks TLS: write https://" + strings.TrimPrefix(e.Endpoint, "http://")
	case protocol.ReasonOpsListener:
		return "That is port " + apiPort + " unless configured; this one is for meridian status --ops " + e.Endpoint
	}
	return "Check --endpoint, or the file of regions: the API is on listen.api, port " + apiPort + " unless configured"
}
