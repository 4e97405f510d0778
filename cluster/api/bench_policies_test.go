package api

import (
	"bufio"
	"io"
	"math"
	"net"
	"net/http"
	"runtime"
	"slices"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"meridian/cluster/api/internal/auth"
)

// usualCalls returns an application's typical requests, by action. Its user has a policy with conditions, and its key
// has tags and a key policy.
func usualCalls(tb testing.TB) (root, user *harness, calls map[string]params) {
	root = newHarness(tb, Limits{})
	root.allowManyNonces()
	key := root.ok(tb, "CreateKey", params{"Tags": `[{"TagKey":"team","TagValue":"pay"}]`}).text("KeyMetadata.KeyId")
	root.ok(tb, "CreateAlias", params{"AliasName": "alias/pay", "KeyId": key})
	user = root.newUser(tb,
		allow("kms:DescribeKey kms:List*", "*", when("StringEquals", "kms:tag/team", "pay")),
		allow("kms:Encrypt kms:Decrypt kms:GenerateDataKey*", "acs:kms:*:*:key/"+key, forApp("pay")))
	root.setKeyPolicy(tb, key,
		allow("kms:*", "*", whom("*")), allow("kms:Decrypt", "*", whom("user/"+root.newUser(tb).user)),
		deny("kms:*", "*", whom("*"), when("NotIpAddress", "acs:SourceIp", "0.0.0.0/0")))
	p := params{"KeyId": "alias/pay", "EncryptionContext": `{"app":"pay","tenant":"4711"}`}
	encrypt := with(p, "Plaintext", benchmarkPlaintext(32))
	return root, user, map[string]params{
		"Encrypt":         encrypt,
		"GenerateDataKey": p,
		"Decrypt":         with(p, "KeyId", "-", "CiphertextBlob", user.ok(tb, "Encrypt", encrypt).text("CiphertextBlob")),
	}
}

// Policies are cached in memory, so a user's call must need no more allocations than the root user's. The server must
// also make the same calls to its backend for both, such as reads of the state. The test calls these "steps".
func TestPoliciesAddNoStepAndNoAllocation(t *testing.T) {
	root, user, calls := usualCalls(t)
	useNonces(t, root)
	for action, p := range calls {
		cost := func(h *harness) (float64, []string) {
			return minAllocations(h, action, p), h.stepsOf(func() { h.ok(t, action, p) })
		}
		rootAllocations, rootSteps := cost(root)
		userAllocations, userSteps := cost(user)
		t.Logf("%s: %v allocations for a user, %v for the root user", action, userAllocations, rootAllocations)
		if userAllocations > rootAllocations && !raceEnabled {
			t.Errorf("%s: a user's call takes %v allocations; want at most %v", action, userAllocations, rootAllocations)
		}
		if !slices.Equal(userSteps, rootSteps) {
			t.Errorf("%s: a user's call takes the steps %q; want the root user's %q", action, userSteps, rootSteps)
		}
	}
}

// useNonces warms up the replay cache before a test counts allocations. The cache consists of many tables, and each
// allocates memory when it gets its first nonce.
func useNonces(t *testing.T, h *harness) {
	for range 10_000 {
		caller := auth.Caller{Identity: h.identity, Nonce: newNonce(), Time: h.clock.now()}
		if err := h.server.nonces.Use(caller, h.clock.now(), false); err != nil {
			t.Fatal(err)
		}
	}
}

// minAllocations makes 20 calls, and returns the fewest allocations that one of them needed. A single call could need
// more by chance, if it finds a pool of reusable buffers empty.
func minAllocations(h *harness, action string, p params) float64 {
	w, allocations := &discardWriter{header: make(http.Header)}, math.Inf(1)
	for range 20 {
		requests := []*http.Request{h.request(requestStyles[0], action, p), h.request(requestStyles[0], action, p)}
		allocations = min(allocations, testing.AllocsPerRun(1, func() {
			w.reset()
			h.server.ServeHTTP(w, requests[0])
			requests = requests[1:]
		}))
	}
	return allocations
}

// BenchmarkPolicies reports the server's median CPU time for a user's call, for the root user's, and their ratio. The
// two callers alternate, so that other load on the machine affects both alike.
func BenchmarkPolicies(b *testing.B) {
	root, user, calls := usualCalls(b)
	address := listen(b, root.server)
	for _, action := range []string{"Encrypt", "Decrypt", "GenerateDataKey"} {
		b.Run(action, func(b *testing.B) {
			conn := blockingConn(b, address)
			var ofRoot, ofUser, ratios []float64
			for i := 0; b.Loop(); i++ {
				order := []*harness{root, user, root}[i%2:][:2]
				took := map[*harness]float64{}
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
	file, err := dial(b, address).(*net.TCPConn).File()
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
func serverTime(b *testing.B, conn io.ReadWriter, h *harness, action string, p params) float64 {
	const calls = 50
	var requests []byte
	for range calls {
		requests = append(requests, headOf(h.request(requestStyles[0], action, p))...)
	}
	responses := bufio.NewReader(conn)
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	otherThreads := func() time.Duration {
		return cpuTime(b, unix.CLOCK_PROCESS_CPUTIME_ID) - cpuTime(b, unix.CLOCK_THREAD_CPUTIME_ID)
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

func cpuTime(b *testing.B, clock int32) time.Duration {
	var t unix.Timespec
	if err := unix.ClockGettime(clock, &t); err != nil {
		b.Fatal(err)
	}
	return time.Duration(t.Nano())
}
