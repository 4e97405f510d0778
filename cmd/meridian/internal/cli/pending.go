package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"meridian/cluster/api/client"
	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/cmd/meridian/internal/kms"
)

// pendingWrites collects the writes of one command that have not reached a paired region. They are reported when the
// command ends, so that a command with several writes makes all of them. It is safe for concurrent use.
type pendingWrites struct {
	mu      sync.Mutex
	pending client.Pending // a revocation, if there was any
}

func (w *pendingWrites) add(p client.Pending) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.pending.Revocation {
		w.pending = p
	}
}

// report returns the error with which a command ends, given its own. A pending revocation makes a successful command
// fail. Any other pending write is a warning.
func (w *pendingWrites) report(p *cliout.Printer, commandErr error) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.pending.Region == "" {
		return commandErr
	}
	effect := "which would lack it if this region were lost"
	if w.pending.Revocation {
		effect = "which may still allow what it revokes"
	}
	text := fmt.Sprintf("the change is made here, but is pending in %s, %s. It is delivered when that region responds; "+
		"meridian status shows what is pending. If that region is lost, see %s",
		cliout.Printable(w.pending.Region), effect, protocol.LostRegionPage)
	if w.pending.Revocation && commandErr == nil {
		return clierr.Fail(clierr.ExitUnavailable, errors.New(text))
	}
	p.WarnAlways("%s", text)
	return commandErr
}

// ReportUndelivered makes a command that has found nothing to change end like its first run, while the partner lacks a
// revocation of one of the named keys, policies or users.
func (s *Session) ReportUndelivered(ctx context.Context, pairing *kms.Pairing, names ...string) error {
	if !pairing.IsPaired() {
		return nil
	}
	status, _, err := s.Probe().DescribePair(ctx)
	if IsPermissionDenied(err) {
		s.WarnAlways("it is unknown whether the partner has received an earlier revocation. Checking that needs the " +
			"permission meridian:DescribeStatus.")
		return nil
	}
	lacking := status.MissingThere
	isNamed := func(o protocol.PairObject) bool { return slices.Contains(names, o.Name) }
	mayLack := slices.ContainsFunc(lacking.Revoked, isNamed) || lacking.PendingRevocations > len(lacking.Revoked)
	if status.State == protocol.PairActive && mayLack {
		s.OnPending(client.Pending{Region: status.Partner, Revocation: true})
	}
	return err
}
