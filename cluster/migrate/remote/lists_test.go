package remote

import (
	"errors"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/iotest"

	"meridian/cluster/migrate/journal"
	"meridian/cluster/migrate/rowfile"
)

// Plan is the dry run of a migration. Its result lists the first MaxReported failing rows, and counts the rest. If Plan
// is given a callback, it passes the failing rows to the callback instead, and lists none.
func TestPlanNamesEveryBadRow(t *testing.T) {
	from, to := newFakeRegion(t, "cn-a", 1), newFakeRegion(t, "cn-b", 1)
	from.reject = func(action string, _ int, _ map[string]string) (int, string) {
		if action == "ExportDataKey" {
			return 403, "AccessDeniedError"
		}
		return 0, ""
	}
	method := newTestStandard(t, from, to)
	// This row is well-formed, but fails because the source denies exports for its key. The plan counts such a row, but
	// does not list it.
	ofGroup := from.row(t, "counted with its key", "")
	for _, bad := range []int{journal.MaxReported, journal.MaxReported + 1} {
		plan := func(each func(journal.Failure) error) (*Plan, error) {
			input := ofGroup + "\n" + strings.Repeat("broken\n", bad)
			return method.Plan(t.Context(), parseLines(input), each)
		}
		p, err := plan(nil)
		if err != nil || p.Failing != int64(bad+1) {
			t.Fatalf("%d bad rows: Plan returned %+v, %v; want %d failing rows", bad, p, err, bad+1)
		}
		if len(p.Failures) != journal.MaxReported || p.Omitted != int64(bad-journal.MaxReported) {
			t.Errorf("%d bad rows: %d are listed and %d omitted, want %d and %d",
				bad, len(p.Failures), p.Omitted, journal.MaxReported, bad-journal.MaxReported)
		}
		reported := int64(0)
		p, err = plan(func(f journal.Failure) error {
			reported++
			if f.Line != reported+1 || f.Code != rowfile.CodeSyntax {
				t.Fatalf("failure %d is %+v; want a syntax error in line %d", reported, f, reported+1)
			}
			return nil
		})
		if err != nil || p.Failing != int64(bad+1) {
			t.Fatalf("%d bad rows, with a callback: Plan returned %+v, %v; want %d failing rows", bad, p, err, bad+1)
		}
		if reported != int64(bad) || len(p.Failures) != 0 || p.Omitted != 0 {
			t.Errorf("%d bad rows: %d are reported, %d listed and %d omitted; want all of them only reported",
				bad, reported, len(p.Failures), p.Omitted)
		}
	}
	t.Run("rows before a read error are reported", func(t *testing.T) {
		lost := errors.New("disk")
		reported := 0
		input := io.MultiReader(strings.NewReader("broken\n"), iotest.ErrReader(lost))
		_, err := method.Plan(t.Context(), rowfile.NewJSONLines(input, rowfile.DefaultColumns), func(journal.Failure) error {
			reported++
			return nil
		})
		if !errors.Is(err, lost) || reported != 1 {
			t.Errorf("got %v after %d reported rows, want %v after 1", err, reported, lost)
		}
	})
	t.Run("the callback's error stops the plan", func(t *testing.T) {
		full := errors.New("full")
		_, err := method.Plan(t.Context(), parseLines("broken\n"), func(journal.Failure) error { return full })
		if !errors.Is(err, full) {
			t.Errorf("got %v, want %v", err, full)
		}
	})
}

func TestVerificationCountsTheFailuresThatItDoesNotList(t *testing.T) {
	var v verifyCollector
	for rows := 1; rows <= journal.MaxReported+2; rows++ {
		v.record(&rowfile.Row{}, errDiffers())
		omitted := int64(max(rows-journal.MaxReported, 0))
		got := []int64{v.result.Checked, int64(len(v.result.Failures)), v.result.Omitted}
		if want := []int64{int64(rows), int64(min(rows, journal.MaxReported)), omitted}; !slices.Equal(got, want) {
			t.Fatalf("the checked, listed and omitted rows are %v, want %v", got, want)
		}
	}
}
