package transport

import (
	"crypto/tls"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"

	"meridian/cluster/membership/authority"
)

// A member dials the address that a joining host claims, and checks that the server there has that host's key.
// Otherwise a joining host could claim the address of another. Here host b listens, and both it and host c claim its
// address.
func TestJoinerMustListenAtItsAddressWithItsOwnKey(t *testing.T) {
	ca := newTestCA(t, "r1")
	member, _ := open(t, ca.config("a"))
	certificateOf := func(nodeID string) tls.Certificate {
		cfg := ca.config(nodeID)
		cert, err := tls.LoadX509KeyPair(cfg.CertFile, cfg.KeyFile)
		if err != nil {
			t.Fatal(err)
		}
		return cert
	}
	b := certificateOf("b")
	c := certificateOf("c")
	listener, err := tls.Listen("tcp", "127.0.0.1:0", &tls.Config{
		Certificates: []tls.Certificate{b},
		NextProtos:   []string{ProtocolJoin},
	})
	if err != nil {
		t.Fatal(err)
	}
	var accepting sync.WaitGroup
	defer accepting.Wait()
	defer listener.Close()
	accepting.Go(func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			_ = conn.(*tls.Conn).Handshake() // If this fails, the dialing member gets an error.
			_ = conn.Close()
		}
	})

	address := listener.Addr().String()
	if err := member.VerifyJoinerAddress(t.Context(), address, authority.Fingerprint(b.Leaf)); err != nil {
		t.Errorf("b at its own address: %v", err)
	}
	err = member.VerifyJoinerAddress(t.Context(), address, authority.Fingerprint(c.Leaf))
	if want := `node "b" responds at that address`; !errors.Is(err, ErrPeer) || !strings.Contains(err.Error(), want) {
		t.Errorf("c at the address of b: got the error %v, want ErrPeer with %q", err, want)
	}
}

func TestDialSaysThatTheAddressOfANodeIsNotKnownYet(t *testing.T) {
	cfg := newTestCA(t, "r1").config("a")
	cfg.Locate = func(string) (address string, moved bool) { return "", false }
	a, _ := open(t, cfg)
	_, err := a.dialTLS(t.Context(), "", "b", ProtocolRaft)
	if want := "the address of b is not known yet"; fmt.Sprint(err) != want {
		t.Errorf("got the error %v, want %q", err, want)
	}
}
