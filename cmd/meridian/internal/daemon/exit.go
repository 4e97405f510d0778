package daemon

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"meridian/cluster/base/wait"
	"meridian/cluster/node"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/store"
)

// exit terminates the process because of a fatal error that the node reported. Requests are drained first only if the
// node was removed from the cluster.
func (s *server) exit(reason error) {
	message := "Storage failed; exiting. After a restart, the Raft log determines which writes took effect."
	event := "storage_failed"
	switch {
	case errors.Is(reason, node.ErrRemoved):
		message = "The node was removed; exiting."
		event = "node_removed"
		if s.serving.Load() {
			s.drain()
			s.closeAuditLog()
		}
	case isPermanent(reason):
		message = "The node cannot continue with this data; exiting."
	case errors.Is(reason, node.ErrLogReplaced):
		message = "Exiting; the process must be restarted."
	}
	s.log.Error(message, "event", event, "error", joinLines(reason))
	s.systemd.notifyFailed(reason)
	s.flushLog()
	os.Exit(exitCode(reason))
}

// closeTimeout is the time that a shutdown has for closing the files, in addition to its two periods of shutdown.grace.
const closeTimeout = 8 * time.Second

// limitShutdown ends the process if it still runs long after ctx is done, unless cancel is called. A shutdown would
// otherwise wait for a hung disk.
func (s *server) limitShutdown(ctx context.Context) (cancel func()) {
	limit := 2*s.cfg.Shutdown.Grace + closeTimeout
	running, cancel := context.WithCancel(context.Background())
	context.AfterFunc(ctx, func() {
		if wait.Sleep(running, limit, nil) == nil {
			s.exit(fmt.Errorf("the shutdown has not finished within %v, probably because a disk hangs", limit))
		}
	})
	return cancel
}

// exitPermanentFailure is the exit code under systemd when a restart would fail in the same way. The unit lists it in
// RestartPreventExitStatus=. It is EX_CONFIG from sysexits.h, which `systemctl status` shows as CONFIG. A server that
// is started by hand uses the ordinary exit codes. The usage code 2 would not work for the unit, because Go also exits
// with 2 after a panic.
const exitPermanentFailure = 78

// permanentErrors are the errors with which a node rejects its data directory until an operator intervenes.
var permanentErrors = []error{
	node.ErrReplaced, node.ErrNotMember, node.ErrRemoved, node.ErrOutgrown, node.ErrDuplicateNode,
	node.ErrForked, node.ErrLogTail, node.ErrLogGap, node.ErrLogCorrupt,
	node.ErrForeignData, node.ErrNoLog, node.ErrRolledBack,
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
	return clierr.ExitCode(err)
}

// failOnConfigError reports a configuration that could not be loaded to systemd, and returns the error with its exit
// code.
func failOnConfigError(err error) error {
	err = configError{err}
	return clierr.Fail(exitCode(err), errors.Join(err, sdNotify(failedStatus(err))))
}
