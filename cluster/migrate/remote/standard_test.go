package remote

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"meridian/cluster/migrate"
	"meridian/cluster/migrate/journal"
	"meridian/cluster/migrate/rowfile"
	"meridian/crypto"
	"meridian/store/storetest/memdir"
)

func newTestStandard(t *testing.T, from, to *fakeRegion) *Standard {
	t.Helper()
	transport, err := FindTransport(t.Context(), to.region(t), "alias/transport")
	if err != nil {
		t.Fatal(err)
	}
	mapping, err := ParseMapping(nil)
	if err != nil {
		t.Fatal(err)
	}
	return NewStandard(from.region(t), to.region(t), transport, mapping)
}

// The name of a destination key is limited to maxKeyNameBytes. A name of that length is sent to the region, which does
// not find the key. A name that is one byte longer is rejected by the client itself.
func TestMappedKeyNameIsLimited(t *testing.T) {
	from, to := newFakeRegion(t, "cn-a", 1), newFakeRegion(t, "cn-b", 1)
	transport, err := FindTransport(t.Context(), to.region(t), "alias/transport")
	if err != nil {
		t.Fatal(err)
	}
	for extra, want := range []string{"Forbidden.KeyNotFound", rowfile.CodeNoTarget} {
		mapping, err := ParseMapping([]string{"* => " + strings.Repeat("k", maxKeyNameBytes+extra)})
		if err != nil {
			t.Fatal(err)
		}
		cfg := testConfig(t, memdir.New(t), []byte(from.row(t, "x", "")+"\n"),
			NewStandard(from.region(t), to.region(t), transport, mapping))
		if _, err := migrate.Run(t.Context(), cfg); err != nil {
			t.Fatal(err)
		}
		_, history, err := journal.Read(cfg.Journal)
		if err != nil || len(history.Failures) != 1 || history.Failures[0].Code != want {
			t.Errorf("%d bytes: %+v, %v; want %s", maxKeyNameBytes+extra, history.Failures, err, want)
		}
	}
}

// The "standard" migration method, which uses only the public KMS API, moves data keys with their encryption contexts.
// It leaves rows that are already moved unchanged. Each bad row fails with its own error code.
func TestStandardMethod(t *testing.T) {
	t.Parallel()
	from, to := newFakeRegion(t, "cn-a", 3), newFakeRegion(t, "cn-b", 3)
	other := newFakeRegion(t, "cn-c", 1)
	// This fake has the source region's id, but a key that the source does not have.
	unknownKey := newFakeRegion(t, "cn-a", 1)
	input := strings.Join([]string{
		from.row(t, "data key 1", ""),
		from.row(t, "data key 2", `{"app":"pay"}`),
		to.row(t, "moved before", ""),
		other.row(t, "x", ""),
		unknownKey.row(t, "x", ""),
		strings.Replace(from.row(t, "wrong context", `{"a":"b"}`), `"b"`, `"c"`, 1),
		from.row(t, strings.Repeat("x", 190), ""), // the most that RSA-2048 with OAEP can wrap
		from.row(t, strings.Repeat("x", 191), ""),
		withTarget(from.row(t, "data key 3", ""), "alias/none"),
		`{"ciphertext":"AAAA"}`,
		withTarget(from.row(t, "x", ""), strings.Repeat("k", maxKeyNameBytes)),
		withTarget(from.row(t, "x", ""), strings.Repeat("k", maxKeyNameBytes+1)),
	}, "\n") + "\n"
	dir := memdir.New(t)
	cfg := testConfig(t, dir, []byte(input), newTestStandard(t, from, to))
	last, err := migrate.Run(t.Context(), cfg)
	if err != nil || last.Counts != (journal.Counts{Moved: 3, Kept: 1, Failed: 8}) {
		t.Fatalf("Run returned %+v, %v; want 3 moved rows, 1 kept and 8 failed",
			last, err)
	}
	output, err := os.ReadFile(filepath.Join(dir, "out"))
	if err != nil {
		t.Fatal(err)
	}
	_, history, err := journal.Read(cfg.Journal)
	if err != nil {
		t.Fatal(err)
	}
	for i, want := range []string{
		rowfile.CodeRegion,      // the ciphertext is from a third region
		"Forbidden.KeyNotFound", // unknown source key
		"InvalidParameter",      // wrong context
		rowfile.CodeTooLarge,    // a data key of 191 bytes is too large for RSA-OAEP
		"Forbidden.KeyNotFound", // the destination key alias/none does not exist
		"InvalidParameter",      // not a ciphertext
		"Forbidden.KeyNotFound", // the destination key's name has the maximum length, but names no key
		rowfile.CodeNoTarget,    // the destination key's name is too long
	} {
		if f := history.Failures[i]; f.Code != want || f.Reason == "" {
			t.Errorf("failure %d: %+v, want %s", i, f, want)
		}
	}
	for i, line := range bytes.Split(bytes.TrimSpace(output), []byte("\n")) {
		var row struct {
			Ciphertext []byte
			Context    json.RawMessage
			Status     rowfile.Status
			From       string
		}
		if err := json.Unmarshal(line, &row); err != nil {
			t.Fatalf("row %d: %v", i, err)
		}
		want, moved := map[int]string{0: "data key 1", 1: "data key 2", 2: "moved before", 6: strings.Repeat("x", 190)}[i]
		if !moved {
			if row.Status != rowfile.Failed {
				t.Errorf("row %d is %s, want it to have failed", i, line)
			}
			continue
		}
		if string(row.Context) == "null" {
			row.Context = nil
		}
		context, err := crypto.ParseContext(row.Context)
		if err != nil {
			t.Fatal(err)
		}
		blob, err := crypto.ParseBlob(row.Ciphertext)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := blob.Open(nil, to.xaes, context); err != nil || string(got) != want {
			t.Errorf("row %d opens as %q, %v; want %v and no error", i, got, err, want)
		}
	}
	// Each key is looked up once, not for every row.
	if from.calls["DescribeKey"] > 4 || to.calls["DescribeKey"] > 8 {
		t.Errorf(`%d and %d keys described; want at most 4 in the source and 8 in the destination`,
			from.calls["DescribeKey"], to.calls["DescribeKey"])
	}
}

// A migration survives throttling, outages and a dead node. If the source forbids exporting data keys, the migration
// stops without marking any row as failed.
func TestRunRetriesOutagesButStopsOnADenial(t *testing.T) {
	from, to := newFakeRegion(t, "cn-a", 2), newFakeRegion(t, "cn-b", 3)
	method := newTestStandard(t, from, to)
	from.reject = func(action string, call int, _ map[string]string) (int, string) {
		switch {
		case action == "ExportDataKey" && call == 1:
			return 429, "Rejected.Throttling"
		case action == "ExportDataKey" && call <= 3:
			return 503, "ServiceUnavailableTemporary"
		}
		return 0, ""
	}
	to.servers[1].Close() // a node that is gone
	var rows []string
	for i := range 20 {
		rows = append(rows, from.row(t, fmt.Sprint("data key ", i), ""))
	}
	input := strings.Join(rows, "\n") + "\n"
	dir := memdir.New(t)
	cfg := testConfig(t, dir, []byte(input), method)
	cfg.Parallel = 3
	if last, err := migrate.Run(t.Context(), cfg); err != nil || last.Counts.Moved != 20 {
		t.Fatalf("Run returned %+v, %v; want Counts.Moved = 20 and no error", last, err)
	}
	if method.from.Traffic().Throttled == 0 {
		t.Error("no call was counted as throttled")
	}
	from.reject = func(action string, call int, _ map[string]string) (int, string) {
		if action == "ExportDataKey" && call > 40 {
			return 403, "Forbidden.ExportNotAllowed"
		}
		return 0, ""
	}
	cfg = testConfig(t, memdir.New(t), []byte(strings.Repeat(input, 3)), method)
	last, err := migrate.Run(t.Context(), cfg)
	if err == nil || !strings.Contains(err.Error(), "Forbidden.ExportNotAllowed") || last.Done || last.Counts.Failed != 0 {
		t.Errorf("Run returned %+v, %v; "+
			`want an error that contains "Forbidden.ExportNotAllowed", Done = false and Counts.Failed = 0`, last, err)
	}
}

// Plan predicts which rows a migration would move, leave unchanged or fail. It finds missing permissions with dry runs.
func TestPlan(t *testing.T) {
	from, to := newFakeRegion(t, "cn-a", 1), newFakeRegion(t, "cn-b", 1)
	method := newTestStandard(t, from, to)
	input := strings.Join([]string{
		from.row(t, "data key 1", ""),
		from.row(t, "data key 2", `{"app":"pay"}`),
		to.row(t, "moved before", ""),
		newFakeRegion(t, "cn-c", 1).row(t, "x", ""),
		from.row(t, strings.Repeat("x", 191), ""), // one byte more than RSA-2048 with OAEP can wrap
		"broken",
	}, "\n")
	p, err := method.Plan(t.Context(), rowfile.NewJSONLines(strings.NewReader(input), rowfile.DefaultColumns), nil)
	if err != nil {
		t.Fatal(err)
	}
	if p.Rows != 6 || p.Kept != 1 || p.Failing != 3 || len(p.Failures) != 3 || len(p.Groups) != 1 {
		t.Fatalf("Plan returned %+v; want 6 rows: 1 kept, 3 listed as failing, and one group", p)
	}
	g := p.Groups[0]
	if g.Rows != 2 || g.State != "Enabled" || g.Problem != "" {
		t.Errorf("the group is %+v; want 2 rows under an enabled key, and no problem", g)
	}
	if g.Source != from.key.String() || g.Target != to.key.String() || len(g.Names) != 1 {
		t.Errorf("the group is %+v; want it to go from %s, which has one alias, to %s", g, from.key, to.key)
	}
	for i, want := range []string{rowfile.CodeRegion, rowfile.CodeTooLarge, rowfile.CodeSyntax} {
		if p.Failures[i].Code != want {
			t.Errorf("failure %d: %+v, want %s", i, p.Failures[i], want)
		}
	}
	// If either region denies the dry run, the two good rows are predicted to fail too.
	for _, side := range []*fakeRegion{from, to} {
		side.reject = func(action string, _ int, form map[string]string) (int, string) {
			if action == "ExportDataKey" || action == "ReEncrypt" {
				if form["DryRun"] != "true" {
					t.Errorf("%s is no dry run", action)
				}
				return 403, "AccessDeniedError"
			}
			return 0, ""
		}
		p, err := method.Plan(t.Context(), rowfile.NewJSONLines(strings.NewReader(input), rowfile.DefaultColumns), nil)
		side.reject = nil
		if err != nil || p.Failing != 5 || !strings.Contains(p.Groups[0].Problem, "AccessDeniedError") {
			t.Errorf("%s denies access: got %+v, %v; want 5 failing rows, and AccessDeniedError for the group", side.id, p, err)
		}
	}
}

// Verify reports a moved row whose data key differs from the original. It returns an error if the output's rows are
// missing or out of order, or if the destination forbids exporting data keys.
func TestVerify(t *testing.T) {
	t.Parallel()
	from, to := newFakeRegion(t, "cn-a", 1), newFakeRegion(t, "cn-b", 1)
	method := newTestStandard(t, from, to)
	var rows []string
	for i := range 20 {
		rows = append(rows, strings.Replace(from.row(t, fmt.Sprint("data key ", i), ""), "{", fmt.Sprintf(`{"id":%d,`, i), 1))
	}
	input := strings.Join(append(rows, "broken"), "\n") + "\n"
	dir := memdir.New(t)
	cfg := testConfig(t, dir, []byte(input), method)
	if last, err := migrate.Run(t.Context(), cfg); err != nil || last.Counts.Moved != 20 {
		t.Fatalf("Run returned %+v, %v; want Counts.Moved = 20 and no error", last, err)
	}
	output, err := os.ReadFile(filepath.Join(dir, "out"))
	if err != nil {
		t.Fatal(err)
	}
	// verify compares an output with the input. It checks the data key of every row if the parameter chance is 1, and
	// of no row if it is 0.
	verify := func(output string, chance float64) (*Verification, error) {
		pairs := migrate.PairFormats(parseLines(input), parseLines(output))
		return method.Verify(t.Context(), pairs, func() bool { return chance == 1 }, 4)
	}
	v, err := verify(string(output), 1)
	if err != nil || v.Rows != 21 || v.Moved != 20 || v.Checked != 20 || v.Equal != 20 || len(v.Failures) != 0 {
		t.Fatalf("unchanged output: got %+v, %v; want 20 of 21 rows moved, checked and equal", v, err)
	}
	if v, err := verify(string(output), 0); err != nil || v.Checked != 0 || v.Moved != 20 {
		t.Errorf("none chosen: %+v, %v; want Checked = 0, Moved = 20 and no error", v, err)
	}
	for _, side := range []*fakeRegion{from, to} {
		side.mu.Lock()
		side.reject = func(string, int, map[string]string) (int, string) { return 403, "Forbidden.NoPermission" }
		side.mu.Unlock()
		v, err := verify(string(output), 1)
		if v != nil || !errors.As(err, new(*DeniedError)) || errors.Is(err, context.Canceled) {
			t.Errorf("%s denies exports: got %+v, %v; want only a DeniedError", side.id, v, err)
		}
		side.mu.Lock()
		side.reject = nil
		side.mu.Unlock()
	}
	lines := strings.SplitAfter(string(output), "\n")
	other := strings.Replace(to.row(t, "another data key", ""), "{", `{"id":7,`, 1)
	lines[7] = other + "\n"
	v, err = verify(strings.Join(lines, ""), 1)
	if err != nil || v.Equal != 19 || len(v.Failures) != 1 || v.Failures[0].Code != CodeDiffers || v.Failures[0].ID != "7" {
		t.Errorf("one replaced row: got %+v, %v; want 19 equal rows, and row 7 reported as different", v, err)
	}
	for what, bad := range map[string]string{
		"a missing row": strings.Join(lines[1:], ""),
		"truncated":     strings.Join(lines[:5], ""),
		"swapped rows":  lines[1] + lines[0] + strings.Join(lines[2:], ""),
	} {
		if _, err := verify(bad, 1); !errors.Is(err, migrate.ErrRowMismatch) {
			t.Errorf("%s: verify() returned %v; want migrate.ErrRowMismatch", what, err)
		}
	}
	to.reject = func(action string, _ int, _ map[string]string) (int, string) {
		if action == "ExportDataKey" {
			return 403, "Forbidden.ExportNotAllowed"
		}
		return 0, ""
	}
	if _, err := verify(string(output), 1); err == nil || !strings.Contains(err.Error(), "Forbidden.ExportNotAllowed") {
		t.Errorf(`with export forbidden: %v; want an error that contains "Forbidden.ExportNotAllowed"`, err)
	}
}
