package transport

import (
	"errors"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// ReasonOlderBuild is the reason that Explain gives for a peer that lacks the called RPC.
const ReasonOlderBuild = "its version is too old"

// knownFailures maps a substring of an error's text to a reason and a remedy. The text is all that gRPC preserves of
// the cause. The first match wins.
var knownFailures = []struct{ text, reason, repair string }{
	{"unknown method", ReasonOlderBuild, "upgrade that node"},
	{"connection refused", "connection refused",
		"start that node, or put its listen.cluster address into bootstrap.voters"},
	{"no such host", "no such host", "correct its host name in bootstrap.voters, or fix DNS"},
	{"no route to host", "no route to host", "check its address in bootstrap.voters, the network and the firewall"},
	{"network is unreachable", "network is unreachable",
		"check its address in bootstrap.voters and this machine's routes"},
	{"unknown authority", "bad certificate: signed by another CA",
		"give both nodes certificates from the same CA, and set listen.cluster.tls.ca to that CA's ca.crt"},
	{"expired", "bad certificate: expired or not yet valid", "renew the certificate, or correct the clocks"},
	{"certificate", "bad certificate", "bad certificate: check that both nodes use the same CA"},
	{"handshake", "TLS handshake failed",
		"check that its address in bootstrap.voters is its listen.cluster, not another listener"},
	{"first record does not look like", "not a TLS listener",
		"check that its address in bootstrap.voters is its listen.cluster, not another listener"},
	{"timeout", "no response", "check its address in bootstrap.voters, the network and the firewall"},
}

const sameVotersAdvice = "make bootstrap.voters the same on every node"

// Explain turns the error of an internode call into a reason and a remedy that applies while a region is being
// bootstrapped. For a known cause the reason is short and always the same; otherwise it is the error's text.
func Explain(err error) (reason, repair string) {
	text := status.Convert(err).Message()
	// This is our own ErrPeer message, which already says it all: the peer's certificate names another node.
	if _, other, ok := strings.Cut(text, "transport: peer refused: node "); ok {
		other = strings.ReplaceAll(strings.TrimSuffix(other, `"`), `\"`, `"`)
		return "node " + other, "check the addresses in bootstrap.voters: a different node is listening at this address"
	}
	for _, f := range knownFailures {
		if strings.Contains(text, f.text) {
			return f.reason, f.repair
		}
	}
	if status.Code(err) == codes.PermissionDenied {
		return text, sameVotersAdvice
	}
	if status.Code(err) == codes.DeadlineExceeded {
		return "no response", "check its address in bootstrap.voters, the network and the firewall"
	}
	var statusErr interface{ GRPCStatus() *status.Status }
	if !errors.As(err, &statusErr) {
		return text, sameVotersAdvice
	}
	return text, "check that node's log"
}

// KnownReason returns the short reason for a failed connection, if the cause is a known one.
func KnownReason(err error) (reason string, ok bool) {
	for _, f := range knownFailures {
		if strings.Contains(err.Error(), f.text) {
			return f.reason, true
		}
	}
	return "", false
}
