package remote

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"meridian/cluster/migrate"
	"meridian/cluster/migrate/journal"
	"meridian/crypto"
	"meridian/store/storetest/memdir"
)

// A Meridian region must report the same region id as its entry in the client's regions file. Another vendor's KMS
// reports no id, and is accepted.
func TestIdentify(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		change func(*fakeRegion)
		own    bool // the region must be identified as Meridian
		err    error
	}{
		"Meridian": {func(*fakeRegion) {}, true, nil},
		"no permission to ask": {func(c *fakeRegion) {
			c.native.reject = func(string) (int, string) { return 403, "Forbidden.NoPermission" }
		}, true, nil},
		"another service": {func(c *fakeRegion) { c.native = nil }, false, nil},
		"another region":  {func(c *fakeRegion) { c.native.reportedID = "cn-other" }, false, ErrAnotherRegion},
	} {
		t.Run(name, func(t *testing.T) {
			c := newFakeNativeRegion(t, "cn-a", 1)
			test.change(c)
			r := c.region(t)
			if err := r.Identify(t.Context()); !errors.Is(err, test.err) || r.isMeridian != test.own {
				t.Errorf("is Meridian: %t, error %v; want %t and %v", r.isMeridian, err, test.own, test.err)
			}
		})
	}
	from, to := newFakeNativeRegion(t, "cn-a", 1), newFakeNativeRegion(t, "cn-b", 1)
	mapping, err := ParseMapping(nil)
	if err != nil {
		t.Fatal(err)
	}
	// NewNative checks the id of both the source and the destination.
	for _, c := range []*fakeRegion{from, to} {
		c.native.reportedID = "cn-other"
		if _, err := NewNative(t.Context(), from.region(t), to.region(t), mapping); !errors.Is(err, ErrAnotherRegion) {
			t.Errorf("%s is another region: %v; want ErrAnotherRegion", c.id, err)
		}
		c.native.reportedID = ""
	}
}

// A new ciphertext from a Meridian destination must name that region and the requested key. One from another KMS is
// opaque, so only its size is checked.
func TestNewCiphertextsAreChecked(t *testing.T) {
	t.Parallel()
	other := newFakeRegion(t, "cn-b", 1) // the destination's region id, but another key
	elsewhere := newFakeRegion(t, "cn-c", 1)
	blobOf := func(c *fakeRegion) func([]byte) []byte {
		return func([]byte) []byte {
			blob, err := c.seal([]byte("x"), crypto.Context{})
			if err != nil {
				t.Error(err)
			}
			return blob
		}
	}
	bytesOf := func(n int) func([]byte) []byte { return func([]byte) []byte { return make([]byte, n) } }
	for name, test := range map[string]struct {
		change     func([]byte) []byte // replaces the ciphertext that the destination returns
		own, moved bool                // whether the destination is Meridian, and whether the row must be moved
	}{
		"its own":                      {nil, true, true},
		"no blob":                      {bytesOf(100), true, false},
		"of another key":               {blobOf(other), true, false},
		"of another region":            {blobOf(elsewhere), true, false},
		"of another service":           {bytesOf(100), false, true},
		"of another service, long":     {bytesOf(maxNewBlobBytes), false, true},
		"of another service, too long": {bytesOf(maxNewBlobBytes + 1), false, false},
	} {
		t.Run(name, func(t *testing.T) {
			from, to := newFakeRegion(t, "cn-a", 1), newFakeRegion(t, "cn-b", 1)
			to.changeSealed = test.change
			dir := memdir.New(t)
			method := newTestStandard(t, from, to)
			method.to.isMeridian = test.own
			method.router.to.isMeridian = test.own
			input := from.row(t, "data key", "") + "\n"
			last, err := migrate.Run(t.Context(), testConfig(t, dir, []byte(input), method))
			if err != nil {
				t.Fatal(err)
			}
			output, err := os.ReadFile(filepath.Join(dir, "out"))
			if err != nil {
				t.Fatal(err)
			}
			_, history, err := journal.Read(filepath.Join(dir, "journal"))
			switch {
			case err != nil:
				t.Fatal(err)
			case test.moved:
				if last.Counts != (journal.Counts{Moved: 1}) {
					t.Errorf("Run returned %+v, %+v; want one moved row", last.Counts, history.Failures)
				}
			case last.Counts != (journal.Counts{Failed: 1}) || history.Failures[0].Code != CodeDiffers:
				t.Errorf("got %+v with the failures %+v; want one row that fails with %s", last.Counts, history.Failures, CodeDiffers)
			case !strings.HasPrefix(string(output), strings.TrimSuffix(input, "}\n")):
				t.Errorf("the output is %.200s, want the unchanged row %s", output, input)
			}
		})
	}
}

func TestEndlessListOfAliasesIsAnError(t *testing.T) {
	t.Parallel()
	c := newFakeRegion(t, "cn-a", 1)
	c.endless = true
	if _, err := c.region(t).Key(t.Context(), "alias/pay"); err == nil || !strings.Contains(err.Error(), "too many pages") {
		t.Errorf("got %v, want an error about too many pages", err)
	}
	if pages := c.calls["ListAliasesByKeyId"]; pages != maxAliasPages {
		t.Errorf("fetched %d pages, want %d", pages, maxAliasPages)
	}
}

// Before every attempt, the destination gets a new version of its transport key, under which it receives data keys. The
// migration must give up after maxRenewals retries.
func TestTransportKeyRenewalsAreLimited(t *testing.T) {
	t.Parallel()
	from, to := newFakeNativeRegion(t, "cn-a", 1), newFakeNativeRegion(t, "cn-b", 1)
	mapping, err := ParseMapping(nil)
	if err != nil {
		t.Fatal(err)
	}
	method, err := NewNative(t.Context(), from.region(t), to.region(t), mapping)
	if err != nil {
		t.Fatal(err)
	}
	from.native.reject = func(action string) (int, string) {
		if action != "ExportDataKeys" {
			return 0, ""
		}
		to.native.mu.Lock()
		defer to.native.mu.Unlock()
		to.native.newest++
		to.native.keys[to.native.newest] = to.native.keys[to.native.newest-1]
		return 400, "InvalidParameter"
	}
	_, err = migrate.Run(t.Context(), testConfig(t, memdir.New(t), []byte(from.row(t, "x", "")+"\n"), method))
	if err == nil || from.native.calls["ExportDataKeys"] != maxRenewals+1 {
		t.Errorf("%v after %d calls; want an error and %d", err, from.native.calls["ExportDataKeys"], maxRenewals+1)
	}
}

// A row can name its destination key. A name that is too long to be valid is not cached, so that such rows cannot fill
// the memory.
func TestOverlongKeyNamesAreNotCached(t *testing.T) {
	from, to := newFakeRegion(t, "cn-a", 1), newFakeRegion(t, "cn-b", 1)
	method := newTestStandard(t, from, to)
	row := strings.Replace(from.row(t, "x", ""), "{", `{"to":"`+strings.Repeat("k", maxKeyNameBytes+1)+`",`, 1)
	if _, err := migrate.Run(t.Context(), testConfig(t, memdir.New(t), []byte(row+"\n"), method)); err != nil {
		t.Fatal(err)
	}
	if n := method.router.cache.count(); n != 0 {
		t.Errorf("%d routes are cached; want 0", n)
	}
}

// The journal records the first and last request id from each region. An id that is empty, is longer than 64 bytes or has
// unusual characters is not recorded, but its call is still counted.
func TestOnlyWellFormedRequestIDsAreRecorded(t *testing.T) {
	var c trafficCounter
	for _, id := range []string{"", strings.Repeat("x", 65), "a b", "a%2B", "\x1b[2J", "é"} {
		if c.countResponse(id); c.traffic.First != "" || c.traffic.Last != "" {
			t.Errorf(`%q was recorded in %+v, want no request id`, id, c.traffic)
		}
	}
	for _, id := range []string{strings.Repeat("x", 64), "7021B6EC-4BE7-4D3C-8A68-1D5A2B0A9D5B"} {
		if c.countResponse(id); c.traffic.Last != id {
			t.Errorf("%q is not kept: %+v", id, c.traffic)
		}
	}
	if c.traffic.Calls != 8 {
		t.Errorf("got %d calls; want 8", c.traffic.Calls)
	}
}
