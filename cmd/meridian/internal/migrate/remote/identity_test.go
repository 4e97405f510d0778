package remote

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"meridian/cmd/meridian/internal/migrate"
	"meridian/cmd/meridian/internal/migrate/journal"
	"meridian/crypto"
	"meridian/store/storetest/memdir"
)

// A region of Meridian says which one it is; another service is taken for what the file of regions calls it.
func TestIdentify(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		change func(*fakeRegion)
		own    bool
		err    error
	}{
		"Meridian": {func(*fakeRegion) {}, true, nil},
		"no right to ask": {func(c *fakeRegion) {
			c.native.refuse = func(string) (int, string) { return 403, "Forbidden.NoPermission" }
		}, true, nil},
		"another service": {func(c *fakeRegion) { c.native = nil }, false, nil},
		"another region":  {func(c *fakeRegion) { c.native.calledSelf = "cn-other" }, false, ErrAnotherRegion},
	} {
		t.Run(name, func(t *testing.T) {
			c := newFakeNativeRegion(t, "cn-a", 1)
			test.change(c)
			r := c.region(t)
			if err := r.Identify(t.Context()); !errors.Is(err, test.err) || r.isMeridian != test.own {
				t.Errorf("own %v, %v; want the error %v and %v", r.isMeridian, err, test.err, test.own)
			}
		})
	}
	from, to := newFakeNativeRegion(t, "cn-a", 1), newFakeNativeRegion(t, "cn-b", 1)
	mapping, err := ParseMapping(nil)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []*fakeRegion{from, to} {
		c.native.calledSelf = "cn-other"
		if _, err := NewNative(t.Context(), from.region(t), to.region(t), mapping); !errors.Is(err, ErrAnotherRegion) {
			t.Errorf("%s is another region: %v; want ErrAnotherRegion", c.id, err)
		}
		c.native.calledSelf = ""
	}
}

// What a region of Meridian answers as the new blob has to be one of its own, under the key that was asked for; a blob of
// another service has no form that could be looked at, but no blob is longer than maxNewBlobBytes.
func TestSealedBlobsAreChecked(t *testing.T) {
	t.Parallel()
	other := newFakeRegion(t, "cn-b", 1) // of the same name, with another key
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
		change     func([]byte) []byte
		own, moved bool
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
			folder := memdir.New(t)
			method := newTestStandard(t, from, to)
			method.to.isMeridian = test.own
			method.router.to.isMeridian = test.own
			input := from.row(t, "data key", "") + "\n"
			last, err := migrate.Run(t.Context(), testConfig(t, folder, []byte(input), method))
			if err != nil {
				t.Fatal(err)
			}
			output, err := os.ReadFile(filepath.Join(folder, "out"))
			if err != nil {
				t.Fatal(err)
			}
			_, history, err := journal.Read(filepath.Join(folder, "journal"))
			switch {
			case err != nil:
				t.Fatal(err)
			case test.moved:
				if last.Counts != (journal.Counts{Moved: 1}) {
					t.Errorf("Run returned %+v, %+v; want journal.Counts{Moved: 1}", last.Counts, history.Failures)
				}
			case last.Counts != (journal.Counts{Failed: 1}) || history.Failures[0].Code != CodeDiffers || !strings.HasPrefix(string(output), strings.TrimSuffix(input, "}\n")):
				t.Errorf("%+v, %+v, output %.200s; "+
					"want last.Counts = journal.Counts{Failed: 1}, history.Failures[0].Code = CodeDiffers and "+
					"output to start with %q", last.Counts, history.Failures, output, strings.TrimSuffix(input, "}\n"))
			}
		})
	}
}

// A list of aliases that does not end is an error, not a wait without end.
func TestAliasesWithoutEnd(t *testing.T) {
	t.Parallel()
	c := newFakeRegion(t, "cn-a", 1)
	c.endless = true
	if _, err := c.region(t).Key(t.Context(), "alias/pay"); err == nil || !strings.Contains(err.Error(), "too many pages") || c.calls["ListAliasesByKeyId"] != maxAliasPages {
		t.Errorf(`%v after %d pages; want an error that contains "too many pages" and c.calls["ListAliasesByKeyId"] `+
			"= %d", err, c.calls["ListAliasesByKeyId"], maxAliasPages)
	}
}

// A transport key that is another one at each asking does not have a call made again without end.
func TestTransportKeysWithoutEnd(t *testing.T) {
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
	from.native.refuse = func(action string) (int, string) {
		if action != "ExportDataKeys" {
			return 0, ""
		}
		to.native.mu.Lock()
		defer to.native.mu.Unlock()
		to.native.most++
		to.native.keys[to.native.most] = to.native.keys[to.native.most-1]
		return 400, "InvalidParameter"
	}
	_, err = migrate.Run(t.Context(), testConfig(t, memdir.New(t), []byte(from.row(t, "x", "")+"\n"), method))
	if err == nil || from.native.calls["ExportDataKeys"] != maxRenewals+1 {
		t.Errorf("%v after %d calls; want an error and %d", err, from.native.calls["ExportDataKeys"], maxRenewals+1)
	}
}

// What rows name that can be no key is not remembered, and takes no memory.
func TestLongNamesAreForgotten(t *testing.T) {
	from, to := newFakeRegion(t, "cn-a", 1), newFakeRegion(t, "cn-b", 1)
	method := newTestStandard(t, from, to)
	row := strings.Replace(from.row(t, "x", ""), "{", `{"to":"`+strings.Repeat("k", maxKeyNameBytes+1)+`",`, 1)
	if _, err := migrate.Run(t.Context(), testConfig(t, memdir.New(t), []byte(row+"\n"), method)); err != nil {
		t.Fatal(err)
	}
	if n := method.router.cache.count(); n != 0 {
		t.Errorf("%d routes are known; want 0", n)
	}
}

// Only what looks like a request id goes into a journal.
func TestRequestIDs(t *testing.T) {
	var c trafficCounter
	for _, id := range []string{"", strings.Repeat("x", 65), "a b", "a%2B", "\x1b[2J", "é"} {
		if c.countResponse(id); c.traffic.First != "" || c.traffic.Last != "" {
			t.Errorf(`%q is kept: %+v; want c.traffic.First = "" and c.traffic.Last = ""`, id, c.traffic)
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
