package protocol

// OrderResult says what became of a change with Scope=all in one region.
type OrderResult string

// The results of an order.
const (
	OrderDone    OrderResult = "done"    // it is in force on every node of that region
	OrderRefused OrderResult = "refused" // the region responded, and has not done all of it
	OrderUnknown OrderResult = "unknown" // the region did not respond in time; the leader keeps sending the order
)

// ReplicaProblem is a way in which a region differs from what another region of the same key expects.
type ReplicaProblem string

// The problems of a replica.
const (
	ReplicaUnreachable   ReplicaProblem = "unreachable"
	ReplicaRefused       ReplicaProblem = "refused" // such as for a missing link or a limit
	ReplicaOtherPrimary  ReplicaProblem = "other_primary"
	ReplicaLacksKey      ReplicaProblem = "lacks_key"
	ReplicaLacksVersion  ReplicaProblem = "lacks_version"
	ReplicaExtraVersion  ReplicaProblem = "extra_version" // it has a version that the primary region lacks
	ReplicaAliasConflict ReplicaProblem = "alias_conflict"
)

// EventSendKeyMaterial is the action of the audit record that a region writes before it sends key versions to another.
const EventSendKeyMaterial = "SendKeyMaterial"

// LinkKeyPrefix, followed by a region's id, is the access key id with which that region signs SyncKeys.
const LinkKeyPrefix = "link:"

// PermissionReplicateKey allows adding and removing the replicas of a key, promoting them, and changes with Scope=all.
const PermissionReplicateKey = "meridian:ReplicateKey"
