package migrate

import (
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/cmd/meridian/internal/places"
)

// placesRun does the steps of `meridian migrate run --places`.
type placesRun struct {
	*surveyor
	flags    *runFlags
	loop     *loop[runView]
	journals *places.JournalDir
	metrics  metricsFlag

	moved, toMove int64 // ciphertexts, in this pass
}

// runPlaces moves the columns of a file until a census finds nothing more to move.
func (f *runFlags) runPlaces(c *cobra.Command, l *loop[runView]) (err error) {
	r := &placesRun{flags: f, loop: l, metrics: f.metrics}
	f.metrics = metricsFlag{} // the runs write none
	if f.journal == "" {
		return clierr.UsageError("--journal DIR is required: DIR gets the journals, with the old ciphertexts")
	}
	if err := errors.Join(f.checkLimits(), r.metrics.check()); err != nil {
		return err
	}
	r.surveyor, err = newSurveyor(l.ctx, c, l.printer, &f.method, &f.table)
	if err != nil {
		return err
	}
	if err := r.file.CheckComplete(); err != nil {
		return clierr.UsageError("%s: %w", f.table.places, err)
	}
	r.journals, err = places.Start(f.journal, time.Now())
	if err != nil {
		return clierr.UsageError("--journal: %w", err)
	}
	defer r.journals.Close()
	survey, err := places.Move(r)
	if err != nil {
		return err
	}
	f.method.regions.report(l.printer)
	return l.verdict(survey)
}

// Survey implements [places.Steps].
func (r *placesRun) Survey() (*places.Survey, error) {
	survey, err := r.surveyor.Survey()
	if err != nil {
		return nil, err
	}
	r.moved = 0
	r.toMove = survey.ToMove()
	if err := r.metrics.writeSurvey(survey); err != nil {
		r.printer.WarnAlways("--metrics-textfile: %v", err)
	}
	return survey, nil
}

// Run implements [places.Steps].
func (r *placesRun) Run(e places.Entry, n, total int) (outcome places.Outcome, err error) {
	f := r.flags
	f.usePlace(e)
	f.checked = nil
	f.journal, err = r.journals.Next(e)
	if err != nil {
		return outcome, clierr.UsageError("--journal: %w", err)
	}
	f.part = &part[runView]{Place: e.Name(), Journal: f.journal}
	f.progressOfAll = func(moved int64) string {
		return fmt.Sprintf("place %d of %d, %s of %s ciphertexts in all", n, total, formatNumber(r.moved+moved),
			formatNumber(r.toMove))
	}
	err = r.loop.run(f.part, e.Name(), func() error {
		err := f.run(r.command, nil)
		isRemoved, errRemove := places.RemoveIfUnchanged(f.journal)
		if isRemoved {
			f.part.Journal = ""
		}
		if v := f.part.Result; v != nil {
			v.Journal = f.part.Journal
			outcome.Moved = v.Moved
		}
		outcome.HasFailed = err != nil || f.part.Result.Failed > 0
		return errors.Join(err, errRemove)
	})
	r.moved += outcome.Moved
	return outcome, err
}

// planPlaces plans the first pass of a run. It fails for the ciphertexts that this pass would leave.
func (f *planFlags) planPlaces(c *cobra.Command, l *loop[planView]) error {
	s, err := newSurveyor(l.ctx, c, l.printer, &f.method, &f.table)
	if err != nil {
		return err
	}
	survey, err := s.Survey()
	if err != nil {
		return err
	}
	hasTrial := map[string]bool{}
	for _, e := range survey.Pending() {
		if e.Key == "" {
			l.printer.WarnAlways("%s has no key in the file, so it was not planned. %s", e.Name(), e.Todo)
			continue
		}
		f.usePlace(e)
		f.trialJournal = "one-row-" + e.FileName() + ".journal"
		f.part = &part[planView]{Place: e.Name()}
		if err := l.run(f.part, e.Name(), func() error { return f.run(c, nil) }); err != nil {
			return err
		}
		v := f.part.Result
		if v == nil {
			continue
		}
		survey.Plan(e, v.RowsToMove())
		column := e.Table + "." + e.Column
		if v.Extract != nil && v.Extract.TryOne != "" && !hasTrial[column] && l.printer.IsHuman() {
			hasTrial[column] = true
			const advice = "  An application that authenticates its wrapped key cannot read a moved row, so try one.\n" +
				"  To move one row:"
			if _, err := fmt.Fprintln(l.printer.Out, advice, cliout.Printable(v.Extract.TryOne)); err != nil {
				return err
			}
		}
	}
	for _, c := range survey.Columns {
		if c.IsListed && c.LeaveBecause == "" && c.NeedSource == 0 {
			l.printer.WarnAlways("%s has nothing to move, so its encryption context was not checked.", c.Name)
		}
	}
	if l.failure == nil { // rows that would fail explain a shortfall
		if err := survey.Recount(s.Survey); err != nil {
			return err
		}
	}
	f.method.regions.report(l.printer)
	return l.verdict(survey)
}
