package migrate

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"meridian/cluster/migrate"
	"meridian/cluster/migrate/journal"
	"meridian/cluster/migrate/remote"
	"meridian/cluster/migrate/rowdir"
	"meridian/cluster/migrate/rowfile"
	"meridian/cluster/migrate/runfile"
	"meridian/cluster/migrate/undo"
	"meridian/cmd/meridian/internal/cli"
)

// callError is cli.CallError for what a call to one of the sides failed with.
func (f *migrateFlags) callError(err error) error {
	var silent *remote.NoResponseError
	var called *remote.RegionError
	switch {
	case errors.As(err, &silent):
		hint := ""
		if silent.Last != nil {
			hint = cli.PortHint(silent.Last)
		}
		return cli.Fail(cli.ExitUnavailable, fmt.Errorf("%w. Check the addresses (meridian region list, or the file of regions) and that the servers run%s", silent, hint))
	case errors.As(err, &called):
		return cli.CallError(err, called.Region, f.keySources[called.Region], time.Now())
	}
	return cli.CallError(err, "", "", time.Now())
}

// tellOf says on standard error that a region does not answer.
func tellOf(p *cli.Printer) func(*remote.NoResponseError) {
	if p.Quiet {
		return nil
	}
	return func(silent *remote.NoResponseError) {
		why := ""
		if silent.Last != nil {
			why = ": " + silent.Last.Error()
		}
		fmt.Fprintln(p.Err, cli.Printable(fmt.Sprintf("region %s does not answer, and is asked on%s", silent.Region, why)))
	}
}

// refusesRun says that a run was refused for what it was asked to do, before it did anything.
func refusesRun(err error) bool {
	return rowfile.IsFormatError(err) || slices.ContainsFunc([]error{
		journal.ErrOtherRun, journal.ErrInputChanged, os.ErrExist, migrate.ErrNoContexts, undo.ErrRolledBack,
		runfile.ErrInUse, runfile.ErrOutputInUse, runfile.ErrDirInUse, rowdir.ErrInside,
		migrate.ErrOutputChanged,
	}, func(refusal error) bool { return errors.Is(err, refusal) })
}
