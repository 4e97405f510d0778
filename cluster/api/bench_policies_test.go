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

	"meridian/cluster/api/auth"
)

// usualCalls are those of an application, whose policy has a condition, on a key with tags and a policy.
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
		"Encrypt": encrypt, "GenerateDataKey": p, "Decrypt": with(p, "KeyId", "-", "CiphertextBlob", user.ok(tb, "Encrypt", encrypt).text("CiphertextBlob")),
	}
}

// A user's call allocates what the root's does, and asks as much of the region: policies are ready in memory.
func TestPoliciesAddNoStepAndNoAllocation(t *testing.T) {
	root, user, calls := usualCalls(t)
	useNonces(t, root)
	for action, p := range calls {
		cost := func(h *harness) (float64, []string) {
			return minAllocations(h, action, p), h.stepsOf(func() { h.ok(t, action, p) })
		}
		ofRoot, rootSteps := cost(root)
		ofUser, userSteps := cost(user)
		t.Logf("%s: %v allocations, the root's %v", action, ofUser, ofRoot)
		if ofUser > ofRoot && !raceEnabled || !slices.Equal(userSteps, rootSteps) {
			t.Errorf("%s: %v allocations and %q, the root's %v and %q", action, ofUser, userSteps, ofRoot, rootSteps)
		}
	}
}

// useNonces comes before allocations are counted, or most nonces would be the first of their table, which allocates.
func useNonces(t *testing.T, h *harness) {
	for range 10_000 {
		if err := h.server.nonces.Use(auth.Caller{Identity: h.identity, Nonce: newNonce(), Time: h.clock.now()}, h.clock.now(), false); err != nil {
			t.Fatal(err)
		}
	}
}

// minAllocations is the least of some calls: a pool may have been emptied.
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

// BenchmarkPolicies reports the server's CPU time for a user's call over loopback, the root's, and their ratio. Batches of both
// take turns, so that what else the machine does falls on both; the medians count.
func BenchmarkPolicies(b *testing.B) {
	root, user, calls := usualCalls(b)
	address := listen(b, root.server)
	for _, action := range []string{"Encrypt", "Decrypt", "GenerateDataKey"} {
		b.Run(action, func(b *testing.B) {
			line := blockingLine(b, address)
			var ofRoot, ofUser, ratios []float64
			for i := 0; b.Loop(); i++ {
				order := []*harness{root, user, root}[i%2:][:2]
				took := map[*harness]float64{}
				for _, h := range order {
					took[h] = serverTime(b, line, h, action, calls[action])
				}
				ofRoot, ofUser, ratios = append(ofRoot, took[root]), append(ofUser, took[user]), append(ratios, took[user]/took[root])
			}
			b.ReportMetric(0, "ns/op")
			for unit, values := range map[string][]float64{"ns-root": ofRoot, "ns-user": ofUser, "user/root": ratios} {
				slices.Sort(values)
				b.ReportMetric(values[len(values)/2], unit)
			}
		})
	}
}

// blockingLine is a connection that is waited for in the caller's own thread, and so costs the others nothing.
func blockingLine(b *testing.B, address string) io.ReadWriter {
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

// serverTime makes a batch of calls, and returns the nanoseconds of CPU that one has cost all threads but the caller's. They are sent
// at once, as to a busy node: falling asleep and waking up between them would cost more than they do, and hide the difference.
func serverTime(b *testing.B, line io.ReadWriter, h *harness, action string, p params) float64 {
	const calls = 50
	var heads []byte
	for range calls {
		heads = append(heads, headOf(h.request(requestStyles[0], action, p))...)
	}
	answers := bufio.NewReader(line)
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	others := func() time.Duration {
		return cpuTime(b, unix.CLOCK_PROCESS_CPUTIME_ID) - cpuTime(b, unix.CLOCK_THREAD_CPUTIME_ID)
	}
	before := others()
	if _, err := line.Write(heads); err != nil {
		b.Fatal(err)
	}
	for range calls {
		answer, err := http.ReadResponse(answers, nil)
		if err != nil || answer.StatusCode != http.StatusOK {
			b.Fatalf("ReadResponse returned %+v, %v; want StatusCode = http.StatusOK and no error", answer, err)
		}
		if _, err := io.Copy(io.Discard, answer.Body); err != nil {
			b.Fatal(err)
		}
	}
	return float64(others()-before) / calls
}

func cpuTime(b *testing.B, clock int32) time.Duration {
	var t unix.Timespec
	if err := unix.ClockGettime(clock, &t); err != nil {
		b.Fatal(err)
	}
	return time.Duration(t.Nano())
}
