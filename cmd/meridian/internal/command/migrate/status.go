package migrate

import (
	"github.com/spf13/cobra"

	"meridian/cluster/migrate/undo"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
)

// journalArgument is the journal of a command that takes it as its only argument, or as --journal like a run.
type journalArgument struct{ path string }

// addTo declares the flag, and the check of the arguments that sets the path.
func (j *journalArgument) addTo(c *cobra.Command) {
	c.Flags().StringVar(&j.path, "journal", "", "`FILE` of the run's journal, instead of the argument JOURNAL")
	cli.OnlyOnce(c, "journal")
	c.Args = func(c *cobra.Command, args []string) error {
		switch {
		case j.path != "" && len(args) > 0:
			return clierr.UsageError("pass either JOURNAL or --journal, not both")
		case j.path != "":
			return nil
		case len(args) == 1:
			j.path = args[0]
		}
		return cobra.ExactArgs(1)(c, args)
	}
}

func newStatusCommand() *cobra.Command {
	var output cliout.PrinterFlags
	var source journalArgument
	listFailed := false
	c := &cobra.Command{
		Use:   "status JOURNAL",
		Short: "Show the progress of a running or finished run",
		Long:  "Shows the progress of a run from its journal." + journalsHelp,
		Example: `  meridian migrate status keys2.jsonl.journal
  meridian migrate status keys2.jsonl.journal --list-failed --output jsonl`,
		RunE: func(c *cobra.Command, _ []string) error {
			if isDir(source.path) {
				return runLoop(c, &output, func(l *loop[runView]) error { return statusOfAll(l, source.path) })
			}
			if err := output.Check(c); err != nil {
				return err
			}
			p := output.Printer(c)
			failures, err := streamFailures(p, "list-failed", listFailed)
			if err != nil {
				return err
			}
			return writeStatus(p, nil, source.path, failures)
		},
	}
	output.AddTo(c)
	source.addTo(c)
	c.Flags().BoolVar(
		&listFailed, "list-failed", false,
		"list every failed row with its reason, not just the first few; with --output jsonl, print one object per line "+
			"and the status last",
	)
	return c
}

// writeStatus prints the status of a run. If failures is not nil, it first streams every failed row.
func writeStatus(p *cliout.Printer, part *part[runView], journalPath string, failures *failureStream) error {
	header, history, status, err := observeJournal(journalPath, failures.callback())
	if err := failures.flush(); err != nil {
		return err
	}
	if err != nil {
		return err
	}
	v := newRunView(journalPath, header, history.Last(), history)
	v.RunStatus = status
	if failures != nil {
		v.Failures = nil
		v.Omitted = 0
	}
	v.Status, err = undo.ReadStatus(journalPath, header, history)
	if err != nil {
		return err
	}
	isRunning := status.InProgress != nil && *status.InProgress
	v.isAbandoned = part != nil && !v.Done && !v.Begun && !isRunning
	return part.show(p, v)
}
