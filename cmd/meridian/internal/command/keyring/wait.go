package keyring

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"meridian/cluster/api/client"
	"meridian/cluster/base/wait"
	"meridian/cluster/keys/custody"
	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/kms"
)

// The delay between two reads of the keyring grows from minPoll to maxPoll, because each read has an audit record.
const (
	minPoll = 50 * time.Millisecond
	maxPoll = time.Second
)

// waitFlags holds the flags of the commands that wait for a rotation.
type waitFlags struct {
	noWait  bool
	timeout time.Duration
	follows bool // the command starts no rotation
}

func (f *waitFlags) addTo(c *cobra.Command) {
	c.Flags().BoolVar(&f.noWait, "no-wait", false, "return once the rotation has started")
	f.addTimeoutTo(c)
}

func (f *waitFlags) addTimeoutTo(c *cobra.Command) {
	c.Flags().DurationVar(&f.timeout, "wait-timeout", 10*time.Minute, "stop waiting after this `TIME` without progress")
}

func (f *waitFlags) check() error {
	if f.timeout <= 0 {
		return clierr.UsageError("--wait-timeout must be positive")
	}
	return nil
}

// openSession checks the flags, and returns a session that fails over during the wait. The caller closes its client.
func (f *waitFlags) openSession(ctx context.Context, s *cli.Session) (*cli.Session, error) {
	if err := f.check(); err != nil {
		return nil, err
	}
	return withAllEndpoints(ctx, s)
}

// progress describes the state of a wait. Without a text, the wait is over.
type progress struct {
	text        string
	steps       int    // how many of rotationSteps have begun
	stage       string // differs after each advance, but not after a change of error messages
	done, total uint64
	remedy      string // advice for the operator, if the wait will not end by itself
	err         error  // ends the wait
}

// poll looks at the keyring until examine reports nothing to wait for, and returns that keyring. It retries while the
// region is unavailable, and fails once nothing has advanced for the timeout.
func (f *waitFlags) poll(
	ctx context.Context, s *cli.Session, examine func(*protocol.Keyring) progress,
) (*protocol.Keyring, error) {
	display := newDisplay(s.Printer)
	defer display.close()
	stage := ""
	advised := false
	advanced := time.Now()
	for delay := minPoll; ; delay = min(delay*3/2, maxPoll) {
		var p progress
		report, err := s.DescribeKeyring(ctx, "")
		switch {
		case err == nil:
			p = examine(&report.Keyring)
		case clierr.ExitCode(err) == clierr.ExitUnavailable:
			reason := cmp.Or(apiMessage(err), "no node responds")
			p = progress{text: "the region is unavailable: " + reason, stage: stage}
		default:
			return nil, err
		}
		if p.err != nil {
			return nil, p.err
		}
		if p.text == "" {
			if stage != "" || !f.follows {
				display.show(p) // the steps since the last poll
			}
			return &report.Keyring, nil
		}
		if p.remedy != "" && !advised {
			display.close()
			s.WarnAlways("%s", p.remedy)
			advised = true
		}
		display.show(p)
		if p.stage != stage {
			stage = p.stage
			advanced = time.Now()
		}
		if time.Since(advanced) >= f.timeout {
			err := fmt.Errorf("no progress for %v (%s)", f.timeout, p.text)
			if p.remedy != "" {
				err = fmt.Errorf("%w: %s", err, p.remedy)
			}
			return nil, clierr.Fail(clierr.ExitUnavailable, err)
		}
		if wait.Sleep(ctx, delay, nil) != nil {
			return nil, clierr.Fail(clierr.ExitInterrupted, fmt.Errorf("interrupted (%s)", p.text))
		}
	}
}

// apiMessage returns the message of an error response, which has no request id, or "" for any other error.
func apiMessage(err error) string {
	if apiErr, ok := errors.AsType[*client.Error](err); ok {
		return cli.PlainMessage(apiErr)
	}
	return ""
}

// backupProgress waits for the scheduled backup that follows a change of the keyring.
func backupProgress(k *protocol.Keyring) progress {
	if !k.BackupPending {
		return progress{}
	}
	p := progress{
		text:  "waiting for a scheduled backup, because the existing ones have an older keyring",
		stage: "backup",
	}
	if k.BackupError != "" {
		p.text += "; the last attempt failed on " + k.BackupError
		p.remedy = "scheduled backups fail. Repair the directory (backups.to) and reload the node, which retries at " +
			"once. Or set backups.every to 0s on every node, reload them, and run meridian backup save FILE"
	}
	return p
}

// nodeKeyProgress waits for the members that may need a holder only because they are still storing a new node key. It
// does not wait for a member that is down or whose key fails, because the region decides what follows from that.
func nodeKeyProgress(k *protocol.Keyring, holder *protocol.KeyHolder) progress {
	var storing []string
	for _, node := range k.Nodes {
		status := node.Status
		if status == nil || status.NodeKeyError != "" || status.Provider == "" { // without a provider, it has no key
			continue
		}
		isOnHost := status.PathHolder != nil && status.PathHolder.KeyID == holder.KeyID
		listed := findByName(k.Holders, custody.NodeHolderPrefix+node.NodeID)
		isStored := listed != nil && listed.KeyID == status.NodeKeyID
		if !isStored && (holder.Kind == protocol.HolderShared || isOnHost) {
			storing = append(storing, node.NodeID)
		}
	}
	if len(storing) == 0 {
		return progress{}
	}
	text := "waiting for the new node key of " + strings.Join(storing, ", ")
	return progress{text: text, stage: text}
}

var rotationSteps = []protocol.RotationStep{
	protocol.StepReplaceNodeKeys, protocol.StepRewrap, protocol.StepReplaceNodeKeysAgain,
}

// rotationProgress waits for the end of a rotation.
func rotationProgress(k *protocol.Keyring) progress {
	r := k.Rotation
	if r == nil && k.Rotated.IsZero() {
		return progress{err: errors.New("the keyring has never been rotated: run meridian seal rotate")}
	}
	if r == nil {
		return progress{steps: len(rotationSteps)}
	}
	if r.Damaged > 0 && !r.GiveUpDamaged {
		return progress{err: fmt.Errorf("%s. Those secrets are unusable already. Restore a backup in which they work, "+
			"or give them up: meridian seal rotate --give-up-damaged", kms.RotationText(r))}
	}
	p := progress{text: kms.RotationText(r), stage: fmt.Sprint(k.Generation, r.Done), done: r.Done, total: r.Total}
	p.steps = slices.Index(rotationSteps, r.Step) + 1
	for _, node := range k.Nodes {
		if problem := nodeProblem(node); problem != "" && slices.Contains(r.WaitingFor, node.NodeID) {
			p.text += "; " + node.NodeID + ": " + problem
		}
	}
	return p
}

// rotationResult says how far a rotation had come when the command ended.
type rotationResult struct {
	Finished   bool   `json:"finished"`              // false with --no-wait
	CurrentKEK uint32 `json:"current_kek,omitempty"` // the epoch, once the rotation has finished
	BackedUp   bool   `json:"backed_up"`             // a scheduled backup has the rotated keyring
}

// finishedRotation returns the result for a keyring that has no rotation running and no backup pending.
func finishedRotation(k *protocol.Keyring) rotationResult {
	return rotationResult{Finished: true, CurrentKEK: k.CurrentKEK, BackedUp: k.BackupsScheduled}
}

// awaitRotation waits for the end of the running rotation and for the backup after it, unless --no-wait was given.
func (f *waitFlags) awaitRotation(ctx context.Context, s *cli.Session) (result rotationResult, err error) {
	var k *protocol.Keyring
	if f.noWait {
		k, err = f.poll(ctx, s, func(*protocol.Keyring) progress { return progress{} })
		if err != nil {
			return result, clierr.Wrap(err, "the rotation has started, and its state is unknown: ")
		}
	} else {
		if _, err = f.poll(ctx, s, rotationProgress); err != nil {
			return result, clierr.Wrap(err,
				"the rotation was not seen to end, and stays active (see meridian seal status): ")
		}
		k, err = f.poll(ctx, s, backupProgress)
		if err != nil {
			return result, clierr.Wrap(err, "no backup was seen to follow the rotation, which has ended "+
				"(make one with meridian backup save FILE): ")
		}
		result = finishedRotation(k)
	}
	if !k.BackupsScheduled {
		s.WarnAlways("no responding node makes scheduled backups (backups.to). Once the rotation has ended, make a " +
			"backup of the new keyring: meridian backup save FILE")
	}
	return result, nil
}

func (r rotationResult) write(w io.Writer) {
	switch {
	case !r.Finished:
		fmt.Fprintln(w, "The rotation runs in the background. To follow it: meridian seal status")
	case r.BackedUp:
		fmt.Fprintf(w, "The rotation has ended with KEK %d, and a scheduled backup has followed it.\n", r.CurrentKEK)
	default:
		fmt.Fprintf(w, "The rotation has ended with KEK %d.\n", r.CurrentKEK)
	}
}
