package remote

import (
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"meridian/cluster/migrate"
	"meridian/cluster/migrate/journal"
	"meridian/crypto"
	"meridian/store/storetest/tier"
)

// secondKey adds a key with the given alias to the fake region. It shares the first key's material.
func (c *fakeRegion) secondKey(t *testing.T, alias string) crypto.KeyID {
	t.Helper()
	second := crypto.NewKeyID()
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if err := r.ParseForm(); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		name := r.Form.Get("KeyId")
		if r.Header.Get("x-acs-action") == "DescribeKey" && (name == alias || name == second.String()) {
			fmt.Fprintf(w, `{"KeyMetadata":{"KeyId":"%s","PrimaryKeyVersion":"%s","KeySpec":"Aliyun_AES_256","KeyState":"Enabled"}}`, second, c.version)
			return
		}
		for _, param := range []string{"KeyId", "DestinationKeyId"} {
			if r.Form.Get(param) == second.String() {
				r.Form.Set(param, c.key.String())
			}
		}
		c.serve(w, r)
	}))
	t.Cleanup(s.Close)
	c.servers = []*httptest.Server{s}
	return second
}

// A migration's plan is a dry run. It groups the rows by source key version and destination key, and tests each group
// separately.
func TestPlanGroups(t *testing.T) {
	from, to := newFakeRegion(t, "cn-a", 1), newFakeRegion(t, "cn-b", 1)
	second := to.secondKey(t, "alias/second")
	old, primary := from.version.String(), ""
	var rows []string
	// The function add adds n rows under the source key's current version. Its second argument, unless empty, is the
	// destination key that the rows name.
	add := func(n int, to string) {
		for i := range n {
			row := from.row(t, fmt.Sprint("data key ", i), "")
			if to != "" {
				row = strings.Replace(row, "{", `{"to":"`+to+`",`, 1)
			}
			rows = append(rows, row)
		}
	}
	add(1, "")
	add(2, "alias/second")
	from.version = crypto.NewVersionID()
	primary = from.version.String()
	add(3, "")
	add(4, "alias/second")
	method := newTestStandard(t, from, to)
	p, err := method.Plan(t.Context(), parseLines(strings.Join(rows, "\n")), nil)
	if err != nil || p.Rows != 10 || p.Failing != 0 {
		t.Fatalf("Plan returned %+v, %v; want Rows = 10, Failing = 0 and no error", p, err)
	}
	var got []string
	for _, g := range p.Groups {
		if g.Source != from.key.String() || g.Problem != "" {
			t.Errorf(`the group is %+v; want the source %v and no problem`, g, from.key.String())
		}
		got = append(got, fmt.Sprint(g.Version, " ", g.Target, " ", g.Rows))
	}
	want := []string{ // the largest first
		primary + " " + second.String() + " 4",
		primary + " " + to.key.String() + " 3",
		old + " " + second.String() + " 2",
		old + " " + to.key.String() + " 1",
	}
	if !slices.Equal(got, want) {
		t.Errorf("groups\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
	if from.calls["ExportDataKey"] != 8 || to.calls["ReEncrypt"] != 4 {
		t.Errorf("%d and %d calls; want a dry run per group in each region, and one decryption per group", from.calls["ExportDataKey"], to.calls["ReEncrypt"])
	}
}

// A migration's plan (its dry run) groups rows by key, up to MaxGroups groups. Rows under any further keys are only
// counted, in the field Others, and their keys are not looked up. None of this test's keys exists in the source region,
// so the plan predicts that every row in a group will fail.
func TestPlanBoundsItsGroups(t *testing.T) {
	tier.Slow(t)
	if testing.Short() {
		t.Skip("slow and sequential")
	}
	from, to := newFakeRegion(t, "cn-a", 1), newFakeRegion(t, "cn-b", 1)
	var input strings.Builder
	row := func(key uint32) {
		h := crypto.Header{Algorithm: crypto.AlgorithmXAES256GCM, Region: from.id}
		binary.BigEndian.PutUint32(h.KeyID[:], key)
		blob, err := crypto.SealBlob(nil, from.xaes, h, crypto.Context{}, []byte("x"))
		if err != nil {
			t.Fatal(err)
		}
		fmt.Fprintf(&input, `{"ciphertext":"%s","to":"alias/pay"}`+"\n", base64.StdEncoding.EncodeToString(blob))
	}
	for key := range uint32(journal.MaxGroups) {
		row(key)
	}
	for others := range int64(2) { // first with exactly MaxGroups keys, then with one more
		if others > 0 {
			row(uint32(journal.MaxGroups + others))
			row(7) // belongs to an existing group
		}
		from.calls = map[string]int{}
		p, err := newTestStandard(t, from, to).Plan(t.Context(), parseLines(input.String()), nil)
		if err != nil {
			t.Fatal(err)
		}
		if p.Rows != journal.MaxGroups+2*others || p.Failing != journal.MaxGroups+others {
			t.Errorf("%d of %d rows would fail, want %d of %d", p.Failing, p.Rows, journal.MaxGroups+others, journal.MaxGroups+2*others)
		}
		if len(p.Groups) != journal.MaxGroups || p.Others != others {
			t.Errorf("got %d groups and %d other rows, want %d and %d", len(p.Groups), p.Others, journal.MaxGroups, others)
		}
		if p.Groups[7].Rows != 1+others || p.Groups[8].Rows != 1 {
			t.Errorf("groups 7 and 8 have %d and %d rows, want %d and 1", p.Groups[7].Rows, p.Groups[8].Rows, 1+others)
		}
		if asked := from.calls["DescribeKey"]; asked != journal.MaxGroups {
			t.Errorf("%d keys of the source were asked for; want journal.MaxGroups", asked)
		}
		// The estimate leaves out the rows in groups, which would all fail. The one row in Others needs a call to each
		// region, and a lookup of alias/pay.
		if p.Estimate.Calls != 3*others {
			t.Errorf("about %d calls; want %d", p.Estimate.Calls, 3*others)
		}
	}
}

// A migration plan's estimate leaves out the rows that would not be re-encrypted: those that are already in the
// destination region, are skipped by a rule, or would fail.
func TestPlanEstimatesWhatIsMoved(t *testing.T) {
	from, to, legacy := newFakeRegion(t, "cn-a", 1), newFakeRegion(t, "cn-b", 1), newFakeRegion(t, "cn-a", 1)
	method := newTestStandard(t, from, to)
	moved := []string{from.row(t, "data key 1", ""), from.row(t, "data key 2", ""), from.row(t, "data key 3", "")}
	rest := []string{
		to.row(t, "kept", ""), to.row(t, "kept", ""),
		legacy.row(t, "skipped", ""), legacy.row(t, "skipped", ""), legacy.row(t, "skipped", ""), legacy.row(t, "skipped", ""),
		"broken", newFakeRegion(t, "cn-c", 1).row(t, "of another region", ""),
	}
	rules := migrate.Rules{Skip: map[string]bool{legacy.key.String(): true}}
	plan := func(rows ...string) *Plan {
		t.Helper()
		p, err := method.Plan(t.Context(), migrate.RuledFormat{Format: parseLines(strings.Join(rows, "\n")), Rules: rules}, nil)
		if err != nil {
			t.Fatal(err)
		}
		return p
	}
	p := plan(append(slices.Clone(rest), moved...)...)
	if p.Rows != 11 || p.Kept != 2 || p.Skipped != 4 || p.Failing != 2 {
		t.Fatalf("plan() returned %+v; want Rows = 11, Kept = 2, Skipped = 4 and Failing = 2", p)
	}
	// Each of the three rows that would move needs two calls. The other three calls are one for the source key's aliases,
	// and two key lookups in the destination.
	if p.Estimate.Calls != 9 {
		t.Errorf("with rows that stay: %d calls, want 9", p.Estimate.Calls)
	}
	p = plan(rest...)
	if p.Estimate != (Estimate{}) {
		t.Errorf("with no row to move, the estimate is %+v; want zero", p.Estimate)
	}
	from.reject = func(action string, _ int, _ map[string]string) (int, string) {
		if action == "ExportDataKey" {
			return 403, "AccessDeniedError"
		}
		return 0, ""
	}
	p = plan(moved...)
	if p.Failing != 3 || p.Estimate.Calls != 0 {
		t.Errorf("if all rows would fail: %+v; want Failing = 3 and Estimate.Calls = 0", p)
	}
}
