package migrate

import (
	"fmt"
	"io"

	"meridian/cluster/migrate"
	"meridian/cluster/migrate/journal"
	"meridian/cluster/migrate/remote"
	"meridian/cluster/migrate/undo"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
)

// verifyView is the output of `meridian migrate verify`.
type verifyView remote.Verification

func (v verifyView) table(w io.Writer) {
	_, _ = fmt.Fprintf( // w is in memory
		w, "rows %s: moved %s, compared %s, equal %s\n", formatNumber(v.Rows), formatNumber(v.Moved),
		formatNumber(v.Checked), formatNumber(v.Equal),
	)
	writeFailures(w, v.Failures, v.Omitted, jsonHint(v.Failures, v.Omitted))
}

// report prints the result of a verification. It fails if a row has failed, if the run is not done, if fewer moved rows
// were found than the journal records, or if no moved row was compared or rolled back.
func (f *verifyFlags) report(p *cliout.Printer, v *remote.Verification, pairs migrate.Pairs) error {
	var run journal.Checkpoint
	if f.recorded != nil {
		run = *f.recorded
		v.Unfinished = !run.Done
	}
	found := v.Moved
	if inPlace, ok := pairs.(*undo.Pairs); ok {
		found = inPlace.Total()
		warnOfEarlierRuns(p, f.journal, false)
		v.Skipped.Deleted = inPlace.Deleted
		v.Skipped.RolledBack = inPlace.RolledBack
		v.Skipped.NotMoved = max(run.Counts.InShard()-found, 0)
	}
	err := f.part.show(p, verifyView(*v))
	isAlone := f.part == nil // otherwise a later run may have finished this one, or moved its rows again
	warnOfSkipped(p, v.Skipped, run.Counts.Failed)
	switch {
	case err != nil:
		return err
	case v.Equal != v.Checked:
		err = fmt.Errorf("%d of %d data keys could not be verified as unchanged", v.Checked-v.Equal, v.Checked)
	case v.Unfinished && isAlone:
		err = fmt.Errorf("the run is not done: it has processed %s rows so far", formatNumber(run.Rows))
	case found < run.Counts.Moved:
		err = fmt.Errorf(
			"the journal records %s moved rows, but only %s of them were found: the data is not as the run left it",
			formatNumber(run.Counts.Moved), formatNumber(found),
		)
	case found > 0 && v.Checked == 0 && v.Skipped.RolledBack == 0 && isAlone:
		err = fmt.Errorf(
			"all %s moved rows are gone or were changed after the run, so nothing could be verified; if a later run has "+
				"moved them, verify that run", formatNumber(found),
		)
	default:
		return nil
	}
	return clierr.Fail(clierr.ExitVerification, err)
}

// warnOfSkipped reports the rows that were not compared, and those among them that still need the source region.
func warnOfSkipped(p *cliout.Printer, s remote.Skipped, failed int64) {
	if changed := s.Replaced + s.ReplacedUnderSource + s.Deleted; changed > 0 {
		p.Warn(
			"%s rows were not compared because other writers changed or deleted them after the run", formatNumber(changed),
		)
	}
	if s.RolledBack > 0 {
		p.Warn("%s changes were never applied, or were rolled back", formatNumber(s.RolledBack))
	}
	if s.ReplacedUnderSource > 0 {
		p.WarnAlways(
			"Other writers have put %s under an old key again.",
			formatRows(s.ReplacedUnderSource),
		)
	}
	if failed > 0 {
		p.WarnAlways(
			"%s failed in the run. Only moved rows are verified; failed rows still need their old key.",
			formatRows(failed),
		)
	}
}

func formatNumber(n int64) string { return cliout.FormatNumber(uint64(n)) }
