package migrate

import (
	"context"
	"errors"
	"fmt"
	"net/http"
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
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
)

// callError adds an exit code and a hint for the user to the error of a call to either region.
func (f *regionFlags) callError(err error) error {
	var noResponse *remote.NoResponseError
	var regionErr *remote.RegionError
	var sourceErr *remote.SourceError
	switch {
	case errors.As(err, &noResponse) && remote.IsExternal(noResponse.Region):
		return clierr.Fail(clierr.ExitUnavailable, noResponse)
	case errors.As(err, &sourceErr) && sourceErr.Status == http.StatusForbidden:
		return clierr.Fail(clierr.ExitDenied, err)
	case errors.As(err, &sourceErr) && sourceErr.Status == http.StatusNotFound:
		return clierr.Fail(clierr.ExitNotFound, err)
	case errors.As(err, &regionErr) && remote.IsExternal(regionErr.Region) && !errors.Is(err, context.Canceled):
		return clierr.Fail(clierr.ExitFailed, err)
	case errors.As(err, &noResponse):
		hint := ""
		if noResponse.Last != nil {
			hint = cli.PortHint(noResponse.Last)
		}
		return clierr.Fail(clierr.ExitUnavailable, fmt.Errorf(
			"%w. Check the addresses (meridian region list, or the regions file) and that the servers are running%s",
			noResponse, hint,
		))
	case errors.As(err, &regionErr):
		return cli.CallError(err, regionErr.Region, f.keySources[regionErr.Region], time.Now())
	}
	return cli.CallError(err, "", "", time.Now())
}

// warnUnresponsive returns a callback that reports an unresponsive region on standard error, or nil with --quiet.
func warnUnresponsive(p *cliout.Printer) func(*remote.NoResponseError) {
	if p.Quiet {
		return nil
	}
	return func(noResponse *remote.NoResponseError) {
		reason := ""
		if noResponse.Last != nil {
			reason = ": " + noResponse.Last.Error()
		}
		fmt.Fprintln(p.Err, cliout.Printable(fmt.Sprintf(
			"%s is not responding, retrying%s", noResponse.Subject(), reason,
		)))
	}
}

// isUsageError reports whether err is one that the user must fix in the arguments or files: an unusable input, a
// journal or output that does not match the run, or a file that is in use.
func isUsageError(err error) bool {
	return rowfile.IsFormatError(err) || slices.ContainsFunc([]error{
		journal.ErrOtherRun, journal.ErrInputChanged, os.ErrExist, migrate.ErrNoContexts, undo.ErrRolledBack,
		runfile.ErrInUse, runfile.ErrOutputInUse, runfile.ErrDirInUse, rowdir.ErrInside,
		migrate.ErrOutputChanged, errPadding,
	}, func(target error) bool { return errors.Is(err, target) })
}
