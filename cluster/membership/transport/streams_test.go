package transport

import (
	"errors"
	"io"
	"net"
	"os"
	"testing"
	"testing/synctest"
	"time"
)

// A Raft stream may be idle for an hour between requests, and a request may arrive slowly. But a pause of stallTimeout
// within a request must fail the read, so that a sender that vanishes during a snapshot does not block Raft.
func TestInboundStreamMayIdleButNotStall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		near, far := net.Pipe()
		defer near.Close()
		stream := &inboundStream{raftConn: &raftConn{Conn: near}}
		// The sender makes the request "1", reads the response, and is idle for an hour. It then sends "2" and "3" of the
		// next request slowly, and never finishes it.
		go func() { // The errors are ignored: if a call fails, the checks on the receiving end fail too.
			_, _ = far.Write([]byte("1"))
			_, _ = far.Read(make([]byte, 1))
			time.Sleep(time.Hour)
			for _, part := range []string{"2", "3"} {
				_, _ = far.Write([]byte(part))
				time.Sleep(stallTimeout - time.Millisecond)
			}
		}()
		_, errRequest := stream.Read(make([]byte, 1))
		_, errResponse := stream.Write([]byte("r"))
		_, errSlowRequest := io.ReadFull(stream, make([]byte, 2))
		if err := errors.Join(errRequest, errResponse, errSlowRequest); err != nil {
			t.Fatalf("an idle stream with a slow request failed: %v", err)
		}
		began := time.Now()
		_, err := stream.Read(make([]byte, 1))
		if !errors.Is(err, os.ErrDeadlineExceeded) || time.Since(began) != stallTimeout {
			t.Errorf("a stalled request returned %v after %v; want a timeout after %v", err, time.Since(began), stallTimeout)
		}
	})
}
