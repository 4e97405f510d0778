package daemon

import (
	"errors"
	"net"
	"strings"
	"syscall"
	"testing"
)

func TestBindErrorsNameTheSetting(t *testing.T) {
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	for _, tt := range []struct {
		address string
		cause   error
		next    string
	}{
		{taken.Addr().String(), syscall.EADDRINUSE, "choose another port"},
		{"192.0.2.1:9411", syscall.EADDRNOTAVAIL, "this machine has no address 192.0.2.1"}, // for documentation only
	} {
		_, err := bindTCP("listen.cluster.address", tt.address)
		if !errors.Is(err, tt.cause) || !strings.HasPrefix(err.Error(), "listen.cluster.address: ") || !strings.Contains(err.Error(), tt.next) {
			t.Errorf("%s: bindTCP() returned %v; "+
				`want the error %v and an error that starts with "listen.cluster.address: " and contains %q`,
				tt.address, err, tt.cause, tt.next)
		}
	}
}
