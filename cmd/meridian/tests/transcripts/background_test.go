package transcripts

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"strings"
	"testing"
)

// startNode runs a command such as "meridian init" in the background. It waits for the command's result, and returns
// its lines. The command's stderr has the log of the server, and is shown only after a failure.
func (s *shell) startNode(line string) (events []string) {
	args := s.split(line)[1:]
	ctx, cancel := context.WithCancel(context.Background())
	var stdout, stderr eventLog
	result := make(resultStream, 1)
	exited := make(chan struct{})
	var code int
	go func() {
		defer close(exited)
		code = execute(ctx, args, strings.NewReader(""), result, stderr.writer("! "))
	}()
	s.nodes = append(s.nodes, func() {
		cancel()
		<-exited
		if code != 0 {
			s.t.Errorf("%s exited with code %d, want 0:\n%s", line, code, strings.Join(stderr.take(), "\n"))
		}
	})
	select {
	case text := <-result:
		fmt.Fprint(stdout.writer("| "), text)
	case <-exited:
		s.t.Fatalf("%s exited without a result:\n%s", line, strings.Join(stderr.take(), "\n"))
	}
	for _, event := range joinJSON(stdout.take()) {
		events = append(events, s.names.replace(event))
	}
	return events
}

func (s *shell) stopNodes() {
	for _, stop := range s.nodes {
		stop()
	}
	s.nodes = nil
}

// resultStream receives the result of a command, which is printed with one write.
type resultStream chan string

func (r resultStream) Write(data []byte) (int, error) {
	r <- string(data)
	return len(data), nil
}

// reservePorts returns the first of three consecutive free ports. Like the package devregion, it reserves a TCP port by
// holding the UDP port of the same number.
func reservePorts(t *testing.T) int {
	reserve := func(port int) bool {
		address := fmt.Sprint("127.0.0.1:", port)
		held, err := net.ListenPacket("udp", address)
		if err != nil {
			return false
		}
		t.Cleanup(func() { check(t, held.Close()) })
		listener, err := net.Listen("tcp", address)
		return err == nil && listener.Close() == nil
	}
	for {
		if port := 15_000 + rand.IntN(17_000); reserve(port) && reserve(port+1) && reserve(port+2) {
			return port
		}
	}
}
