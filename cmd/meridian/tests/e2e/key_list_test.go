//go:build e2e

package e2e

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"meridian/cmd/meridian/internal/sockettest"
	"meridian/cmd/meridian/internal/target"
	"meridian/cmd/meridian/tests/harness"
)

// A region has 101 keys, which is one more than a page, so "key list" must make exactly two calls.
func TestKeyListMakesOneCallPerPage(t *testing.T) {
	if testing.Short() {
		t.Skip("skipped with -short: this test is too slow under the race detector")
	}
	d := startDev(t)
	region := d.ready().Regions[0]
	c := d.client(region)
	for i := range 100 { // With the key of alias/demo, that makes 101 keys, one more than fits on a page.
		params := map[string]string{"Description": fmt.Sprint(i), "Origin": []string{"Aliyun_KMS", "EXTERNAL"}[i%2]}
		if _, err := c.Call(t.Context(), "CreateKey", params, nil); err != nil {
			t.Fatal(err)
		}
	}
	list, calls := keyListThroughProxy(t, region)
	if keys := strings.Count(list, `"key_id"`); calls != 2 || keys != 101 || !strings.Contains(list, "alias/demo") {
		t.Errorf("%d calls for %d keys, want one for each of two pages:\n%.2000s", calls, keys, list)
	}
}

// keyListThroughProxy runs key list, and returns its output and the number of its calls.
func keyListThroughProxy(t *testing.T, region target.ReadyRegion) (string, int32) {
	node := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: strings.TrimPrefix(region.HTTPEndpoints[0], "http://")})
	var calls atomic.Int32
	front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		calls.Add(1)
		sockettest.BufferRequests(node).ServeHTTP(w, r)
	}))
	defer front.Close()
	region.Endpoints = nil
	region.HTTPEndpoints = []string{front.URL}
	file := filepath.Join(t.TempDir(), "regions.json")
	if err := (&target.ReadyFile{Regions: []target.ReadyRegion{region}}).Write(file); err != nil {
		t.Fatal(err)
	}
	out, err := exec.Command(harness.Binary, "key", "list", "--regions", file, "--output", "json").CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return string(out), calls.Load()
}
