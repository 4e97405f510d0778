package conns

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
)

// FailureReason says why a TLS handshake has failed.
type FailureReason string

// The reasons for a failed handshake. Health checks that accept the certificate, or never see it, cause neither of the
// first two.
const (
	CertificateRejected FailureReason = "certificate" // the client responded to the certificate with an alert
	HungUp              FailureReason = "hung_up"     // the client got the certificate and left silently, as Node.js does
	NoHello             FailureReason = "no_hello"    // the server sent nothing, as in a TCP health check
	OtherFailure        FailureReason = "other"       // such as plain HTTP, an old TLS version, a reset or a timeout
)

// FailureReasons lists every FailureReason.
var FailureReasons = []FailureReason{CertificateRejected, HungUp, NoHello, OtherFailure}

// errBadRecordMAC is the result of OpenSSL's alert in TLS 1.3, which some versions send unencrypted.
const errBadRecordMAC = tls.AlertError(20)

// HandshakeFailure returns why the handshake of a closed connection has failed. It returns "" if the handshake has
// succeeded, or the connection does not use TLS on a guard's Listener.
func HandshakeFailure(closed net.Conn) FailureReason {
	c := unwrapConn(closed)
	secured, isTLS := closed.(*tls.Conn)
	if c == nil || !isTLS || c.sawRequest.Load() {
		return ""
	}
	err := secured.Handshake() // returns the earlier result
	alert, _ := errors.AsType[*net.OpError](err)
	switch {
	case err == nil:
		// Some clients check the certificate only after the handshake. Unlike health checks, they negotiate HTTP.
		if secured.ConnectionState().NegotiatedProtocol != "" && !c.readBroke.Load() {
			return HungUp
		}
		return ""
	case c.inHandshake.Load():
		return NoHello
	case errors.Is(err, io.EOF):
		return HungUp
	// crypto/tls does not export the type of its alerts.
	case alert != nil && (alert.Op == "remote error" || alert.Err.Error() == errBadRecordMAC.Error()):
		return CertificateRejected
	}
	return OtherFailure
}
