package join

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/grpc/test/bufconn"

	"meridian/cluster/membership/authority"
	"meridian/cluster/membership/transport"
	"meridian/store/storetest/must"
)

// newHost returns a host on an in-memory network. Every connection that it dials is handled by the function serve.
func newHost(t *testing.T, serve func(net.Conn)) Host {
	const bufferBytes = 16 << 10
	server := bufconn.Listen(bufferBytes)
	var handlers sync.WaitGroup
	handlers.Go(func() {
		for {
			conn, err := server.Accept()
			if err != nil {
				return
			}
			handlers.Go(func() {
				defer conn.Close()
				serve(conn)
			})
		}
	})
	t.Cleanup(func() {
		_ = server.Close()
		handlers.Wait()
	})
	key, _, err := authority.NewKey()
	return Host{
		Certificate: must.Get(SelfSigned(must.Get(key, err))),
		Listener:    bufconn.Listen(bufferBytes),
		Dial:        func(ctx context.Context, _, _ string) (net.Conn, error) { return server.DialContext(ctx) },
	}
}

// newMember returns the TLS configuration of a member of a new region, and a token for that member.
func newMember() (*tls.Config, Token) {
	ca := must.Get(authority.New("cn-1", time.Now()))
	key, _, err := authority.NewKey()
	subject := authority.Subject{Key: must.Get(key, err).Public(), Node: "n1", Region: "cn-1"}
	leaf := must.Get(ca.Issue(subject, time.Now(), time.Hour))[0]
	config := &tls.Config{
		NextProtos:   []string{transport.ProtocolJoin},
		Certificates: []tls.Certificate{{Certificate: [][]byte{leaf.Raw, ca.Root().Raw}, PrivateKey: key}},
	}
	token := Token{
		Secret:    [16]byte{1, 2, 3},
		Authority: [32]byte(authority.Fingerprint(ca.Root())),
		Region:    "cn-1",
		Address:   "member:9411",
	}
	return config, token
}

// serveTLS returns a server that reads one request, and sends the response that respond returns.
func serveTLS(config *tls.Config, respond func(*tls.Conn, Request) Response) func(net.Conn) {
	return func(raw net.Conn) {
		conn := tls.Server(raw, config)
		var request Request
		if json.NewDecoder(conn).Decode(&request) == nil {
			// If the write fails, the client under test reports the error.
			_ = json.NewEncoder(conn).Encode(respond(conn, request))
		}
	}
}

func isTemporary(err error) bool { return errors.As(err, new(TemporaryError)) }

func TestSendReturnsARejectionAsAnError(t *testing.T) {
	for name, tc := range map[string]struct {
		sent          Response
		want          *Response
		wantError     string
		wantTemporary bool
	}{
		"admitted": {sent: Response{Node: "n2"}, want: &Response{Node: "n2"}, wantError: "<nil>"},
		"rejected": {sent: Response{Refusal: "the token has expired"}, wantError: "the token has expired"},
		"rejected for now": {
			sent:          Response{Refusal: "there is no leader", Passing: true},
			wantError:     "there is no leader",
			wantTemporary: true,
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				config, token := newMember()
				host := newHost(t, serveTLS(config, func(*tls.Conn, Request) Response { return tc.sent }))
				got, err := host.Send(t.Context(), token, Request{})
				if diff := cmp.Diff(tc.want, got); diff != "" {
					t.Errorf("the response differs (-want +got):\n%s", diff)
				}
				if fmt.Sprint(err) != tc.wantError {
					t.Errorf("got the error %v, want %s", err, tc.wantError)
				}
				if isTemporary(err) != tc.wantTemporary {
					t.Errorf("the error is temporary: %t, want %t", isTemporary(err), tc.wantTemporary)
				}
			})
		})
	}
}

// The address in a join token leads to a server that is not a member of the region. Send must not reveal the token's
// secret to that server, and must return a final error, because a retry cannot help.
func TestSendGivesUpOnAServerThatIsNoMemberOfTheRegion(t *testing.T) {
	member, token := newMember()
	otherRegion, _ := newMember()
	https := member.Clone()
	https.NextProtos = []string{"h2"}
	for name, tc := range map[string]struct {
		config *tls.Config // nil for a server without TLS
		want   string
	}{
		"a member with another CA": {otherRegion, "the token belongs to a different region than the node at member:9411"},
		"an HTTPS server":          {https, "the server at member:9411 does not accept joins (remote error: tls: "},
		"an HTTP server":           {nil, "the server at member:9411 does not accept joins (tls: first record "},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				serve := serveBadRequest
				if tc.config != nil {
					serve = serveTLS(tc.config, func(*tls.Conn, Request) Response {
						t.Error("the server has received the request")
						return Response{}
					})
				}
				_, err := newHost(t, serve).Send(t.Context(), token, Request{})
				if !strings.HasPrefix(fmt.Sprint(err), tc.want) {
					t.Errorf("got the error %v, want %q", err, tc.want)
				}
				if isTemporary(err) {
					t.Errorf("the error %v is temporary, want a final one", err)
				}
			})
		})
	}
}

// serveBadRequest responds as an HTTP server does to a TLS handshake, and waits for the client to disconnect.
func serveBadRequest(conn net.Conn) {
	// If the write fails, the client under test reports the error.
	_, _ = io.WriteString(conn, "HTTP/1.1 400 Bad Request\r\n\r\n")
	_, _ = io.Copy(io.Discard, conn)
}
