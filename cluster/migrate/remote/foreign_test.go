package remote

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"meridian/cluster/migrate"
	"meridian/cluster/migrate/journal"
	"meridian/cluster/migrate/rowfile"
	"meridian/crypto"
	"meridian/store/storetest/memdir"
)

// identified returns a client of the fake region. The client has already asked whether that region runs Meridian or
// another KMS.
func (c *fakeRegion) identified(t *testing.T) *Region {
	t.Helper()
	r := c.region(t)
	if err := r.Identify(t.Context()); err != nil {
		t.Fatal(err)
	}
	return r
}

// aliases returns the default mapping, which sends each key to the key with the same alias.
func aliases(t *testing.T) Mapping {
	t.Helper()
	m, err := ParseMapping(nil)
	if err != nil {
		t.Fatal(err)
	}
	return m
}

// foreignMethods are the transfer methods whose source or destination may be another KMS.
var foreignMethods = map[string]func(t *testing.T, from, to *Region) migrate.Method{
	"standard": func(t *testing.T, from, to *Region) migrate.Method {
		transport, err := FindTransport(t.Context(), to, "alias/transport")
		if err != nil {
			t.Fatal(err)
		}
		return NewStandard(from, to, transport, aliases(t))
	},
	"plaintext": func(t *testing.T, from, to *Region) migrate.Method { return NewPlaintext(from, to, aliases(t)) },
}

// movedRow is a row of a migration's output file.
type movedRow struct {
	Ciphertext []byte
	From       string
	Status     rowfile.Status
}

// moveAll migrates the lines, and returns the output rows and the journal's history.
func moveAll(t *testing.T, method migrate.Method, lines ...string) ([]movedRow, journal.History) {
	t.Helper()
	dir := memdir.New(t)
	cfg := testConfig(t, dir, []byte(strings.Join(lines, "\n")+"\n"), method)
	if _, err := migrate.Run(t.Context(), cfg); err != nil {
		t.Fatal(err)
	}
	output, err := os.ReadFile(filepath.Join(dir, "out"))
	if err != nil {
		t.Fatal(err)
	}
	_, history, err := journal.Read(cfg.Journal)
	if err != nil {
		t.Fatal(err)
	}
	var rows []movedRow
	for line := range bytes.Lines(output) {
		var row movedRow
		if err := json.Unmarshal(line, &row); err != nil {
			t.Fatal(err)
		}
		rows = append(rows, row)
	}
	if len(rows) != len(lines) {
		t.Fatalf("%d rows of %d", len(rows), len(lines))
	}
	return rows, history
}

// withTarget adds a destination key to a JSON row.
func withTarget(row, to string) string { return strings.Replace(row, "{", `{"to":"`+to+`",`, 1) }

// The source is another KMS, whose ciphertexts have no Meridian header. A row that names a destination key goes to that
// key. For any other row, the destination key is derived from the source key. The source key's id is taken from the
// start of the ciphertext, or else from the source's response. If neither has the id, the row fails.
func TestFromAnotherService(t *testing.T) {
	t.Parallel()
	for name, newMethod := range foreignMethods {
		for _, from := range []struct {
			name                string
			keyPrefix, omitsKey bool
			moved               [4]bool // which of the first four rows are moved
			failureCode         string  // the error code of those that are not moved
			source              string  // what the output says of the source: "key", "key version" or nothing
			plannedSources      bool    // whether the migration's plan (a dry run) names the source key
		}{
			{
				name: "key id as prefix", keyPrefix: true,
				moved: [4]bool{true, true, true, true}, source: "key version", plannedSources: true,
			},
			{name: "opaque", moved: [4]bool{true, true, true, true}, source: "key version"},
			{
				name: "key id as prefix, no key in responses", keyPrefix: true, omitsKey: true,
				moved: [4]bool{true, true, true, true}, source: "key", plannedSources: true,
			},
			{
				name: "opaque, no key in responses", omitsKey: true,
				moved: [4]bool{false, true, false, true}, failureCode: rowfile.CodeNoTarget,
			},
		} {
			t.Run(name+" "+from.name, func(t *testing.T) {
				source, to := newFakeRegion(t, "cn-a", 1), newFakeNativeRegion(t, "cn-b", 1)
				source.omitsKey, source.foreign = from.omitsKey, "\xffopaque"
				if from.keyPrefix {
					source.foreign = source.key.String()
				}
				unknownKey := newFakeRegion(t, "cn-a", 1)
				unknownKey.foreign = unknownKey.key.String()
				lines := []string{
					source.row(t, "one", ""),
					withTarget(source.row(t, "two", `{"app":"pay"}`), "alias/pay"),
					source.row(t, "three", `{"app":"pay"}`),
					withTarget(source.row(t, "four", ""), to.key.String()),
					to.row(t, "moved before", ""),                            // already moved, so left as it is
					withTarget(source.row(t, "five", ""), "alias/none"),      // no such destination key
					unknownKey.row(t, "six", ""),                             // the source does not have this key
					`{"ciphertext":"AAAA"}`,                                  // not a ciphertext
					withTarget(source.row(t, "x", `{"a":"b"}`), "alias/pay"), // gets a wrong context below
				}
				lines[8] = strings.Replace(lines[8], `"b"`, `"c"`, 1)
				method := newMethod(t, source.identified(t), to.identified(t))

				// The migration's plan (a dry run) names the source key only if the ciphertexts start with that key's id.
				jsonRows, err := jsonLines(strings.NewReader(strings.Join(lines, "\n") + "\n"))
				if err != nil {
					t.Fatal(err)
				}
				plan, err := method.(interface {
					Plan(context.Context, rowfile.Format, func(journal.Failure) error) (*Plan, error)
				}).Plan(t.Context(), jsonRows, nil)
				if err != nil || plan.Rows != 9 || plan.Kept != 1 {
					t.Fatalf("the plan is %+v, %v; want Rows = 9, Kept = 1 and no error", plan, err)
				}
				var planned string
				for _, g := range plan.Groups {
					if g.Rows > 0 && g.Source != "" {
						planned = g.Source
					}
				}
				if from.plannedSources != (planned == source.key.String()) {
					t.Errorf("the plan has groups of %q", planned)
				}
				if n := source.calls["Encrypt"] + to.calls["Encrypt"] + to.calls["ReEncrypt"]; n > 2*len(plan.Groups) {
					t.Errorf("the plan made %d calls for %d groups; want at most %d",
						n, len(plan.Groups), 2*len(plan.Groups))
				}

				// The run moves the first four rows if it can find their destination key. It leaves the fifth
				// unchanged, and reports the rest as failed.
				rows, history := moveAll(t, method, lines...)
				sources := map[string]string{
					"":            "",
					"key":         "cn-a/" + source.key.String(),
					"key version": "cn-a/" + source.key.String() + "/" + source.version.String(),
				}
				for i, want := range []string{"one", "two", "three", "four"} {
					if !from.moved[i] {
						if rows[i].Status != rowfile.Failed {
							t.Errorf("row %d is %s; want failed", i, rows[i].Status)
						}
						continue
					}
					if rows[i].Status != rowfile.Moved || i != 1 && i != 3 && rows[i].From != sources[from.source] {
						t.Errorf("row %d is %s from %q, want moved from %q", i, rows[i].Status, rows[i].From, sources[from.source])
						continue
					}
					in, err := crypto.ParseContext([]byte([]string{"", `{"app":"pay"}`, `{"app":"pay"}`, ""}[i]))
					if err != nil {
						t.Fatal(err)
					}
					blob, err := crypto.ParseBlob(rows[i].Ciphertext)
					if err != nil {
						t.Fatal(err)
					}
					if plaintext, err := blob.Open(nil, to.xaes, in); err != nil || string(plaintext) != want {
						t.Errorf("row %d opens to %q, %v; want %v and no error", i, plaintext, err, want)
					}
				}
				if rows[4].Status != rowfile.Kept {
					t.Errorf("a row that was moved before is %s; want rowfile.Kept", rows[4].Status)
				}
				wantCodes := map[int64]string{ // by row number, which counts from 1
					6: "Forbidden.KeyNotFound",
					7: "InvalidParameter",
					8: "InvalidParameter",
					9: "InvalidParameter",
				}
				for i, isMoved := range from.moved {
					if !isMoved {
						wantCodes[int64(i+1)] = from.failureCode
					}
				}
				gotCodes := map[int64]string{}
				for _, f := range history.Failures {
					gotCodes[f.Row] = f.Code
				}
				if !maps.Equal(gotCodes, wantCodes) {
					t.Errorf("the failed rows have the codes %v, want %v", gotCodes, wantCodes)
				}
			})
		}
	}
}

// Rows can be moved to another KMS. A second run recognizes them as already moved only if that KMS starts its
// ciphertexts with the key's id. Whether or not it recognizes them, the second run must not send them to the source
// region.
func TestToAnotherService(t *testing.T) {
	t.Parallel()
	for name, newMethod := range foreignMethods {
		for _, keyPrefix := range []bool{true, false} {
			from, to := newFakeNativeRegion(t, "cn-a", 1), newFakeRegion(t, "cn-b", 1)
			to.foreign = "\xffopaque"
			if keyPrefix {
				to.foreign = to.key.String()
			}
			method := newMethod(t, from.identified(t), to.identified(t))
			rows, history := moveAll(t, method, from.row(t, "one", ""), from.row(t, "two", ""), `{"ciphertext":"AAAA"}`)
			if rows[0].Status != rowfile.Moved || rows[1].Status != rowfile.Moved ||
				!bytes.HasPrefix(rows[0].Ciphertext, []byte(to.foreign)) {
				t.Fatalf("%s: got %+v; want the first two rows moved, with the prefix %q", name, rows, to.foreign)
			}
			target := "cn-b/" + to.key.String() + "/" + to.version.String()
			group := journal.GroupCount{
				Source: "cn-a/" + from.key.String() + "/" + from.version.String(),
				Target: target,
				Counts: journal.Counts{Moved: 2},
			}
			if len(history.Failures) != 1 || history.Failures[0].Code != rowfile.CodeNoBlob {
				t.Errorf("%s: the failures are %+v, want one with the code %s", name, history.Failures, rowfile.CodeNoBlob)
			}
			if !slices.Contains(history.Groups, group) {
				t.Errorf("%s: the groups are %+v, want %+v among them", name, history.Groups, group)
			}

			calls := from.calls["ExportDataKey"] + from.calls["Decrypt"]
			asInput := func(row movedRow) string {
				return `{"ciphertext":"` + base64.StdEncoding.EncodeToString(row.Ciphertext) + `"}`
			}
			again, _ := moveAll(t, method, asInput(rows[0]), withTarget(asInput(rows[1]), "alias/pay"))
			want := rowfile.Failed
			if keyPrefix {
				want = rowfile.Kept
			}
			if again[0].Status != want || again[1].Status != want {
				t.Errorf("%s, key id as prefix %t: the second run gave %+v; want both rows %v", name, keyPrefix, again, want)
			}
			if from.calls["ExportDataKey"]+from.calls["Decrypt"] != calls {
				t.Errorf("%s: the destination's ciphertexts were sent to the source", name)
			}
		}
	}
}

// --skip-key matches the key id at the start of another service's ciphertext, as well as that in a Meridian header.
func TestSkipKeyOfAnotherService(t *testing.T) {
	from := newFakeRegion(t, "cn-a", 1)
	from.foreign = from.key.String()
	for skip, want := range map[string]bool{from.key.String(): true, crypto.NewKeyID().String(): false} {
		blob, err := from.seal([]byte("x"), crypto.Context{})
		if err != nil {
			t.Fatal(err)
		}
		row := &rowfile.Row{Blob: blob}
		if (migrate.Rules{Skip: map[string]bool{skip: true}}).Apply(row); row.Skip != want {
			t.Errorf("--skip-key %s skips a row of %s: %v; want %v", skip, from.key, row.Skip, want)
		}
		row = &rowfile.Row{Blob: blob[len(from.foreign):]} // without the prefix, it is a Meridian ciphertext
		if (migrate.Rules{Skip: map[string]bool{skip: true}}).Apply(row); row.Skip != want {
			t.Errorf("--skip-key %s skips a Meridian row of %s: %v; want %v", skip, from.key, row.Skip, want)
		}
	}
}

// Plan predicts which rows of a migration will fail. If ciphertexts do not show their key, each may have a different
// one, so one failure says nothing about the next row. Plan therefore tries such rows one by one. After more than
// maxUnknownKeyFailures failures it gives up, and predicts that all such rows will fail.
func TestPlanOfUnknownKeys(t *testing.T) {
	from, to := newFakeRegion(t, "cn-a", 1), newFakeNativeRegion(t, "cn-b", 1)
	from.foreign = "\xffopaque"
	method := foreignMethods["standard"](t, from.identified(t), to.identified(t)).(*Standard)
	good := from.row(t, "x", "")
	for _, bad := range []int{maxUnknownKeyFailures, maxUnknownKeyFailures + 1} {
		from.calls["ExportDataKey"] = 0
		lines := append(slices.Repeat([]string{`{"ciphertext":"AAAA"}`}, bad), good, good)
		rows, err := jsonLines(strings.NewReader(strings.Join(lines, "\n")))
		if err != nil {
			t.Fatal(err)
		}
		plan, err := method.Plan(t.Context(), rows, nil)
		if err != nil || len(plan.Groups) != 1 {
			t.Fatalf("%d bad rows: Plan returned %+v, %v; want one group", bad, plan, err)
		}
		if len(plan.Failures) != maxUnknownKeyFailures || plan.Failures[0].Code != "InvalidParameter" {
			t.Fatalf("%d bad rows: the plan lists %+v; want %d times InvalidParameter", bad, plan.Failures, maxUnknownKeyFailures)
		}
		givesUp := bad > maxUnknownKeyFailures
		failing := int64(bad)
		if givesUp {
			failing = int64(len(lines))
		}
		if plan.Failing != failing {
			t.Errorf("%d bad rows: the plan expects %d to fail, want %d", bad, plan.Failing, failing)
		}
		if problem := plan.Groups[0].Problem; (problem != "") != givesUp {
			t.Errorf("%d bad rows: the group's problem is %q, want a problem: %t", bad, problem, givesUp)
		}
		if calls := from.calls["ExportDataKey"]; calls != maxUnknownKeyFailures+1 {
			t.Errorf("%d bad rows: the plan made %d calls, want %d", bad, calls, maxUnknownKeyFailures+1)
		}
	}
}

// A migration stores the key id and version id that another KMS reports. To bound their size, it ignores ids that are
// too long.
func TestOverlongReportedIDsAreIgnored(t *testing.T) {
	for extra, want := range []string{"cn-a/" + strings.Repeat("k", maxReportedIDBytes) + "/" + strings.Repeat("v", maxReportedIDBytes), ""} {
		key, version := strings.Repeat("k", maxReportedIDBytes), strings.Repeat("v", maxReportedIDBytes)
		if got := reportedKeyRef("cn-a", key+strings.Repeat("k", extra), version).name(); got != want {
			t.Errorf("a key id of %d bytes: %.40q; want %.40q", maxReportedIDBytes+extra, got, want)
		}
		if got := reportedKeyRef("cn-a", key, version+strings.Repeat("v", extra)).name(); got != want {
			t.Errorf("a version id of %d bytes: %.40q; want %.40q", maxReportedIDBytes+extra, got, want)
		}
	}
}

// The transfer method "native" works only between Meridian regions, so it fails rows whose ciphertext has no Meridian
// header.
func TestNativeMethodRejectsForeignCiphertexts(t *testing.T) {
	from, to := newFakeNativeRegion(t, "cn-a", 1), newFakeNativeRegion(t, "cn-b", 1)
	unknownKey := newFakeRegion(t, "cn-a", 1)
	unknownKey.foreign = unknownKey.key.String()
	rows, history := moveAll(t, newTestNative(t, from, to),
		from.row(t, "one", ""),
		withTarget(`{"ciphertext":"AAAA"}`, "alias/pay"),
		withTarget(unknownKey.row(t, "x", ""), "alias/pay"),
	)
	if rows[0].Status != rowfile.Moved {
		t.Errorf("the Meridian row is %s, want moved", rows[0].Status)
	}
	if f := history.Failures; len(f) != 2 || f[0].Code != rowfile.CodeNoBlob || f[1].Code != rowfile.CodeNoBlob {
		t.Errorf("the failures are %+v, want two with the code %s", f, rowfile.CodeNoBlob)
	}
}

// Alibaba Cloud's SDK says that the response of ReEncrypt names the key that decrypted, which is the transport key.
func TestTransportKeyIsNeverRecordedAsTheTarget(t *testing.T) {
	t.Parallel()
	from := newFakeNativeRegion(t, "cn-a", 1)
	to := newFakeRegion(t, "cn-b", 1)
	to.foreign = "\xffopaque"
	to.namesTransport = true
	method := foreignMethods["standard"](t, from.identified(t), to.identified(t))
	_, history := moveAll(t, method, from.row(t, "one", ""))
	if want := "cn-b/" + to.key.String(); len(history.Groups) != 1 || history.Groups[0].Target != want {
		t.Errorf("the groups are %+v, want one with the target %s", history.Groups, want)
	}
}
