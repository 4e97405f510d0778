package client

import (
	"crypto/x509"
	"errors"
	"io"
	"net"
	"net/http"
	"slices"
	"time"
)

// ErrUnreachable matches the error of a call for which every endpoint of the region was tried and none could serve:
// each failed to connect, broke the connection, timed out, had an expired certificate, or responded with status 502,
// 503 or 504. It does not match after any other response, including throttling, nor after an untrusted certificate or
// another TLS mistake, nor if the caller's context ended the call.
var ErrUnreachable = errors.New("the region is unreachable")

var (
	// errRejected tags the error of a response whose status was a definite rejection, but whose body did not arrive.
	errRejected = errors.New("the request was rejected")
	// errNoRoute tags the error of an HTTP proxy that could not connect to the endpoint.
	errNoRoute = errors.New("the proxy cannot reach the endpoint")
)

// isUnavailableStatus reports whether an HTTP status says that a node cannot serve, or that a proxy or load balancer
// cannot reach a node.
func isUnavailableStatus(status int) bool {
	return status == http.StatusServiceUnavailable ||
		status == http.StatusBadGateway ||
		status == http.StatusGatewayTimeout
}

// isOutage reports whether the error of one attempt shows that the endpoint is down, as opposed to a definite response
// or a mistake in the configuration.
func isOutage(err error) bool {
	if apiErr, ok := errors.AsType[*Error](err); ok {
		return isUnavailableStatus(apiErr.Status)
	}
	if !errors.As(err, new(*TransportError)) || errors.Is(err, errRejected) || IsTLSMismatch(err) {
		return false
	}
	if isCertificateExpired(err) {
		return true
	}
	if opErr, ok := errors.AsType[*net.OpError](err); ok {
		isTLSAlert := opErr.Op == "remote error" || opErr.Op == "local error" // crypto/tls exports no type for them
		return !isTLSAlert
	}
	if !errors.Is(err, errNotConnected) {
		return true // an established connection broke or timed out
	}
	return isTimeout(err) || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, errNoRoute)
}

// isCertificateExpired reports whether a handshake failed because the server's certificate, or a CA above it, has
// expired. crypto/x509 gives the same reason for a certificate that is not valid yet, which points to a wrong clock.
func isCertificateExpired(err error) bool {
	invalid, ok := errors.AsType[x509.CertificateInvalidError](err)
	return ok && invalid.Reason == x509.Expired && time.Now().After(invalid.Cert.NotAfter)
}

func areOutages(failures []error) bool {
	return !slices.ContainsFunc(failures, func(err error) bool { return !isOutage(err) })
}

func isTimeout(err error) bool {
	netErr, ok := errors.AsType[net.Error](err)
	return ok && netErr.Timeout()
}

// joinFailures joins the errors of the attempts at all endpoints. If each is an outage, the result also matches
// ErrUnreachable.
func joinFailures(failures []error) error {
	joined := errors.Join(failures...)
	if !areOutages(failures) {
		return joined
	}
	if mayBeLostAttempt(failures) {
		joined = &taggedError{errLostAttempt, joined}
	}
	return &taggedError{ErrUnreachable, joined}
}
