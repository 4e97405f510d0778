//go:build measure

package measure

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"meridian/cluster/api/client"
	"meridian/cmd/meridian/internal/cli/clitest"
	"meridian/cmd/meridian/internal/devregion"
	"meridian/cmd/meridian/tests/harness"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/seal"
	"meridian/store/storetest"
)

// These are the numbers of keys, server starts and calls in the measurement.
const (
	manyKeys   = 1_000_000
	manyStarts = 7
	manyCalls  = 40_000
)

// BenchmarkMillionKeys compares a server's startup time with no keys and with a million, and reports its memory and
// disk use after calls to many of those keys. It fails if memory or disk exceed the limits in doc_test.go, but sets
// no limit on times.
//
//	go test -tags measure -run '^$' -bench MillionKeys -benchtime 1x -timeout 30m ./cmd/meridian/tests/measure
func BenchmarkMillionKeys(b *testing.B) {
	r := harness.StartRegions(b, 1, 1)
	node := r.Layout.Nodes()[0]
	region := r.Layout.Regions[0]
	key := harness.CreateKey(b, r.Client(region))
	r.Stop(node)

	empty := firstEncrypt(r, b, node, key)
	state := filepath.Join(node.DataDir, "state.db")
	fillState(b, filepath.Join(region.Dir, "root.key"), state, manyKeys)
	full := firstEncrypt(r, b, node, key)

	r.Start(node)
	r.WaitReady(node)
	c := r.Client(region)
	loadManyKeys(b, c)
	anonymous := anonymousMemory(r.Running[node].PID())
	info, err := os.Stat(state)
	if err != nil {
		b.Fatal(err)
	}
	r.Stop(node)

	b.ReportMetric(0, "ns/op")
	b.ReportMetric(empty.Seconds(), "s-first-encrypt-empty")
	b.ReportMetric(full.Seconds(), "s-first-encrypt-million")
	b.ReportMetric((full - empty).Seconds(), "s-difference")
	b.ReportMetric(float64(anonymous)/1e6, "MB-anonymous")
	b.ReportMetric(float64(info.Size())/(1<<30), "GiB-disk")
	if anonymous == 0 || anonymous > 150e6 {
		b.Errorf("%d bytes of anonymous memory after the load, want more than 0 and at most 150 MB", anonymous)
	}
	if limit := 1.3 * float64(1<<30); float64(info.Size()) > limit {
		b.Errorf("the state file has %d bytes, want at most 1.3 GiB", info.Size())
	}
}

// firstEncrypt starts a node several times, and returns the median time from the start of the process to its first
// successful Encrypt.
func firstEncrypt(r *harness.Regions, b *testing.B, n *devregion.Node, key string) time.Duration {
	b.Helper()
	var times []time.Duration
	for range manyStarts {
		began := time.Now()
		r.Start(n)
		for {
			c, err := r.Layout.Regions[0].Client(n)
			if err != nil {
				b.Fatal(err)
			}
			_, err = c.Call(b.Context(), "Encrypt", map[string]string{"KeyId": key, "Plaintext": "aGVsbG8="}, new(harness.CryptResponse))
			c.Close()
			if err == nil {
				break
			}
			if time.Since(began) > clitest.Timeout {
				b.Fatalf("Encrypt still fails with %v; want success within %v", err, clitest.Timeout)
			}
			time.Sleep(2 * time.Millisecond)
		}
		times = append(times, time.Since(began))
		r.Stop(n)
	}
	slices.Sort(times)
	return times[len(times)/2]
}

// fillState adds keys directly to a stopped server's state file, wrapped with the region's keyring.
func fillState(b *testing.B, rootKey, state string, keys int) {
	b.Helper()
	fillNamed(b, rootKey, state, keys, nil)
}

// fillNamed is like fillState, but the keys have aliases and tags.
func fillNamed(b *testing.B, rootKey, state string, keys int, names storetest.Names) {
	b.Helper()
	s, err := store.Open(store.Config{Path: state})
	if err != nil {
		b.Fatal(err)
	}
	v, err := s.View()
	if err != nil {
		b.Fatal(err)
	}
	region, ok := v.Region()
	v.Close()
	if err := s.Close(); err != nil || !ok {
		b.Fatalf("the state has a region: %t, closing it returned %v; want true and no error", ok, err)
	}
	provider, err := seal.OpenFile(rootKey)
	if err != nil {
		b.Fatal(err)
	}
	defer provider.Close()
	k := region.Keyrings[0]
	text, err := provider.Unwrap(b.Context(), seal.Wrapped{Provider: k.Provider, KeyID: k.KeyID, Ciphertext: k.Ciphertext},
		seal.KeyringAAD(region.Region, region.ClusterID))
	if err != nil {
		b.Fatal(err)
	}
	defer text.Wipe()
	ring, err := crypto.ParseKeyring(text)
	if err != nil {
		b.Fatal(err)
	}
	defer ring.Close()
	began := time.Now()
	if err := storetest.FillNamed(state, keys, ring.Wrap, names); err != nil {
		b.Fatal(err)
	}
	b.Logf("%d keys filled in %v", keys, time.Since(began))
}

// loadManyKeys encrypts and decrypts with keys that are spread over the whole state file.
func loadManyKeys(b *testing.B, c *client.Client) {
	b.Helper()
	const callers, pages = 8, 100
	var ids []string
	for page := range pages {
		var response struct {
			TotalCount int
			Keys       struct{ Key []struct{ KeyId string } }
		}
		params := map[string]string{"PageNumber": strconv.Itoa(1 + page*manyKeys/100/pages), "PageSize": "100"}
		if _, err := c.Call(b.Context(), "ListKeys", params, &response); err != nil {
			b.Fatal(err)
		}
		if response.TotalCount != manyKeys+1 {
			b.Fatalf("the region has %d keys, want %d", response.TotalCount, manyKeys+1)
		}
		for _, k := range response.Keys.Key {
			ids = append(ids, k.KeyId)
		}
	}
	var wg sync.WaitGroup
	failed := make(chan error, callers)
	for i := range callers {
		wg.Go(func() {
			for n := i; n < manyCalls/2; n += callers {
				var sealed, opened harness.CryptResponse
				params := map[string]string{"KeyId": ids[n*7919%len(ids)], "Plaintext": "aGVsbG8="}
				if _, err := c.Call(b.Context(), "Encrypt", params, &sealed); err != nil {
					failed <- err
					return
				}
				if _, err := c.Call(b.Context(), "Decrypt", map[string]string{"CiphertextBlob": sealed.CiphertextBlob},
					&opened); err != nil {
					failed <- err
					return
				}
				if opened.Plaintext != "aGVsbG8=" {
					failed <- fmt.Errorf("decrypted %q", opened.Plaintext)
					return
				}
			}
		})
	}
	wg.Wait()
	close(failed)
	for err := range failed {
		b.Fatal(err)
	}
}

// anonymousMemory returns a process's RssAnon in bytes, which excludes the memory-mapped state file. It returns 0 once
// the process has exited.
func anonymousMemory(pid int) int64 { return memoryOf(pid, "RssAnon") }

// memoryOf returns a field of a process's status in bytes, or 0 once the process has ended.
func memoryOf(pid int, field string) int64 {
	text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	_, rest, _ := strings.Cut(string(text), field+":")
	var kb int64
	_, _ = fmt.Sscan(rest, &kb)
	return kb * 1024
}
