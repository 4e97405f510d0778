package custody

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"meridian/cluster/keys"
	"meridian/cluster/protocol"
	"meridian/store"
	"meridian/store/storepb"
)

// Config connects a Custody to its node.
type Config struct {
	NodeID string
	Keys   *keys.Unsealer
	Now    func() time.Time
	Logger *slog.Logger

	State       func() *store.Store
	Read        func(context.Context, func(*store.View) error) error // reads under a lease
	Propose     func(context.Context, *storepb.Command) (*storepb.Result, error)
	WaitApplied func(ctx context.Context, index uint64) error

	MemberIDs func() []string
	Statuses  func(context.Context) ([]protocol.MemberStatus, error)
	// HandOver transfers leadership to a healthy voter.
	HandOver func(context.Context) error
	// Probe calls ServeProbe on a member.
	Probe func(ctx context.Context, id string) ([]byte, error)
}

// Custody offers the operations on a region's keyring. They work on any unsealed node. An operation that the rules
// forbid returns a *RejectedError; other errors are those of a read or a write. It is safe for concurrent use.
type Custody struct {
	cfg Config

	membersChanged chan struct{} // wakes Lead
	recheck        chan struct{} // makes KeepNodeKey verify the files now
	probeFailed    chan struct{} // makes KeepNodeKey repeat the probe

	probeError atomic.Pointer[string]                  // why the last probe of the node key failed; never nil
	host       atomic.Pointer[hostStatus]              // never nil
	progress   atomic.Pointer[protocol.RewrapProgress] // nil unless this node leads a rotation
}

// New returns the Custody of a node.
func New(cfg Config) *Custody {
	c := &Custody{
		cfg:            cfg,
		membersChanged: make(chan struct{}, 1),
		recheck:        make(chan struct{}, 1),
		probeFailed:    make(chan struct{}, 1),
	}
	c.probeError.Store(new(string))
	c.host.Store(new(hostStatus))
	return c
}

// RejectedError means that an operation has changed nothing. Its text is one line that gives the reason and the remedy.
type RejectedError struct{ Text string }

func (e *RejectedError) Error() string { return e.Text }

func reject(format string, args ...any) error { return &RejectedError{fmt.Sprintf(format, args...)} }

// read returns a draft of the keyring as of an up-to-date view. The caller must close it.
func (c *Custody) read(ctx context.Context) (*draft, error) {
	for {
		d := new(draft)
		var membership *storepb.Roster
		err := c.cfg.Read(ctx, func(v *store.View) (err error) {
			region, ok := v.Region()
			if !ok { // the region has no keyring yet
				return keys.ErrSealed
			}
			d.region = region
			d.at = &storepb.StatePosition{Index: v.Index(), TimeMs: v.LastTimestamp().UnixMilli()}
			membership, err = v.DesiredMembership()
			return err
		})
		if err == nil {
			err = c.cfg.WaitApplied(ctx, d.at.Index) // by then, the node has tried to open that view's keyring
		}
		if err == nil {
			d.Keyring, err = c.cfg.Keys.Keyring()
		}
		if err != nil {
			return nil, err
		}
		if d.Generation == d.region.Keyring.Generation {
			d.now = c.cfg.Now()
			d.members, d.removed = splitMembers(c.cfg.MemberIDs(), membership)
			return d, nil
		}
		d.Close()
	}
}

// splitMembers returns the sorted ids of the nodes that are members or about to become members, and of those that have
// been removed.
func splitMembers(configured []string, membership *storepb.Roster) (members, removed []string) {
	members = slices.Clone(configured)
	for _, spec := range membership.Seats {
		members = append(members, spec.Id)
		if spec.Role == storepb.Seat_REMOVED {
			removed = append(removed, spec.Id)
		}
	}
	members = slices.DeleteFunc(members, func(id string) bool { return slices.Contains(removed, id) })
	slices.Sort(members)
	return slices.Compact(members), removed
}

// edit lets change modify a draft, and stores the draft if it has changed. It returns once this node uses the result.
// If another change came first, edit calls change again on a new draft. With dryRun it stores nothing.
func (c *Custody) edit(ctx context.Context, dryRun bool, change func(*draft) error) error {
	for {
		done, err := c.tryEdit(ctx, dryRun, change)
		if done || err != nil {
			return err
		}
	}
}

func (c *Custody) tryEdit(ctx context.Context, dryRun bool, change func(*draft) error) (done bool, err error) {
	d, err := c.read(ctx)
	if err != nil {
		return false, err
	}
	defer func() { d.Close() }()
	if err := change(d); err != nil || dryRun || len(d.changes) == 0 {
		return true, err
	}
	body, err := d.command(ctx, c.cfg.Keys.Host())
	if err != nil {
		if generation, _ := c.cfg.Keys.Content(); generation > d.Generation { // the node may have another key by now
			return false, nil
		}
		return false, err
	}
	result, err := c.cfg.Propose(ctx, &storepb.Command{Body: &storepb.Command_SetKeyring{SetKeyring: body}})
	if err != nil {
		return false, err
	}
	switch result.Code {
	case storepb.Code_OK:
		c.cfg.Logger.Info("the keyring has changed", "event", "keyring_changed",
			"generation", body.Keyring.Generation, "change", body.Change)
		return true, nil
	case storepb.Code_OVERTAKEN:
		return false, nil
	}
	return false, fmt.Errorf("replacing the keyring: %s %s", result.Code, result.What)
}
