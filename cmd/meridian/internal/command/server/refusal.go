package server

import (
	"errors"
	"slices"

	"meridian/cluster"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/config"
	"meridian/store"
)

// exitPermanentFailure is the exit code under systemd when a restart would fail in the same way. The unit lists it in
// RestartPreventExitStatus=. It is EX_CONFIG from sysexits.h, which `systemctl status` shows as CONFIG. A server that
// is started by hand uses the ordinary exit codes. The usage code 2 would not work for the unit, because Go also exits
// with 2 after a panic.
const exitPermanentFailure = 78

// permanentErrors are the errors with which a node rejects its data directory until an operator intervenes.
var permanentErrors = []error{
	cluster.ErrReplaced, cluster.ErrNotMember, cluster.ErrRemoved, cluster.ErrOutgrown, cluster.ErrCopy,
	cluster.ErrForked, cluster.ErrLogTail, cluster.ErrLogGap, cluster.ErrLogDamaged,
	cluster.ErrForeignData, cluster.ErrNoLog, cluster.ErrRolledBack,
	store.ErrFeatureLevel, store.ErrUnknownCommand,
}

// configError marks an error in the configuration or in a file that the configuration names.
type configError struct{ error }

func (m configError) Unwrap() error { return m.error }

// isPermanent reports whether a restart would fail with the same error.
func isPermanent(err error) bool {
	return errors.As(err, new(configError)) ||
		slices.ContainsFunc(permanentErrors, func(target error) bool { return errors.Is(err, target) })
}

// exitCode returns the exit code for a server that fails with err.
func exitCode(err error) int {
	if isPermanent(err) && isUnderSystemd() {
		return exitPermanentFailure
	}
	return cli.ExitOf(err)
}

// checkCertificates checks the configured certificates before the server waits for other nodes. Its error is not
// permanent, because the certificate may be renewed or the host's clock corrected.
func checkCertificates(l *config.Loaded) error {
	if problems := certificateProblems(l); len(problems) > 0 {
		return problems
	}
	return nil
}

// failOnConfigError reports a configuration that could not be loaded to systemd, and returns the error with its exit
// code.
func failOnConfigError(err error) error {
	err = configError{err}
	return cli.Fail(exitCode(err), errors.Join(err, sdNotify(failedStatus(err))))
}
