package migrate

import (
	"github.com/spf13/cobra"

	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/cmd/meridian/internal/migrate/journal"
)

// contextOfRun returns the former reading of --context if the journal's header has recorded that one. Otherwise it
// returns pairs, which are the current reading.
func contextOfRun(c *cobra.Command, p *cliout.Printer, pairs []string, h journal.Header) ([]string, error) {
	readings := cli.ReadingsOfContext(c)
	former := readings.Former()
	if former == nil || h.Options[journal.OptionContext] != journal.RedactValues(former) {
		return pairs, readings.Err()
	}
	readings.UsesFormer = true
	p.Warn("The run read --context as one NAME=VALUE pair, as up to 0.8.0, so this command does too.")
	return former, nil
}

// keepMeaningOfContext gives --context the meaning that it had in an earlier start of the run, if there is a journal.
// It must precede the checks of the other flags, which the current reading may fail.
func (f *sourceFlags) keepMeaningOfContext(c *cobra.Command, p *cliout.Printer, run resultFlags, restart bool) error {
	var h journal.Header
	if cli.ReadingsOfContext(c).Former() != nil && !restart {
		if err := run.checkDir(&f.dir); err != nil { // sets the default journal
			return err
		}
		h, _, _ = journal.Read(run.journalPath()) // the command reports an error when it opens the journal itself
	}
	var err error
	f.dir.context, err = contextOfRun(c, p, f.dir.context, h)
	f.table.constants = f.dir.context
	return err
}
