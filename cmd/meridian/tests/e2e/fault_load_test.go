//go:build e2e

package e2e

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"meridian/cluster/api/client"
	"meridian/cmd/meridian/internal/cli/clitest"
	"meridian/cmd/meridian/internal/devregion"
	"meridian/cmd/meridian/tests/harness"
)

// faultLoad keeps calling a region during faults, and records the results. Each caller starts at a different node, and
// moves to the next one if its connection is refused.
type faultLoad struct {
	t      *testing.T
	region *devregion.Region
	keyID  string
	blob   string // the ciphertext of loadPlaintext

	stop    context.CancelFunc
	callers sync.WaitGroup
	crypto  atomic.Int64 // successful Decrypt calls
	writes  atomic.Int64 // successful CreateAlias calls
	late    atomic.Int64 // calls that failed only because an election was slow; see wasLate

	mu           sync.Mutex
	acknowledged []string // the aliases whose creation was acknowledged
	unknown      int      // writes with an unknown outcome
	failures     []string
}

const loadPlaintext = "under load"

// startLoad starts two callers for each node, one that decrypts and one that writes, and waits until calls succeed.
func startLoad(t *testing.T, r *harness.Regions, region *devregion.Region) *faultLoad {
	t.Helper()
	l := &faultLoad{t: t, region: region}
	c := r.Client(region)
	l.keyID = harness.CreateKey(t, c)
	l.blob = harness.Must[harness.CryptResponse](t, c, "Encrypt", map[string]string{
		"KeyId": l.keyID, "Plaintext": base64.StdEncoding.EncodeToString([]byte(loadPlaintext)),
	}).CiphertextBlob

	ctx, cancel := context.WithCancel(t.Context())
	l.stop = cancel
	t.Cleanup(func() { cancel(); l.callers.Wait() })
	for i := range region.Nodes {
		order := append(append([]*devregion.Node{}, region.Nodes[i:]...), region.Nodes[:i]...)
		reader, writer := r.Client(region, order...), r.Client(region, order...)
		l.callers.Go(func() { l.decrypt(ctx, reader) })
		l.callers.Go(func() { l.write(ctx, writer, fmt.Sprintf("alias/%s/%d-", l.keyID, i)) })
	}
	l.waitMore(10)
	return l
}

// pause is the time between a caller's calls. The load only has to be present during a fault, not to saturate the
// machine.
const pause = 3 * time.Millisecond

func (l *faultLoad) decrypt(ctx context.Context, c *client.Client) {
	want := base64.StdEncoding.EncodeToString([]byte(loadPlaintext))
	for ctx.Err() == nil {
		began := time.Now()
		var got harness.CryptResponse
		_, err := c.Call(ctx, "Decrypt", map[string]string{"CiphertextBlob": l.blob}, &got)
		switch {
		case ctx.Err() != nil:
			return
		case err != nil && !l.wasLate(err):
			l.fail("Decrypt failed after %s: %v", time.Since(began), err)
		case err != nil:
		case got.Plaintext != want:
			l.fail("Decrypt returned the wrong plaintext")
		default:
			l.crypto.Add(1)
		}
		time.Sleep(pause)
	}
}

func (l *faultLoad) write(ctx context.Context, c *client.Client, prefix string) {
	for i := 0; ctx.Err() == nil; i++ {
		began := time.Now()
		name := fmt.Sprintf("%s%d", prefix, i)
		_, err := c.Call(ctx, "CreateAlias", map[string]string{"KeyId": l.keyID, "AliasName": name}, nil)
		late := l.wasLate(err)
		l.mu.Lock()
		switch {
		case err == nil:
			l.acknowledged = append(l.acknowledged, name)
			l.writes.Add(1)
		case ctx.Err() != nil:
		case errors.Is(err, client.ErrOutcomeUnknown):
			// The node was killed after it had received the request, and before it responded.
			l.unknown++
		case late:
		default:
			l.failures = append(l.failures, fmt.Sprintf("CreateAlias failed after %s: %v", time.Since(began), err))
		}
		l.mu.Unlock()
		time.Sleep(pause)
	}
}

// wasLate reports whether err is of the kind that a slow election causes, and counts such errors. A read fails if the
// election outlasts the node's read lease, and a write fails if the election takes longer than the node lets writes
// wait. Both depend on the machine's speed, so they do not fail this test. Availability is checked elsewhere: on the
// simulated clock by TestLeaderKillsLoseNothingAndFailNothing in package node, and in real time by the fault suite.
func (l *faultLoad) wasLate(err error) bool {
	var apiErr *client.Error
	late := errors.As(err, &apiErr) && (apiErr.Code == "ServiceUnavailableTemporary" || apiErr.Code == "InternalFailure")
	if late {
		l.late.Add(1)
	}
	return late
}

func (l *faultLoad) fail(format string, args ...any) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.failures = append(l.failures, fmt.Sprintf(format, args...))
}

// waitMore waits until n more calls of each kind have succeeded, which shows that the region serves during a fault.
func (l *faultLoad) waitMore(n int64) {
	l.t.Helper()
	crypto, writes := l.crypto.Load()+n, l.writes.Load()+n
	if !clitest.Eventually(func() bool { return l.crypto.Load() >= crypto && l.writes.Load() >= writes }) {
		l.t.Fatalf("the load has stalled, want %d more decryptions and %d more writes", n, n)
	}
}

// end stops the callers and reports calls that failed.
func (l *faultLoad) end() {
	l.t.Helper()
	l.stop()
	l.callers.Wait()
	for i, f := range l.failures {
		if i == 5 {
			l.t.Errorf("... and %d more", len(l.failures)-i)
			break
		}
		l.t.Error(f)
	}
	l.t.Logf("%d decryptions, %d writes acknowledged, %d unknown, %d calls too late",
		l.crypto.Load(), len(l.acknowledged), l.unknown, l.late.Load())
}

// checkAcknowledged checks that every alias whose creation was acknowledged exists.
func (l *faultLoad) checkAcknowledged(c *client.Client) {
	l.t.Helper()
	exists := map[string]bool{}
	for page := 1; ; page++ {
		response := harness.Must[struct {
			Aliases    struct{ Alias []struct{ AliasName string } }
			TotalCount int
		}](l.t, c, "ListAliases", map[string]string{"PageNumber": fmt.Sprint(page), "PageSize": "100"})
		for _, a := range response.Aliases.Alias {
			exists[a.AliasName] = true
		}
		if page*100 >= response.TotalCount {
			break
		}
	}
	lost := 0
	for _, name := range l.acknowledged {
		if !exists[name] {
			lost++
		}
	}
	if lost > 0 {
		l.t.Errorf("%d of %d acknowledged writes are lost", lost, len(l.acknowledged))
	}
}
