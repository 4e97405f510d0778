package users_test

import (
	"bufio"
	"io"
	"net"
	"net/http"
	"runtime"
	"slices"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"meridian/cluster/api/tests/apitest"
)

// Policies are cached in memory, so a user's call must need no more allocations than the root user's. The server must
// also make the same calls to its backend for both, such as reads of the state. The test calls these "steps".
func TestPoliciesAddNoStepAndNoAllocation(t *testing.T) {
	root, user, calls := apitest.UsualCalls(t)
	apitest.UseNonces(t, root)
	for action, p := range calls {
		cost := func(h *apitest.Harness) (float64, []string) {
			return apitest.MinAllocations(h, action, p), h.StepsOf(func() { h.OK(t, action, p) })
		}
		rootAllocations, rootSteps := cost(root)
		userAllocations, userSteps := cost(user)
		t.Logf("%s: %v allocations for a user, %v for the root user", action, userAllocations, rootAllocations)
		if userAllocations > rootAllocations && !apitest.RaceEnabled {
			t.Errorf("%s: a user's call takes %v allocations; want at most %v", action, userAllocations, rootAllocations)
		}
		if !slices.Equal(userSteps, rootSteps) {
			t.Errorf("%s: a user's call takes the steps %q; want the root user's %q", action, userSteps, rootSteps)
		}
	}
}

// BenchmarkPolicies reports the server's median CPU time for a user's call, for the root user's, and their ratio. The
// two callers alternate, so that other load on the machine affects both alike.
func BenchmarkPolicies(b *testing.B) {
	root, user, calls := apitest.UsualCalls(b)
	address := apitest.Listen(b, root.Server)
	for _, action := range []string{"Encrypt", "Decrypt", "GenerateDataKey"} {
		b.Run(action, func(b *testing.B) {
			conn := blockingConn(b, address)
			var ofRoot, ofUser, ratios []float64
			for i := 0; b.Loop(); i++ {
				order := []*apitest.Harness{root, user, root}[i%2:][:2]
				took := map[*apitest.Harness]float64{}
				for _, h := range order {
					took[h] = serverTime(b, conn, h, action, calls[action])
				}
				ofRoot = append(ofRoot, took[root])
				ofUser = append(ofUser, took[user])
				ratios = append(ratios, took[user]/took[root])
			}
			b.ReportMetric(0, "ns/op")
			for unit, values := range map[string][]float64{"ns-root": ofRoot, "ns-user": ofUser, "user/root": ratios} {
				slices.Sort(values)
				b.ReportMetric(values[len(values)/2], unit)
			}
		})
	}
}

// blockingConn returns a connection in blocking mode. Waiting on it uses CPU time only in the calling thread.
func blockingConn(b *testing.B, address string) io.ReadWriter {
	file, err := apitest.Dial(b, address).(*net.TCPConn).File()
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { _ = file.Close() })
	if err := unix.SetNonblock(int(file.Fd()), false); err != nil {
		b.Fatal(err)
	}
	return file
}

// serverTime returns the server's CPU time per call, in nanoseconds. It measures the CPU time of all threads except the
// calling one. It pipelines its calls, because the server would otherwise spend more time on sleeping and waking than
// on a call, which would hide the cost of the policies.
func serverTime(b *testing.B, conn io.ReadWriter, h *apitest.Harness, action string, p params) float64 {
	const calls = 50
	var requests []byte
	for range calls {
		requests = append(requests, headOf(h.Request(apitest.RequestStyles[0], action, p))...)
	}
	responses := bufio.NewReader(conn)
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	otherThreads := func() time.Duration {
		return apitest.CPUTime(b, unix.CLOCK_PROCESS_CPUTIME_ID) - apitest.CPUTime(b, unix.CLOCK_THREAD_CPUTIME_ID)
	}
	before := otherThreads()
	if _, err := conn.Write(requests); err != nil {
		b.Fatal(err)
	}
	for range calls {
		response, err := http.ReadResponse(responses, nil)
		if err != nil || response.StatusCode != http.StatusOK {
			b.Fatalf("got the response %+v and the error %v; want status 200", response, err)
		}
		if _, err := io.Copy(io.Discard, response.Body); err != nil {
			b.Fatal(err)
		}
	}
	return float64(otherThreads()-before) / calls
}
