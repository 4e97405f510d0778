package transport

import (
	"errors"
	"net"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// Explain reduces gRPC's long errors to a short reason, and always gives advice.
func TestExplainShortensConnectionErrors(t *testing.T) {
	const dial = "rpc error: code = Unavailable desc = connection error: desc = "
	const dialing = dial + `"transport: Error while dialing: `
	const rejectedPeer = dialing + `10.0.1.13:9411: transport: peer refused: `
	const notAVoter = `node "n4" is not among the voters of node "n1"`
	for _, test := range []struct{ text, want string }{
		{dialing + `dial tcp 10.0.1.13:9411: connect: connection refused"`, "connection refused"},
		{dial + `"error reading server preface: remote error: tls: bad certificate"`, "bad certificate"},
		{rejectedPeer + `x509: certificate signed by unknown authority"`, "bad certificate: signed by another CA"},
		{rejectedPeer + `node \"n2\" answers where \"n3\" was expected"`, `node "n2" answers where "n3" was expected`},
		{dialing + `10.0.1.13:9411: tls: first record does not look like a TLS handshake"`, "TLS handshake failed"},
		{notAVoter, notAVoter},
	} {
		err := errors.New(test.text)
		if message, ok := strings.CutPrefix(test.text, "rpc error: code = Unavailable desc = "); ok {
			err = status.Error(codes.Unavailable, message)
		}
		reason, advice := Explain(err)
		if strings.ReplaceAll(reason, `\"`, `"`) != test.want || advice == "" {
			t.Errorf("%s: got the reason %q and the advice %q, want %q and some advice", test.text, reason, advice, test.want)
		}
	}
}

// A network error names the client's port, which differs for each connection. The logged reason for rejecting a
// connection must leave the port out, so that the logger can recognize and suppress repeats.
func TestReasonForRejectingAConnectionHasNoPort(t *testing.T) {
	conn, peer := net.Pipe()
	defer conn.Close()
	defer peer.Close()
	const want = "connection reset by peer"
	err := &net.OpError{Op: "read", Net: "tcp", Addr: &net.TCPAddr{Port: 50123}, Err: errors.New(want)}
	if _, reason := describeRejection(conn, err); reason != want {
		t.Errorf("got the reason %q, want %q", reason, want)
	}
}
