//go:build measure

package measure

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"meridian/cluster/base/wait"
	"meridian/cmd/meridian/internal/loadgen"
	"meridian/cmd/meridian/tests/harness"
)

// bareTLSVariable names the environment variable that makes the test binary run serveBareTLS instead of the tests. Its
// value is the path of the certificate and key files, without their extensions.
const bareTLSVariable = "TEST_BARE_TLS"

// serveBareTLS prints its address, and gives each request an empty response.
func serveBareTLS(base string) error {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	fmt.Println(l.Addr())
	return http.ServeTLS(l, http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}), base+".crt", base+".key")
}

// tlsTarget is a server that gets one Encrypt call on each connection.
type tlsTarget struct {
	b       *testing.B
	address string
	pid     int
	config  *tls.Config
	request []byte
}

// startTLSNode starts a region of one node, and prepares a signed Encrypt request for it. It also returns the path of
// the node's certificate without the extension.
func startTLSNode(b *testing.B) (_ tlsTarget, certificate string) {
	u := newUser(harness.StartRegions(b, 1, 1, "aws.enabled=true"))
	waitUntilIdle(u.regions)
	node := u.region.Nodes[0]
	signer := harness.AWSSigner{Node: node, AccessKeyID: u.accessKey.ID, Secret: string(u.accessKey.Secret)}
	body := fmt.Sprintf(`{"KeyId":%q,"Plaintext":%q}`, u.keyID, loadgen.RandomBase64(smallSize))
	var request bytes.Buffer
	if err := signer.Request(b, time.Now(), "Encrypt", body).Write(&request); err != nil {
		b.Fatal(err)
	}
	target := tlsTarget{b, node.API, u.regions.Running[node].PID(), harness.TLSConfig(b, u.region), request.Bytes()}
	return target, filepath.Join(u.region.Dir, node.ID+".api")
}

// call sends the request on a new connection. The parameter host is a number that selects the connection's source
// address, on the loopback network. The timeout covers both the handshake and the call.
func (t tlsTarget) call(host int, timeout time.Duration) error {
	from := &net.TCPAddr{IP: net.IPv4(127, 1, byte(host/250), byte(1+host%250))}
	dialer := &net.Dialer{LocalAddr: from, Deadline: time.Now().Add(timeout)}
	conn, err := tls.DialWithDialer(dialer, "tcp", t.address, t.config)
	if err != nil {
		return err
	}
	defer conn.Close()
	if err := conn.SetDeadline(dialer.Deadline); err != nil {
		return err
	}
	if _, err := conn.Write(t.request); err != nil {
		return err
	}
	response, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		return err
	}
	body, err := io.ReadAll(response.Body)
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("status %d: %s", response.StatusCode, body)
	}
	return err
}

// run simulates the given number of clients by calling the function client once for each. The second argument limits
// how many run at a time. It returns the server's CPU time per client, and the clients served per second.
func (t tlsTarget) run(clients, concurrent int, client func(i int) error) measured {
	began := time.Now()
	before := cpuOf(t.b, t.pid)
	var group errgroup.Group
	group.SetLimit(concurrent)
	for i := range clients {
		group.Go(func() error { return client(i) })
	}
	if err := group.Wait(); err != nil {
		t.b.Fatal(err)
	}
	used := cpuOf(t.b, t.pid) - before
	return measured{cpu: used / time.Duration(clients), rate: float64(clients) / time.Since(began).Seconds()}
}

func (t tlsTarget) round() measured {
	return t.run(500, 16, func(i int) error { return t.call(i, time.Minute) })
}

// BenchmarkNewConnections compares the CPU of an Encrypt on a new TLS connection with that of the same request to a
// net/http server that has the same certificate and does nothing. No session is resumed.
func BenchmarkNewConnections(b *testing.B) {
	node, certificate := startTLSNode(b)
	server := exec.CommandContext(b.Context(), os.Args[0])
	server.Env = append(os.Environ(), bareTLSVariable+"="+certificate)
	server.Stderr = os.Stderr
	out, err := server.StdoutPipe()
	if err := errors.Join(err, server.Start()); err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { _ = server.Wait() }) // The benchmark's context kills the server.
	bare := node
	bare.pid = server.Process.Pid
	if _, err := fmt.Fscanln(out, &bare.address); err != nil {
		b.Fatal(err)
	}
	results := alternate(node.round, bare.round)
	reportRatio(b, "cpu/bare", cpuMicroseconds, results[0], results[1])
}

// throttle keeps pausing and resuming the server, so that it gets only a tenth of a core. It returns when ctx is done.
func (t tlsTarget) throttle(ctx context.Context) error {
	for ctx.Err() == nil {
		began := time.Now()
		before, errBefore := loadgen.ProcessCPUTime(t.pid)
		time.Sleep(10 * time.Millisecond)
		errStop := syscall.Kill(t.pid, syscall.SIGSTOP)
		after, errAfter := loadgen.ProcessCPUTime(t.pid)
		time.Sleep(min(10*(after-before)-time.Since(began), 300*time.Millisecond))
		if err := errors.Join(errBefore, errStop, errAfter, syscall.Kill(t.pid, syscall.SIGCONT)); err != nil {
			return err
		}
	}
	return nil
}

// BenchmarkFleet simulates a fleet of clients that all reconnect at the same moment. The node is throttled to a tenth
// of a core, and there are four times as many clients as it can serve within their timeout. A client that times out
// retries after a second on average, and all must be served in the end. The baseline is the node's CPU time for the
// same clients without a timeout. Use -rounds 3, because a round takes half a minute.
func BenchmarkFleet(b *testing.B) {
	const timeout = 3 * time.Second
	for _, hosts := range []int{50, 10_000} {
		b.Run(fmt.Sprint("hosts=", hosts), func(b *testing.B) {
			node, _ := startTLSNode(b)
			throttled := make(chan error)
			go func() { throttled <- node.throttle(b.Context()) }()
			b.Cleanup(func() {
				if err := <-throttled; err != nil {
					b.Error(err)
				}
			})
			fleet := func(clients int, timeout time.Duration) measured {
				ctx, cancel := context.WithTimeout(b.Context(), 2*time.Minute)
				defer cancel()
				return node.run(clients, clients, func(i int) error {
					for {
						err := node.call(i%hosts, timeout)
						if err == nil || wait.Sleep(ctx, rand.N(2*time.Second), nil) != nil {
							return err
						}
					}
				})
			}
			clients := int(4 * timeout.Seconds() * fleet(1000, time.Hour).rate)
			results := alternate(
				func() measured { return fleet(clients, timeout) },
				func() measured { return fleet(clients, time.Hour) },
			)
			b.ReportMetric(float64(clients), "clients")
			b.ReportMetric(float64(clients)/median(results[0].values(callsPerSecond)), "seconds")
			reportRatio(b, "cpu/patient", cpuMicroseconds, results[0], results[1])
		})
	}
}
