//go:build measure

package measure

import (
	"bufio"
	"fmt"
	"io"
	"net/http"
	"net/http/cookiejar"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"meridian/cluster/api/client"
	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/devregion"
	"meridian/cmd/meridian/tests/harness"
)

const (
	consoleUsers    = 1000 // the default of limits.users
	pagesPerRound   = 5
	maxCallsPerPage = 54 // The Users page makes the most API calls: 14 of its own, and 40 to lint policies.
)

// BenchmarkConsole loads each page of the web console in a region of 10,000 keys and in one of 1,000, and compares the
// CPU time of the node and the console together. Both regions have 1,000 users. It fails if a page makes more API calls
// in the larger region, or more than maxCallsPerPage.
func BenchmarkConsole(b *testing.B) {
	small := startViewedRegion(b, 1000)
	large := startViewedRegion(b, 10_000)
	waitUntilIdle(small.regions)
	waitUntilIdle(large.regions)
	for _, page := range []struct{ name, path, text string }{
		{"overview", "", "Serving, with warnings"}, // The region warns that it has reached limits.users.
		{"keys", "keys", "1 to 50 of"},
		{"keys-last-page", "keys?page=LAST", "Previous"},
		{"key", "key?id=alias/key-00500", "user-500"},
		{"users", "users", "user-023"},
		{"audit", "audit?key=key-00500&since=5s", "Audit"},
		{"search-alias", "keys?alias=key-00500", "1 found"},
		{"search-tag", "keys?tag=number&value=500", "1 found"},
		{"search-state", "keys?state=Disabled", "No key matches"},
		{"search-all-match", "keys?alias=key&tag=team&state=Enabled", "1 to 50 of"},
	} {
		b.Run(page.name, func(b *testing.B) {
			results := alternate(small.round(b, page.path, page.text), large.round(b, page.path, page.text))
			reportRatio(b, "10000/1000", cpuMicroseconds, results[1], results[0])
			calls := results[1][0].calls
			b.ReportMetric(float64(calls), "API-calls")
			if calls > results[0][0].calls || calls > maxCallsPerPage {
				b.Errorf("the page makes %d API calls at 10,000 keys, and %d at 1,000", calls, results[0][0].calls)
			}
		})
	}
}

// viewedRegion is a region of one node, with a web console whose calls are made as a user with MeridianViewerAccess.
type viewedRegion struct {
	regions *harness.Regions
	node    *devregion.Node
	root    *client.Client
	keys    []string
	console *exec.Cmd
	browser *http.Client
	home    string // the URL of the overview
}

func startViewedRegion(b *testing.B, keys int) *viewedRegion {
	r := &viewedRegion{regions: harness.StartRegions(b, 1, 1), keys: make([]string, keys)}
	r.node = r.regions.Layout.Regions[0].Nodes[0]
	r.root = r.regions.Client(r.regions.Layout.Regions[0])
	inParallel(b, keys, func(i int) error { return r.addKey(b, i) })
	inParallel(b, consoleUsers-1, func(i int) error { return r.addUser(b, i) })
	r.startConsole(b)
	return r
}

func inParallel(b *testing.B, count int, do func(i int) error) {
	var group errgroup.Group
	group.SetLimit(64)
	for i := range count {
		group.Go(func() error { return do(i) })
	}
	if err := group.Wait(); err != nil {
		b.Fatal(err)
	}
}

// addKey adds a key that has an alias and two tags, and has been used.
func (r *viewedRegion) addKey(b *testing.B, i int) error {
	tags := fmt.Sprintf(`[{"TagKey":"team","TagValue":"team-%d"},{"TagKey":"number","TagValue":"%d"}]`, i%20, i)
	var key harness.KeyResponse
	if _, err := r.root.Call(b.Context(), protocol.ActionCreateKey, map[string]string{"Tags": tags}, &key); err != nil {
		return err
	}
	r.keys[i] = key.KeyMetadata.KeyId
	alias := map[string]string{"KeyId": r.keys[i], "AliasName": fmt.Sprintf("alias/key-%05d", i)}
	if _, err := r.root.Call(b.Context(), protocol.ActionCreateAlias, alias, nil); err != nil {
		return err
	}
	_, err := r.root.Call(b.Context(), protocol.ActionGenerateDataKey, map[string]string{"KeyId": r.keys[i]}, nil)
	return err
}

// addUser adds a user with an access key, and with a policy of its own for one key.
func (r *viewedRegion) addUser(b *testing.B, i int) error {
	name := fmt.Sprintf("user-%03d", i)
	document := fmt.Sprintf(`{"Version":"1","Statement":[{"Effect":"Allow","Action":"kms:Decrypt","Resource":%q}]}`,
		"acs:kms:*:*:key/"+r.keys[i])
	for _, call := range []struct {
		action string
		params map[string]string
	}{
		{protocol.ActionCreateUser, map[string]string{"UserName": name}},
		{protocol.ActionCreateAccessKey, map[string]string{"UserName": name}},
		{protocol.ActionCreatePolicy, map[string]string{"PolicyName": name, "PolicyDocument": document}},
		{protocol.ActionAttachPolicyToUser, map[string]string{"UserName": name, "PolicyName": name, "PolicyType": "Custom"}},
	} {
		if _, err := r.root.CallVersion(b.Context(), client.RAMVersion, call.action, call.params, nil); err != nil {
			return err
		}
	}
	return nil
}

// startConsole creates a user with read-only access, starts `meridian console` as that user, and opens its one-time
// URL.
func (r *viewedRegion) startConsole(b *testing.B) {
	must := func(err error) {
		if err != nil {
			b.Fatal(err)
		}
	}
	environment := filepath.Join(b.TempDir(), "viewer.env")
	name := fmt.Sprint("viewer-", len(r.keys))
	create := exec.Command(r.regions.Launcher.Binary,
		"user", "create", name, "--policy", "MeridianViewerAccess", "--regions", r.regions.RegionsFile())
	variables, err := create.Output()
	must(err)
	must(os.WriteFile(environment, variables, 0o600))
	r.console = exec.Command("sh", "-c", `set -a; . "$0"; exec "$1" console --no-open`,
		environment, r.regions.Launcher.Binary)
	output, err := r.console.StdoutPipe()
	must(err)
	must(r.console.Start())
	b.Cleanup(func() {
		must(r.console.Process.Signal(syscall.SIGTERM))
		must(r.console.Wait())
	})
	url, err := bufio.NewReader(output).ReadString('\n')
	must(err)
	jar, err := cookiejar.New(nil)
	must(err)
	r.browser = &http.Client{Jar: jar}
	resp, err := r.browser.Get(strings.TrimSpace(url))
	must(err)
	must(resp.Body.Close())
	r.home = resp.Request.URL.String()
}

// round returns a function that fetches a page several times, and measures the CPU time and API calls per fetch. A
// write before each fetch, which is not measured, keeps the node from reusing an earlier listing.
func (r *viewedRegion) round(b *testing.B, path, text string) func() measured {
	path = strings.Replace(path, "LAST", strconv.Itoa(len(r.keys)/50), 1)
	used := func() time.Duration { return cpu(r.regions, r.node) + cpuOf(b, r.console.Process.Pid) }
	return func() (m measured) {
		for range pagesPerRound {
			change := map[string]string{"KeyId": r.keys[500], "Description": time.Now().String()}
			harness.Must[struct{}](b, r.root, protocol.ActionUpdateKeyDescription, change)
			callsBefore := r.countCalls(b)
			before := used()
			r.fetch(b, path, text)
			m.cpu += (used() - before) / pagesPerRound
			m.calls = r.countCalls(b) - callsBefore
		}
		return m
	}
}

// fetch loads a page of the console. The page must contain the given text, and no notice that a part of it failed to
// load.
func (r *viewedRegion) fetch(b *testing.B, path, text string) {
	resp, err := r.browser.Get(r.home + path)
	if err != nil {
		b.Fatal(err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	page := string(body)
	if err != nil || !strings.Contains(page, text) || strings.Contains(page, `<div class="notice`) {
		b.Fatalf("%s lacks %q or has a failure (%v):\n%s", path, text, err, page)
	}
}

// countCalls returns the number of API calls that the node has served.
func (r *viewedRegion) countCalls(b *testing.B) (calls int64) {
	_, metrics := r.regions.Get(r.node, "/metrics")
	for line := range strings.Lines(metrics) {
		if strings.HasPrefix(line, "meridian_api_requests_total{") {
			fields := strings.Fields(line)
			count, err := strconv.ParseFloat(fields[len(fields)-1], 64)
			if err != nil {
				b.Fatal(err)
			}
			calls += int64(count)
		}
	}
	return calls
}
