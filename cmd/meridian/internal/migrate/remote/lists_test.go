package remote

import (
	"errors"
	"io"
	"strings"
	"testing"
	"testing/iotest"

	"meridian/cmd/meridian/internal/migrate/journal"
	"meridian/cmd/meridian/internal/migrate/rowfile"
)

// A plan lists the first rows that would fail and says how many more there are, or gives all of them to who asks, and keeps
// none then.
func TestPlanNamesEveryBadRow(t *testing.T) {
	from, to := newFakeRegion(t, "cn-a", 1), newFakeRegion(t, "cn-b", 1)
	from.refuse = func(action string, _ int, _ map[string]string) (int, string) {
		if action == "ExportDataKey" {
			return 403, "AccessDeniedError"
		}
		return 0, ""
	}
	method := newTestStandard(t, from, to)
	ofGroup := from.row(t, "counted with its key", "")
	for _, bad := range []int{journal.MaxReported, journal.MaxReported + 1} {
		plan := func(each func(journal.Failure) error) (*Plan, error) {
			return method.Plan(t.Context(), rowfile.NewJSONLines(strings.NewReader(ofGroup+"\n"+strings.Repeat("broken\n", bad)), rowfile.DefaultColumns), each)
		}
		p, err := plan(nil)
		if err != nil || len(p.Failures) != journal.MaxReported || p.Omitted != int64(bad-journal.MaxReported) || p.Failing != int64(bad+1) {
			t.Errorf("%d bad rows: %d listed, %d cut, %d in all, %v; "+
				"want len(p.Failures) = journal.MaxReported, Omitted = %d, Failing = %d and no error",
				bad, len(p.Failures), p.Omitted, p.Failing, err, int64(bad-journal.MaxReported), int64(bad+1))
		}
		named := int64(0)
		p, err = plan(func(f journal.Failure) error {
			if named++; f.Line != named+1 || f.Code != rowfile.CodeSyntax {
				t.Fatalf("row %d is %+v; want Line = %v and Code = rowfile.CodeSyntax", named, f, named+1)
			}
			return nil
		})
		if err != nil || named != int64(bad) || p.Failing != int64(bad+1) || len(p.Failures) != 0 || p.Omitted != 0 {
			t.Errorf("%d bad rows: %d named, %d listed, %d cut, %v; "+
				"want named = %d, p.Failing = %v, p.Failures to be empty, Omitted = 0 and no error",
				bad, named, len(p.Failures), p.Omitted, err, int64(bad), int64(bad+1))
		}
	}
	lost, named := errors.New("disk"), 0 // what was read before an error is named all the same
	broken := rowfile.NewJSONLines(io.MultiReader(strings.NewReader("broken\n"), iotest.ErrReader(lost)), rowfile.DefaultColumns)
	if _, err := method.Plan(t.Context(), broken, func(journal.Failure) error { named++; return nil }); !errors.Is(err, lost) || named != 1 {
		t.Errorf("of an input that breaks off %d bad rows are named, %v; want the error %v and 1", named, err, lost)
	}
	full := errors.New("full")
	if _, err := method.Plan(t.Context(), rowfile.NewJSONLines(strings.NewReader("broken\n"), rowfile.DefaultColumns), func(journal.Failure) error { return full }); !errors.Is(err, full) {
		t.Errorf("where a row cannot be named: %v; want the error %v", err, full)
	}
}

// The list of a verification says how many rows it lacks.
func TestListsSayWhatTheyLack(t *testing.T) {
	var v verifyCollector
	for rows := 1; rows <= journal.MaxReported+2; rows++ {
		v.record(&rowfile.Row{}, errDiffers())
		want := int64(max(rows-journal.MaxReported, 0))
		if len(v.result.Failures) != min(rows, journal.MaxReported) || v.result.Omitted != want || v.result.Checked != int64(rows) {
			t.Fatalf("a verification lists %d of %d rows, and %d more; "+
				"want len(v.result.Failures) = %d, result.Omitted = %d and v.result.Checked = %v",
				len(v.result.Failures), rows, v.result.Omitted, min(rows, journal.MaxReported), want, int64(rows))
		}
	}
}
