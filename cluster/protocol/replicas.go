package protocol

import "fmt"

// OrderResult is the result of a change with Scope=all in one region.
type OrderResult string

// The results of a global change.
const (
	OrderDone    OrderResult = "done"    // it is in force on every node of that region
	OrderRefused OrderResult = "refused" // the region responded, and has not done all of it
	OrderUnknown OrderResult = "unknown" // the region did not respond in time; the leader keeps sending
)

// ReplicaProblem is a way in which a region differs from another region of the same key.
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
	ReplicaUnusable      ReplicaProblem = "unusable"    // its copy is pending deletion, or lacks its imported material
	ReplicaLocalFault    ReplicaProblem = "local_fault" // a fault of the asking region, not of the other
)

// EventSendKeyMaterial is the action of the audit record that a region writes before it sends key versions to another.
const EventSendKeyMaterial = "SendKeyMaterial"

// LinkKeyPrefix, followed by a region's id, is the access key id with which that region signs SyncKeys.
const LinkKeyPrefix = "link:"

// PermissionReplicateKey allows adding and removing the replicas of a key, promoting them, and changes with Scope=all.
const PermissionReplicateKey = "meridian:ReplicateKey"

// ExplainRegionalState says why a region's own state keeps a key from serving there, and what to do. It returns "" for
// the state Enabled.
func ExplainRegionalState(key, region, state string) string {
	switch state {
	case "Disabled":
		return fmt.Sprintf("the key was disabled in %s alone: run meridian key enable %s --here --region %[1]s",
			region, key)
	case "PendingDeletion":
		return fmt.Sprintf("the key is pending deletion in %s, and does not decrypt there: if that is a mistake, run "+
			"meridian key undelete %s --here --region %[1]s, and enable it there", region, key)
	case "PendingImport":
		return fmt.Sprintf("%s lacks the key's imported material, and does not decrypt: run meridian key import %s "+
			"--region %[1]s", region, key)
	}
	return ""
}

// AdviseOnRemainingCopy says what to do about the copy of a key in a region, when another region of the key has deleted
// it. isPrimary is set if the copy regards its own region as the primary one.
func AdviseOnRemainingCopy(key, region, deletedIn string, isPrimary bool) string {
	scope := "--here"
	if isPrimary {
		scope = "--everywhere"
	}
	return fmt.Sprintf("run meridian key delete %s %s --region %s on a host of %[3]s, unless only the copy in %s was "+
		"meant; in that case, remove %[4]s from the key", key, scope, region, deletedIn)
}

// ExplainUnrevokedCopy says that a key is in a state in one region, while the copy in a region that returns still
// serves. It names the command that gives the copy that state.
func ExplainUnrevokedCopy(key, state, revokedIn, region string) string {
	command := "disable " + key + " --here"
	switch state {
	case "PendingDeletion":
		command = "delete " + key + " --here"
	case "PendingImport":
		command = "delete-material " + key
	}
	return fmt.Sprintf("the key is %s in %s, but its copy in %s still serves: on a host of %[3]s, first run meridian "+
		"key %s --region %[3]s", state, revokedIn, region, command)
}

// ExplainAliasHomes says why an alias cannot move from a key with its home in one region of a pair to a key with its
// home in the other, and gives the remedy.
func ExplainAliasHomes(alias, from, to string) string {
	return "no region can move " + alias + ", because its key has its home in " + from + " and the new key in " + to +
		": delete the alias in " + from + ", then create it in " + to + ". Calls that use it fail in between"
}

// TerraformRemedy says how to keep Terraform from replacing a key that has gained a replica.
const TerraformRemedy = "To keep the key, set multi_region = null in the resource or in the module's inputs, or " +
	"multi_region = true if the module rejects null."
