package protocol

import "time"

// HolderKind says where a key that opens the keyring is kept.
type HolderKind string

// The kinds of key holders.
const (
	HolderNode     HolderKind = "node"     // one node's own key
	HolderShared   HolderKind = "shared"   // a key that is stored on the hosts, and is sent to joining hosts
	HolderRecovery HolderKind = "recovery" // a key that is kept offline
)

// KeyHolder describes a key that opens the keyring, or once did.
type KeyHolder struct {
	Name  string     `json:"name"` // for a node key, "node/" followed by the node's id
	Kind  HolderKind `json:"kind"`
	KeyID string     `json:"key_id"`
	// The holder cannot open material that was destroyed up to this time and log index. Both are zero if it opens all
	// that the region has ever had.
	ErasedUntil      time.Time `json:"erased_until,omitzero"`
	ErasedUntilIndex uint64    `json:"erased_until_index,omitempty"`
	Added            time.Time `json:"added,omitzero"`
	Proved           time.Time `json:"proved,omitzero"`  // when an operator last proved possession of the key
	Removed          time.Time `json:"removed,omitzero"` // set for a former holder
	// LeftOut is true for a former holder that was dropped by a restore of older data. Unlike a removed holder, it can
	// be added again.
	LeftOut bool `json:"left_out,omitempty"`
}

// WasRemoved reports whether the holder was permanently removed.
func (h KeyHolder) WasRemoved() bool { return !h.Removed.IsZero() && !h.LeftOut }

// RotationStep is the step that a rotation of the keyring has reached.
type RotationStep string

// The steps of a rotation. A new KEK is added after the first, and the old KEKs are retired after the second.
const (
	StepReplaceNodeKeys      RotationStep = "replace_node_keys"
	StepRewrap               RotationStep = "rewrap"
	StepReplaceNodeKeysAgain RotationStep = "replace_node_keys_again"
)

// Keyring describes a region's keyring, without any secret.
type Keyring struct {
	Generation    uint64           `json:"generation"` // 0 until the first holder is added or the first rotation starts
	OldestKEK     uint32           `json:"oldest_kek"` // epoch
	CurrentKEK    uint32           `json:"current_kek"`
	Holders       []KeyHolder      `json:"holders"`
	FormerHolders []KeyHolder      `json:"former_holders,omitempty"`
	Rotation      *KeyringRotation `json:"rotation,omitempty"` // nil unless one is running
	Rotated       time.Time        `json:"rotated,omitzero"`   // when the last rotation ended
	// BackupsScheduled is true if a responding node makes scheduled backups. BackupPending is true if, in addition,
	// none of them is as new as the last rotation or change of a shared or recovery key.
	BackupsScheduled bool            `json:"backups_scheduled"`
	BackupPending    bool            `json:"backup_pending"`
	BackupError      string          `json:"backup_error,omitempty"` // why a node's last scheduled backup failed
	Nodes            []NodeKeyReport `json:"nodes"`
}

// KeyringRotation is the progress of a rotation.
type KeyringRotation struct {
	Step       RotationStep `json:"step"`
	Started    time.Time    `json:"started"`
	WaitingFor []string     `json:"waiting_for,omitempty"` // the nodes that have yet to replace their keys
	// GiveUpDamaged is true if the rotation continues although some secrets do not unwrap.
	GiveUpDamaged bool `json:"give_up_damaged,omitempty"`
	RewrapProgress
}

// RewrapProgress is the progress of rewrapping the secrets. Only the leader reports it.
type RewrapProgress struct {
	Done    uint64   `json:"done,omitempty"`          // the number of secrets that have been visited
	Total   uint64   `json:"total,omitempty"`         // an estimate
	Damaged uint64   `json:"damaged,omitempty"`       // the secrets that do not unwrap, and block the rotation
	Names   []string `json:"damaged_names,omitempty"` // the first few of them
	Error   string   `json:"error,omitempty"`         // why the leader's last attempt failed
}

// NodeKeyReport is a member's view of the keyring.
type NodeKeyReport struct {
	NodeID    string         `json:"node_id"`
	Responded bool           `json:"responded"`
	SealError string         `json:"seal_error,omitempty"`
	Status    *KeyringStatus `json:"status,omitempty"` // nil unless the node is unsealed
}

// KeyringStatus is the part of a node's status that concerns the keyring.
type KeyringStatus struct {
	Generation   uint64 `json:"generation"`
	Provider     string `json:"provider,omitempty"`    // how the node protects its key: file, transit or command
	NodeKeyID    string `json:"node_key_id,omitempty"` // the key that the node has loaded
	NodeKeyError string `json:"node_key_error,omitempty"`
	// KeyIDs are the ids of all keys that open this generation.
	KeyIDs []string `json:"key_ids,omitempty"`
	// PathHolder is the holder whose key is at seal.path, which may be a former one. It is nil if there is no such
	// file, or the keyring does not know its key.
	PathHolder *KeyHolder `json:"path_holder,omitempty"`
	// SharedKey is true if the keyring has a shared key, with which any host opens all backups.
	SharedKey      bool             `json:"shared_key"`
	RecoveryProved time.Time        `json:"recovery_proved,omitzero"` // the latest Proved of the recovery keys
	Rotation       *KeyringRotation `json:"rotation,omitempty"`       // with RewrapProgress only on the leader
}

// KeyStage is the step that the deletion of a key has reached.
type KeyStage string

// The stages of a key.
const (
	KeyExists          KeyStage = "exists"
	KeyPendingDeletion KeyStage = "pending_deletion"
	KeyDeleted         KeyStage = "deleted" // it can still be undeleted
	KeyDestroyed       KeyStage = "destroyed"
	KeyUnknown         KeyStage = "unknown" // the region has no record of it
)

// KeyFate is the deletion status of a key.
type KeyFate struct {
	KeyID   string    `json:"key_id"`
	Stage   KeyStage  `json:"stage"`
	Until   time.Time `json:"until,omitzero"`    // when KeyPendingDeletion or KeyDeleted ends
	Erasure *Erasure  `json:"erasure,omitempty"` // set for KeyDestroyed
	// OtherRegions are the other regions that a replicated key lists. A removed replica is not among them, and a
	// destroyed key lists none.
	OtherRegions []string `json:"other_regions,omitempty"`
	// WasReplicated is true if a key that is not destroyed has ever been replicated.
	WasReplicated bool `json:"was_replicated,omitempty"`
}

// Erasure says who can still open the material of a key that was destroyed.
type Erasure struct {
	Destroyed time.Time `json:"destroyed"`
	// Holders and FormerHolders can open the material in old logs, snapshots, free pages and backups.
	Holders       []KeyHolder `json:"holders"`
	FormerHolders []KeyHolder `json:"former_holders"`
	// NeedsRotation is true if the keyring still has a KEK that may have wrapped the material. A key that is added now
	// would open it too.
	NeedsRotation bool `json:"needs_rotation"`
}
