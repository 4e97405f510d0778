package remote

import (
	"context"
	"io"
	"slices"
	"strings"
	"testing"

	"meridian/cluster/migrate/journal"
	"meridian/cluster/migrate/rowfile"
	"meridian/crypto"
)

// sealedRow returns a row that was encrypted with the context sealedWith, but that carries the context openedWith.
func (c *fakeRegion) sealedRow(t *testing.T, sealedWith, openedWith string) *rowfile.Row {
	t.Helper()
	blob, err := c.seal([]byte("a data key"), mustContext(t, sealedWith))
	if err != nil {
		t.Fatal(err)
	}
	return &rowfile.Row{Blob: blob, Context: mustContext(t, openedWith)}
}

// listedRows is a [rowfile.Format] that returns the rows of a slice.
type listedRows struct {
	rowfile.Format
	rows []*rowfile.Row
}

func (l *listedRows) Next() (*rowfile.Row, error) {
	if len(l.rows) == 0 {
		return nil, io.EOF
	}
	row := l.rows[0]
	l.rows = l.rows[1:]
	return row, nil
}

// replacedRows is a [migrate.Pairs] in which every row's old value (from before the migration) is nil. A nil old value
// means that another writer has replaced the row since it was migrated.
type replacedRows struct{ listedRows }

func (r *replacedRows) Next(context.Context) (before, after *rowfile.Row, err error) {
	after, err = r.listedRows.Next()
	return nil, after, err
}

// A migration plan tries sample rows, and counts those whose encryption context is missing or wrong. After
// maxSampleFailures failures it stops trying, and predicts that all remaining rows fail too, even good ones. The test
// covers each of the three methods of migrating.
func TestPlanFindsAMissingContext(t *testing.T) {
	from, to := newFakeNativeRegion(t, "cn-a", 1), newFakeNativeRegion(t, "cn-b", 1)
	const bound = `{"a":"b"}`
	good := []*rowfile.Row{from.sealedRow(t, bound, bound)}
	missing := []*rowfile.Row{from.sealedRow(t, bound, "{}")}
	wrong := []*rowfile.Row{from.sealedRow(t, bound, `{"a":"c"}`)}
	for name, test := range map[string]struct {
		rows    []*rowfile.Row
		failing int64
	}{
		"all good":             {slices.Repeat(good, 600), 0},
		"missing in some rows": {slices.Repeat(slices.Concat(good, missing), 300), 300},
		"a few bad rows first": {slices.Concat(slices.Repeat(wrong, maxSampleFailures-1), good), maxSampleFailures - 1},
		"too many bad rows":    {slices.Concat(slices.Repeat(wrong, maxSampleFailures), good), maxSampleFailures + 1},
	} {
		decrypting := NewPlaintext(from.region(t), to.region(t), Mapping{})
		decrypting.PlanDecrypts = true
		for _, method := range []interface {
			Plan(context.Context, rowfile.Format, func(journal.Failure) error) (*Plan, error)
		}{newTestNative(t, from, to), newTestStandard(t, from, to), decrypting} {
			// Planning includes a dry run with the first row. The fake region really decrypts that row, so the row must
			// be valid.
			first := from.sealedRow(t, `{"other":"c"}`, `{"other":"c"}`)
			rows := append([]*rowfile.Row{first}, test.rows...)
			for _, row := range rows {
				row.To = "alias/pay"
			}
			plan, err := method.Plan(t.Context(), &listedRows{rows: rows}, nil)
			if err != nil || plan.Failing != test.failing {
				t.Errorf("%s with %T: %+v, %v; want %d failing rows", name, method, plan, err, test.failing)
			}
		}
	}
}

// After a migration, another writer has replaced six rows, so verification has no old data key to compare them with.
// Verification must skip the first three, which are valid ciphertexts from the destination region, the source region
// and a third region. It must fail the other three: two have a wrong encryption context, and one is not a ciphertext.
func TestReplacedRowsMustStillDecrypt(t *testing.T) {
	from, to := newFakeNativeRegion(t, "cn-a", 1), newFakeNativeRegion(t, "cn-b", 1)
	native, err := NewNative(t.Context(), from.identified(t), to.identified(t), Mapping{})
	if err != nil {
		t.Fatal(err)
	}
	standard := foreignMethods["standard"](t, from.identified(t), to.identified(t)).(*Standard)
	for _, method := range []Verifier{native, standard} {
		rows := []*rowfile.Row{
			to.sealedRow(t, "{}", "{}"), from.sealedRow(t, "{}", "{}"), newFakeRegion(t, "cn-c", 1).sealedRow(t, "{}", "{}"),
			to.sealedRow(t, "{}", `{"a":"b"}`), from.sealedRow(t, "{}", `{"a":"b"}`), {Blob: []byte("no ciphertext")},
		}
		v, err := method.Verify(t.Context(), &replacedRows{listedRows{rows: rows}}, func() bool { return false }, 1)
		if err != nil || v.Skipped != (Skipped{Replaced: 2, ReplacedUnderSource: 1}) || v.Checked != 3 || v.Equal != 0 {
			t.Errorf("%T: got %+v, %v; want three rows skipped and three failed", method, v, err)
		}
	}
}

// CheckKeys tests with a dry run of Decrypt whether an old key is still usable. If Decrypt is denied, it describes the
// key and its version instead. If that is denied too, the key is reported as unchecked, not as unusable.
func TestOldKeysAreCheckedWithThePermissionsThatTheCallerHas(t *testing.T) {
	const denied = "Forbidden.NoPermission"
	for name, test := range map[string]struct {
		rejections          map[string]string // by action
		unusable, unchecked string
	}{
		"usable":          {nil, "", ""},
		"disabled":        {map[string]string{"Decrypt": "Rejected.Disabled"}, "Rejected.Disabled", ""},
		"key is gone":     {map[string]string{"Decrypt": denied, "DescribeKey": "Forbidden.KeyNotFound"}, "Forbidden.KeyNotFound", ""},
		"version is gone": {map[string]string{"Decrypt": "AccessDeniedError", "DescribeKeyVersion": "Forbidden.KeyVersionNotFound"}, "Forbidden.KeyVersionNotFound", ""},
		"may not ask":     {map[string]string{"Decrypt": denied, "DescribeKey": denied}, "", denied},
	} {
		from := newFakeNativeRegion(t, "cn-a", 1)
		from.reject = func(action string, _ int, form map[string]string) (int, string) {
			if action == "Decrypt" && form["DryRun"] != "true" {
				t.Errorf("%s: a data key was decrypted", name)
			}
			if code := test.rejections[action]; code != "" {
				return 403, code
			}
			return 0, ""
		}
		blob, err := from.seal([]byte("x"), crypto.Context{})
		if err != nil {
			t.Fatal(err)
		}
		k := &OldKey{Key: from.key.String(), Version: from.version.String(), blob: blob}
		err = from.identified(t).CheckKeys(t.Context(), []*OldKey{k})
		unusable, _, _ := strings.Cut(k.Unusable, ":")
		unchecked, _, _ := strings.Cut(k.Unchecked, ":")
		if err != nil || unusable != test.unusable || unchecked != test.unchecked {
			t.Errorf("%s: got %+v, %v; want unusable %q and unchecked %q", name, k, err, test.unusable, test.unchecked)
		}
	}
}
