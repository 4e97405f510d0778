package transport

import (
	"context"
	"errors"
	"net"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/status"

	"meridian/cluster/membership/clusterpb"
)

type closeRecorder struct {
	net.Conn
	closed bool
}

func (c *closeRecorder) Close() error {
	c.closed = true
	return nil
}

// Calls on a connection keep timing out. The connection must be closed once it has received nothing for one second. A
// large request in flight extends that limit by its upload time, which is one second for every minUploadRate bytes.
func TestOnlyAConnectionThatReceivesNothingIsReplaced(t *testing.T) {
	for name, c := range map[string]struct {
		timeouts  int  // the number of consecutive calls that time out; each lasts half a second
		receives  bool // another response arrives during each call
		uploading int  // the size in bytes of another request that is in flight meanwhile
		want      bool // the connection is closed
	}{
		"below the limit":                       {timeouts: 1},
		"at the limit":                          {timeouts: 2, want: true},
		"other responses arrive":                {timeouts: 9, receives: true},
		"behind a large request":                {timeouts: 3, uploading: minUploadRate},
		"after the large request's upload time": {timeouts: 5, uploading: minUploadRate, want: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			raw := new(closeRecorder)
			w := &clientWatch{limit: time.Second}
			w.watch(&trackedConn{raw: raw})
			call := func(ctx context.Context, size int) {
				invoke := func(ctx context.Context, _ string, _, _ any, _ *grpc.ClientConn, _ ...grpc.CallOption) error {
					<-ctx.Done()
					if c.receives {
						w.recordRead()
					}
					return status.FromContextError(ctx.Err()).Err()
				}
				if w.intercept(ctx, "", &clusterpb.ProbeRequest{Padding: make([]byte, size)}, nil, nil, invoke) == nil {
					t.Errorf("%s: the call's error was lost", name)
				}
			}
			go call(t.Context(), c.uploading)
			for range c.timeouts {
				ctx, cancel := context.WithTimeout(t.Context(), w.limit/2)
				call(ctx, 0)
				cancel()
			}
			if raw.closed != c.want {
				t.Errorf("%s: the connection was closed: %t, want %t", name, raw.closed, c.want)
			}
		})
	}
}

// A follower forwards writes to the leader on a connection that clientWatch monitors. Closing that connection must send
// a TCP reset, which discards unsent data. Otherwise a write that has timed out could reach the leader later.
func TestConnectionForWritesEndsWithAReset(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	follower, err := Dial(t.Context(), "tcp", listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	leader, err := listener.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer leader.Close()
	new(clientWatch).watch(&trackedConn{raw: follower})
	follower.Close()
	if _, err := leader.Read(make([]byte, 1)); !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("the leader read %v; want a reset, which discards unsent data", err)
	}
}
