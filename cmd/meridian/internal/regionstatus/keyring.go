package regionstatus

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/cmd/meridian/internal/kms"
)

// keyringStatus describes who opens a region's keyring.
type Keyring struct {
	SharedKey      bool                      `json:"shared_key"`               // the keyring has a shared key
	OnEveryHost    bool                      `json:"on_every_host"`            // all reporting nodes have it on disk
	RecoveryProved time.Time                 `json:"recovery_proved,omitzero"` // zero without a recovery key
	Rotation       *protocol.KeyringRotation `json:"rotation,omitempty"`
}

// slowRotationAfter is the age from which a rotation that waits for a responding node is reported as a problem.
const slowRotationAfter = time.Minute

// addKeyringStatus sets r.Keyring from the newest keyring that a member has opened, and reports problems with keys and
// with a rotation. They do not change the region's state, because callers are not affected. leader may be nil.
func (r *Status) addKeyringStatus(members []*member, leader *member, now time.Time) {
	var newest *protocol.KeyringStatus
	var failing []string // the members that cannot replace their node keys
	onEveryHost := true
	for _, m := range members {
		if m.Status == nil || m.Status.Keyring == nil {
			failing = append(failing, m.ID)
			continue
		}
		k := m.Status.Keyring
		if newest == nil || k.Generation > newest.Generation || k.Generation == newest.Generation && m == leader {
			newest = k
		}
		onEveryHost = onEveryHost && hasSharedKey(k)
		if k.NodeKeyError != "" {
			failing = append(failing, m.ID)
		}
		r.addHostKeyProblems(m.ID, k)
	}
	if newest == nil {
		return
	}
	r.Keyring = &Keyring{
		SharedKey:      newest.SharedKey,
		OnEveryHost:    onEveryHost,
		RecoveryProved: newest.RecoveryProved,
	}
	if newest.Rotation == nil {
		return
	}
	rotation := *newest.Rotation
	// In the last step, the leader also needs a report from each member whose key has been replaced.
	if rotation.Step == protocol.StepReplaceNodeKeysAgain && len(rotation.WaitingFor) == 0 {
		rotation.WaitingFor = failing
	}
	r.Keyring.Rotation = &rotation
	isBlocking := func(id string) bool {
		return slices.Contains(failing, id) || now.Sub(rotation.Started) > slowRotationAfter
	}
	isDamaged := rotation.Damaged > 0 && !rotation.GiveUpDamaged
	if isDamaged || rotation.Error != "" || slices.ContainsFunc(rotation.WaitingFor, isBlocking) {
		r.addProblem(runbookSlowRotation,
			"the rotation of the keyring is held up ("+kms.RotationText(&rotation)+"): see meridian seal status")
	}
}

// hasSharedKey reports whether a member has the root key or a current shared key at seal.path.
func hasSharedKey(k *protocol.KeyringStatus) bool {
	h := k.PathHolder
	return k.Generation == 0 || h != nil && h.Kind == protocol.HolderShared && h.Removed.IsZero()
}

// addHostKeyProblems reports the problems of the keys on a member's host.
func (r *Status) addHostKeyProblems(id string, k *protocol.KeyringStatus) {
	if k.NodeKeyError != "" {
		r.addProblem(runbookNodeKey, fmt.Sprintf(
			"%s cannot read or replace its node key (seal.type %s): %s. Fix that before the node restarts, or it may "+
				"stay sealed", id, k.Provider, strings.TrimSuffix(k.NodeKeyError, ".")))
	}
	switch h := k.PathHolder; {
	case h == nil:
	case !h.Removed.IsZero():
		r.addProblem(runbookKeyOnHost, fmt.Sprintf(
			"%s has the removed key %s at seal.path, and that key opens older backups: keep a copy offline until "+
				"they expire, then delete the file", id, h.Name))
	case h.Kind == protocol.HolderRecovery:
		r.addProblem(runbookKeyOnHost, fmt.Sprintf(
			"%s has the recovery key %s at seal.path, and that key opens all backups: once meridian seal status "+
				"shows a working node key, delete the file", id, h.Name))
	}
}

// Summary returns the keyring's line of the status screen.
func (k *Keyring) Summary() string {
	var parts []string
	if k.OnEveryHost {
		parts = append(parts, "every host holds a key that opens all backups (meridian seal status)")
	} else if k.SharedKey {
		parts = append(parts, "a shared key opens all backups, and some hosts may hold it (meridian seal status)")
	}
	if !k.RecoveryProved.IsZero() {
		parts = append(parts, "a recovery key was last proved at "+cliout.FormatTime(k.RecoveryProved))
	}
	if k.Rotation != nil {
		parts = append(parts, "rotating since "+cliout.FormatTime(k.Rotation.Started))
	}
	return strings.Join(parts, "; ")
}
