package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/spf13/cobra"

	"meridian/cluster/api/client"
	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/cmd/meridian/internal/kms"
)

// pendingWrites collects the writes of one command that have not reached a paired region. They are reported when the
// command ends, so that a command with several writes makes all of them. It is safe for concurrent use.
type pendingWrites struct {
	command *cobra.Command
	args    []string

	mu      sync.Mutex
	pending client.Pending // a revocation, if there was any
	keyIDs  []string       // replace args and --tag in the command for the partner
}

func (w *pendingWrites) add(p client.Pending) {
	w.mu.Lock()
	defer w.mu.Unlock()
	repeatIn := cmp.Or(p.RepeatIn, w.pending.RepeatIn)
	if !w.pending.Revocation && p.Region != "" {
		w.pending = p
	}
	w.pending.RepeatIn = repeatIn
}

// NotePairedKey names a key by its id in the command that is printed for the partner, where an alias or a tag may select
// other keys.
func (s *Session) NotePairedKey(id string) {
	s.pending.mu.Lock()
	defer s.pending.mu.Unlock()
	s.pending.keyIDs = append(s.pending.keyIDs, id)
}

// AwaitsRejoin reports whether the response to one of the command's writes has said that the region awaits a rejoin.
func (s *Session) AwaitsRejoin() bool {
	s.pending.mu.Lock()
	defer s.pending.mu.Unlock()
	return s.pending.pending.RepeatIn != ""
}

// repeatAdvice returns the command for the partner. That omits the confirmation, and this region's connection flags.
func (w *pendingWrites) repeatAdvice() string {
	args := w.args
	omitted := []string{"yes", "reason"}
	if len(w.keyIDs) > 0 {
		args = slices.Sorted(slices.Values(w.keyIDs))
		omitted = append(omitted, "tag")
	}
	flags := ChangedFlags(w.command, func(name string) bool {
		return w.command.LocalNonPersistentFlags().Lookup(name) != nil && !slices.Contains(omitted, name)
	})
	line := w.command.CommandPath()
	for _, word := range slices.Concat(args, flags, []string{"--region", w.pending.RepeatIn}) {
		if strings.HasSuffix(word, protocol.FirstAlias) { // it names another key in the partner
			word = "KEY_ID"
		}
		line += " " + cliout.ShellQuote(word)
	}
	return cliout.Printable(fmt.Sprintf("After a takeover or a restore, this region sends no changes until it has "+
		"rejoined. As an administrator of %s, run: %s", w.pending.RepeatIn, line))
}

// report returns the error with which a command ends, given its own. A pending revocation makes a successful command
// fail. Any other pending write is a warning.
func (w *pendingWrites) report(p *cliout.Printer, commandErr error) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.pending.Region == "" {
		if w.pending.RepeatIn != "" && commandErr != nil {
			return clierr.Fail(clierr.ExitCode(commandErr), fmt.Errorf("%w. %s", commandErr, w.repeatAdvice()))
		}
		return commandErr
	}
	effect := "which would lack it if this region were lost"
	if w.pending.Revocation {
		effect = "which may still allow what it revokes"
	}
	advice := "It is delivered when the regions have contact, unless that region has taken over; meridian status shows " +
		"what is pending. If that region is lost, see " + protocol.LostRegionPage
	if w.pending.RepeatIn != "" {
		advice = w.repeatAdvice()
	}
	text := fmt.Sprintf("the change is made here, but is pending in %s, %s. %s",
		cliout.Printable(w.pending.Region), effect, advice)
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
	switch {
	case status.State == protocol.PairActive && mayLack:
		s.OnPending(client.Pending{Region: status.Partner, Revocation: true})
	case status.State == protocol.PairLost: // the survivor may allow anything that this region does not
		s.OnPending(client.Pending{Region: status.Partner, Revocation: true, RepeatIn: status.Partner})
	}
	return err
}
