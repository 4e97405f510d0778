package server

import (
	"errors"
	"slices"

	"meridian/cluster"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/config"
	"meridian/store"
)

// exitRefused is how a server that systemd runs ends when each further start would end the same way: the unit names it in
// RestartPreventExitStatus=. It is EX_CONFIG of sysexits.h, and `systemctl status` calls it CONFIG. Whoever starts a server by
// hand gets the codes of every verb: 2 would not do for the unit, as Go ends with it after a panic.
const exitRefused = 78

// lastingRefusals are the reasons for which a node refuses its data folder until somebody does something about it.
var lastingRefusals = []error{
	cluster.ErrReplaced, cluster.ErrNotMember, cluster.ErrRemoved, cluster.ErrOutgrown, cluster.ErrCopy, cluster.ErrForked, cluster.ErrLogTail, cluster.ErrLogGap, cluster.ErrLogDamaged,
	cluster.ErrForeignData, cluster.ErrNoLog, cluster.ErrRolledBack, store.ErrFeatureLevel, store.ErrUnknownCommand,
}

// misconfigured is an error that lies in the configuration or in a file that it names.
type misconfigured struct{ error }

func (m misconfigured) Unwrap() error { return m.error }

// lasts says whether the next start would fail as this one did.
func lasts(err error) bool {
	return errors.As(err, new(misconfigured)) || slices.ContainsFunc(lastingRefusals, func(r error) bool { return errors.Is(err, r) })
}

// exitOfServer is the exit code of a server that ends with an error.
func exitOfServer(err error) int {
	if lasts(err) && supervised() {
		return exitRefused
	}
	return cli.ExitOf(err)
}

// checkCertificates reads the certificates that the configuration names, before anything waits for another node. What is
// wrong with one may pass: it is renewed, or the host's clock is set.
func checkCertificates(l *config.Loaded) error {
	if problems := certificateProblems(l); len(problems) > 0 {
		return problems
	}
	return nil
}

// refuseConfiguration ends a start for a mistake in the configuration.
func refuseConfiguration(err error) error {
	err = misconfigured{err}
	return cli.Fail(exitOfServer(err), errors.Join(err, notify(failedStatus(err))))
}
