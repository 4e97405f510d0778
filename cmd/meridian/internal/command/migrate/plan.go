package migrate

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"meridian/cluster/migrate"
	"meridian/cluster/migrate/external"
	"meridian/cluster/migrate/journal"
	"meridian/cluster/migrate/remote"
	"meridian/cluster/migrate/rowdir"
	"meridian/cluster/migrate/rowfile"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/cmd/meridian/internal/cli/process"
)

// planView is the output of `meridian migrate plan`.
type planView struct {
	Input  string `json:"input"`
	Method string `json:"way"`
	remote.Plan
	rowdir.Omissions
	Extract *extractAdvice `json:"extract,omitempty"`

	from   string // the source
	isPart bool   // of a plan with --places, which prints only the totals and the problems
}

// planFlags are the flags of `meridian migrate plan`.
type planFlags struct {
	method methodFlags
	sourceFlags
	output  cliout.PrinterFlags
	keys    keyComparison
	listBad bool

	part         *part[planView] // nil unless this is one of the plans of --places
	trialJournal string          // for the command that moves one row
}

func newPlanCommand(users UserCheck) *cobra.Command {
	f := &planFlags{sourceFlags: newSourceFlags(), trialJournal: "one-row.journal"}
	c := &cobra.Command{
		Use:   "plan INPUT --from ID --to ID [--transport-key KEY]",
		Short: "Preview a run and check the permissions that it needs",
		Long: `Reads every row of INPUT and shows the source key and version of the data keys,
their destination keys, and the rows that would fail. Dry runs check that both
regions would accept the calls. To find a missing or wrong encryption context,
the source also decrypts a few rows of each key. Nothing is written.

With --db it also checks that the table is writable, and that the new
ciphertexts fit the column. If they are inside JSON or a longer string, it prints
the --extract that selects them. For that, it reads a sample of whole values.

Exits with code 7 if any row would fail.` + placesHelp + tagHelp + comparisonHelp + externalHelp,
		Example: `  meridian migrate plan keys.jsonl --from cn-local-1 --to cn-local-2
  meridian migrate plan --dir keys --glob '*.dek' --from cn-local-1 --to cn-local-2 --list-bad`,
		Args: f.chooseSource,
	}
	c.RunE = func(c *cobra.Command, args []string) error {
		if f.table.places == "" {
			return f.run(c, args)
		}
		return runLoop(c, &f.output, func(l *loop[planView]) error { return f.planPlaces(c, l) })
	}
	f.method.addTo(c)
	f.keys.addTo(c, users)
	f.output.AddTo(c)
	f.sourceFlags.addTo(c)
	f.program.addTo(c)
	f.dir.addTo(c)
	f.addIDsTo(c)
	c.Flags().BoolVar(
		&f.listBad, "list-bad", false,
		"list every bad row as it is found, not just the first few; with --output jsonl, print one object per line and "+
			"the plan last; rows under an unusable key are counted with that key",
	)
	return c
}

// run implements "migrate plan": it reads the rows and prints what a run would do with them. It fails with
// ExitFailedRows if any row would fail.
func (f *planFlags) run(c *cobra.Command, _ []string) error {
	f.dropUnusedColumns(&f.method.regions)
	if err := errors.Join(f.check(c), f.method.check(false), f.method.checkNewContexts(c), f.output.Check(c)); err != nil {
		return err
	}
	p := f.output.Printer(c)
	failures, err := streamFailures(p, "list-bad", f.listBad)
	if err != nil {
		return err
	}
	ctx, stop := process.InterruptibleTwice(c.Context(), f.program.kill)
	defer stop()
	transfer, err := f.method.open(ctx, c, p)
	if err != nil {
		return err
	}
	defer transfer.Close()
	if err := f.keys.attach(ctx, p, &f.method.regions, transfer); err != nil {
		return err
	}
	f.table.spec.ForPlan = true
	rows, end, err := f.source.read(ctx, p, &f.method.regions)
	if err != nil {
		return err
	}
	defer end()
	stored, isTable := rows.(tableRows)
	planned := plannedRows{stored, transfer, newExtractSample(f.table.spec)}
	if isTable {
		if err := planned.checkForRun(p); err != nil {
			return err
		}
		rows = planned
	}
	rows = f.unique(rows, migrate.Shard{})
	if u, ok := rows.(*migrate.Unique); ok {
		defer u.Close()
	}
	checked := &paddingPlan{Format: migrate.RuledFormat{Format: rows, Rules: transfer.rules}, ctx: ctx, transfer: transfer}
	plan, err := transfer.Plan(ctx, checked, failures.callback())
	if err := failures.flush(); err != nil {
		return err
	}
	warnUntrackedIDs(p, rows)
	if err != nil {
		if ctx.Err() != nil {
			return clierr.Fail(clierr.ExitInterrupted, errors.New("interrupted; nothing was done"))
		}
		return f.method.regions.callError(err)
	}
	if checked.lacksPadding() {
		return clierr.UsageError("%w", errPadding)
	}
	if transfer.name == journal.MethodPlaintext && !f.method.allowPlaintext {
		p.WarnAlways("The encryption contexts were not checked. With this method, that needs --allow-plaintext.")
	}
	transfer.checkPlannedRegions(ctx, plan)
	if f.part == nil { // the rows of a rule may be in another place
		transfer.warnOfUnusedRules(p)
	}
	if f.method.rate > 0 {
		plan.LimitRate(f.method.rate)
	}
	if isTable && plan.RowsToMove() > 0 {
		plan.TakeAtLeast(planned.table.EstimateRun(plan.RowsToMove()))
	}
	v := planView{Input: f.source.name(), Method: transfer.name, Plan: *plan, from: f.method.regions.from}
	v.Omissions, err = f.source.findOmissions(ctx, p)
	if err != nil {
		return err
	}
	v.Extract, err = planned.advise(f.trialCommand(c))
	if err != nil {
		return f.method.regions.callError(tableError(err))
	}
	v.isPart = f.part != nil
	if err := f.part.show(p, v); err != nil {
		return err
	}
	if !v.isPart {
		f.method.regions.report(p)
	}
	return v.failure()
}

// failure returns an error if any row would fail. It names the envelopes too, because a large or textual one is
// rejected before an external source sees it.
func (v planView) failure() error {
	if v.Failing == 0 {
		return nil
	}
	err := fmt.Errorf("%d of %d rows would fail", v.Failing, v.Rows)
	isNoBlob := func(f journal.Failure) bool { return f.Code == rowfile.CodeNoBlob }
	if remote.IsExternal(v.from) && v.Extract == nil && slices.ContainsFunc(v.Failures, isNoBlob) {
		err = fmt.Errorf("%w; %s", err, external.EnvelopeAdvice)
	}
	return clierr.Fail(clierr.ExitFailedRows, err)
}

// table prints the plan for a human reader: the totals, a table of the rows by source key and version, the failures and
// the estimated calls and time.
func (v planView) table(w io.Writer) {
	skipped := ""
	if v.Skipped > 0 {
		skipped = fmt.Sprintf("skipped %s, ", cliout.FormatNumber(uint64(v.Skipped)))
	}
	notTried := ""
	if v.Others > 0 {
		notTried = fmt.Sprintf(", not checked %s", cliout.FormatNumber(uint64(v.Others)))
	}
	fmt.Fprintf(w, "rows %s: to move %s, kept %s, %swould fail %s%s; %s method\n", cliout.FormatNumber(uint64(v.Rows)),
		cliout.FormatNumber(uint64(v.Rows-v.Kept-v.Skipped-v.Failing-v.Others)), cliout.FormatNumber(uint64(v.Kept)), skipped, cliout.FormatNumber(uint64(v.Failing)), notTried, v.Method)
	if v.isPart {
		v.writeProblems(w)
		return
	}
	p := &cliout.Printer{Out: w}
	var cells [][]string
	for _, g := range v.Groups {
		check := "ok"
		switch {
		case g.Rows == 0: // the failures below count its rows
			check = "every row would fail"
		case g.Source == "" && remote.IsExternal(v.from):
			check = "not checked: only a sample was decrypted, and nothing else reveals a row's key"
		}
		cells = append(cells, []string{
			cmp.Or(summarizeNames(g.Names), g.Source, "unknown"), g.Version, cliout.FormatNumber(uint64(g.Rows)), g.State, g.To,
			cmp.Or(cliout.Printable(g.Problem), check),
		})
	}
	if v.Others > 0 {
		reason := fmt.Sprintf(
			"not checked: only the first %s groups are checked, and these rows belong to others",
			cliout.FormatNumber(uint64(len(v.Groups))),
		)
		cells = append(cells, []string{"others", "", cliout.FormatNumber(uint64(v.Others)), "", "", reason})
	}
	if len(cells) > 0 {
		p.Table(w, []string{"SOURCE KEY", "VERSION", "ROWS", "STATE", "DESTINATION", "CHECK"}, cells)
	}
	writeFailures(w, v.Failures, v.Omitted, "--list-bad lists them")
	if v.Estimate.Calls > 0 {
		fmt.Fprintf(
			w, "about %s calls and %s\n", cliout.FormatNumber(uint64(v.Estimate.Calls)),
			max(v.Estimate.Duration.Round(time.Second), time.Second),
		)
	}
	if v.Extract != nil {
		v.Extract.write(w)
	}
	fmt.Fprintln(w, "Nothing was written.")
}

// writeProblems prints the keys and rows that would fail.
func (v planView) writeProblems(w io.Writer) {
	for _, g := range v.Groups {
		if g.Problem != "" {
			fmt.Fprintf(w, "key %s: %s\n", cmp.Or(summarizeNames(g.Names), g.Source), cliout.Printable(g.Problem))
		}
	}
	writeFailures(w, v.Failures, v.Omitted, jsonHint(v.Failures, v.Omitted))
}

// summarizeNames lists the first aliases of a key and counts the rest.
func summarizeNames(names []string) string {
	const maxNames = 5
	if len(names) <= maxNames {
		return strings.Join(names, " ")
	}
	return fmt.Sprintf("%s and %s more", strings.Join(names[:maxNames], " "), cliout.FormatNumber(uint64(len(names)-maxNames)))
}
