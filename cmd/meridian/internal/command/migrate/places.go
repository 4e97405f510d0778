package migrate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"meridian/cluster/migrate/journal"
	"meridian/cluster/migrate/rowfile"
	"meridian/cluster/migrate/table"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/cmd/meridian/internal/places"
	"meridian/crypto"
)

const placesHelp = `

A whole database: --places FILE replaces --table and its flags. "meridian key
census --db URL --out FILE" drafts that file. The command takes a census, and
covers each column of the file that has a ciphertext to move. It exits with code 7
if the census cannot read everything, or if such a ciphertext remains, also in a
column that the file lacks. Only leave-because exempts a column.`

func (f *tableFlags) addPlacesTo(c *cobra.Command) {
	c.Flags().StringVar(&f.places, "places", "",
		"YAML `FILE` with the columns of --db and their encryption contexts; key census --out drafts it")
}

// readPlaces reads the file of --places, if there is one, and the database's URL. Either may come from a pipe.
func (f *tableFlags) readPlaces() (*places.File, error) {
	if !f.given() {
		return nil, clierr.UsageError("--db URL is required with --places or a directory of journals")
	}
	if _, err := f.parseSource(); err != nil || f.places == "" {
		return &places.File{}, err
	}
	file, err := places.Read(f.places)
	if err != nil {
		return nil, clierr.UsageError("--places: %w", err)
	}
	return file, nil
}

// withSpec returns the flags for another table of the same database.
func (f *tableFlags) withSpec(spec table.Spec) tableFlags {
	return tableFlags{db: f.db, url: f.url, places: f.places, spec: spec}
}

// at returns the flags for an entry.
func (f *tableFlags) at(e places.Entry) tableFlags {
	flags := f.withSpec(table.Spec{
		Table: e.Table, Blob: e.Column, Extract: e.Extract, Where: e.Where, Context: e.ContextColumn, SkipsEmpty: true,
	})
	flags.key = []string{e.Key}
	flags.constants = e.Context
	flags.entries = slices.Clone(e.ContextFrom)
	return flags
}

// usePlace makes an entry the source of the rows.
func (f *sourceFlags) usePlace(e places.Entry) {
	f.table = f.table.at(e)
	f.source = &tableSource{flags: &f.table}
}

// surveyor takes the censuses of a plan or a run with --places.
type surveyor struct {
	ctx      context.Context
	command  *cobra.Command
	printer  *cliout.Printer
	method   *methodFlags
	database tableFlags
	file     *places.File

	isChecked bool // the entries have been tried in the database
}

func newSurveyor(
	ctx context.Context, c *cobra.Command, p *cliout.Printer, method *methodFlags, database *tableFlags,
) (*surveyor, error) {
	if way := cmp.Or(method.chosen(), journal.MethodNative); way != journal.MethodNative && way != journal.MethodReEncrypt {
		return nil, clierr.UsageError("--places needs Meridian on both sides and the native method, because a census " +
			"finds only Meridian's ciphertexts")
	}
	if err := errors.Join(method.check(true), database.checkConflicts(c)); err != nil {
		return nil, err
	}
	file, err := database.readPlaces()
	return &surveyor{ctx: ctx, command: c, printer: p, method: method, database: *database, file: file}, err
}

// Survey counts the ciphertexts that need the source in each column. The runs that follow use the same keys.
func (s *surveyor) Survey() (*places.Survey, error) {
	s.method.surveyed = surveyedKeys{} // a key may have been rotated or tagged since the last census
	w, err := s.method.open(s.ctx, s.command, s.printer)
	if err != nil {
		return nil, err
	}
	defer w.Close()
	var survey *places.Survey
	flags := s.database
	flags.exclude = s.file.Exclude
	flags.onSearch = func(search *table.Search) error {
		err := s.checkEntries(search.Tables)
		survey = places.NewSurvey(s.file)
		return err
	}
	flags.onBlobs = func(t *table.SearchedTable, column string, value []byte) error {
		survey.Measure(t.Name+"."+column, value)
		return nil
	}
	var view censusView
	if err := flags.searchDatabase(s.ctx, s.printer, &view, nil, false); err != nil {
		return nil, err
	}
	view.Finish()
	survey.Unread = describeUnread(&view)
	return survey, s.method.regions.callError(s.classify(w, &view, survey))
}

// checkEntries finds the mistakes in the file before a row is read. An entry without a key is still a draft.
func (s *surveyor) checkEntries(tables []*table.SearchedTable) error {
	if s.isChecked {
		return nil
	}
	if err := s.file.Resolve(tables); err != nil {
		return clierr.UsageError("%s: %w", s.database.places, err)
	}
	s.isChecked = true
	err := s.file.Each(func(e *places.Entry) error {
		if e.IsLeft() || e.Key == "" {
			return nil
		}
		flags := s.database.at(e.At(0))
		flags.spec.ForPlan = e.Todo != ""
		if err := flags.completeSpec(); err != nil {
			return err
		}
		t, err := flags.open(s.ctx, s.printer)
		if err != nil {
			return err
		}
		defer t.Close()
		return tableError(cmp.Or(t.CheckWritable(s.ctx), t.CheckKeepsColumns()))
	})
	if err != nil {
		return clierr.Wrap(err, "%s: ", s.database.places)
	}
	return nil
}

// classify applies the rules of a run to each header of a census.
func (s *surveyor) classify(w *transfer, view *censusView, survey *places.Survey) error {
	rows := map[crypto.Header]*rowfile.Row{} // of the headers that the rules do not skip
	for _, count := range view.Counts {
		for header := range count.Headers() {
			row := &rowfile.Row{Blob: header.EmptyBlob()}
			w.rules.Apply(row)
			if !row.Skip {
				rows[header] = row
			}
		}
	}
	// This looks up all keys concurrently. The calls for single rows then find them in the cache.
	if _, err := w.CountNeedSource(s.ctx, slices.Collect(maps.Values(rows))); err != nil {
		return err
	}
	needs := map[crypto.Header]bool{}
	isElsewhere := map[string]bool{}
	for header, row := range rows {
		count, err := w.CountNeedSource(s.ctx, []*rowfile.Row{row})
		if err != nil {
			return err
		}
		needs[header] = count > 0
		isOurs := count > 0 || header.Region == s.method.regions.from || header.Region == s.method.regions.to
		key := header.KeyID.String()
		soFar, isKnown := isElsewhere[key]
		isElsewhere[key] = !isOurs && (soFar || !isKnown)
	}
	for _, count := range view.Counts {
		for header, blobs := range count.Headers() {
			survey.Count(count.Column, blobs, needs[header])
		}
	}
	maps.DeleteFunc(isElsewhere, func(_ string, is bool) bool { return !is })
	s.method.surveyed = surveyedKeys{tagged: w.rules.Only, elsewhere: isElsewhere}
	return nil
}

// describeUnread returns an error that names the parts of a database that its census could not read, or nil.
func describeUnread(view *censusView) error {
	var problems []error
	if hidden := view.Database.Hidden; len(hidden) > 0 {
		problems = append(problems, fmt.Errorf("these places cannot be read: %s", describeHidden(hidden)))
	}
	if view.Unknown > 0 {
		problems = append(problems, fmt.Errorf("%s archives or compressed values cannot be searched, such as %s",
			formatNumber(view.Unknown), view.Kinds.Archives.Shown[0]))
	}
	if problems != nil {
		problems = append(problems, errors.New("to leave a place out of the census, list it under exclude in the file"))
	}
	if changed := view.Database.Changed; len(changed) > 0 {
		problems = append(problems, fmt.Errorf("these tables changed during the census; run the command again: %s",
			strings.Join(changed, ", ")))
	}
	return errors.Join(problems...)
}

// verdict makes a survey the result of a loop, and returns its verdict.
func (l *loop[V]) verdict(survey *places.Survey) error {
	l.Columns = survey.Columns
	if err := survey.Verdict(); err != nil {
		return clierr.Fail(clierr.ExitFailedRows, err)
	}
	return nil
}
