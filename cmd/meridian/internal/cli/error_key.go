package cli

import (
	"cmp"
	"strings"

	"meridian/cluster/api/client"
	"meridian/cluster/protocol"
)

// keyErrorText returns the message, usually with a command to run next, for an error about a key's state, material or
// alias. It returns false for other error codes.
func keyErrorText(e *client.Error) (string, bool) {
	text := PlainMessage(e)
	id := cmp.Or(e.Details.KeyID, "KEY")
	switch e.Code {
	case protocol.CodeRejectedDisabled:
		text += ". To enable it: meridian key enable " + id
	case protocol.CodeRejectedPendingDeletion:
		text += ". To cancel the deletion: meridian key undelete " + id
	case protocol.CodeRejectedPendingImport:
		text += ". Run meridian key import " + id
	case protocol.CodeRejectedDeletionProtection:
		text += ". To remove the protection: meridian key protect " + id + " --off"
	case protocol.CodeAliasAlreadyExists:
		text += ". To point it at another key: meridian alias retarget"
	case protocol.CodeForbiddenAliasNotFound:
		text += ". To list aliases: meridian alias list"
	case protocol.CodeForbiddenKeyNotFound:
		text += ". To list keys: meridian key list"
	case protocol.CodeForbiddenKeyVersionNotFound:
		text += ". To list versions: meridian key versions " + id
	case protocol.CodeForbiddenExportNotAllowed:
		text += ". Run meridian region trust to pin a region's transport key, and again after that key is rotated; " +
			"other public keys must be allowed by peers or export.allow in the configuration"
	case protocol.CodeUnsupportedOrigin:
		text += originHint(e.Details.KeyOrigin)
	case protocol.CodeInvalidImportToken, protocol.CodeExpiredImportToken:
		text += ". A token is valid for one import within 24 hours; to get a new one: " +
			"meridian key import KEY --parameters-only DIR"
	case protocol.CodeRejectedUnsupportedOperation, protocol.CodeUnsupportedOperation:
		if e.Details.Reason == protocol.ReasonFeatureLevelTooLow {
			text += ". Once all nodes of the region run this build, run meridian cluster upgrade"
		}
		if e.Details.Reason == protocol.ReasonVersionTooRecent {
			text += "; the region's limits.version_interval sets the minimum age. " +
				"If the key has leaked, root can rotate it at once: meridian key rotate " + id + " --force"
		}
	case protocol.CodeRejectedReplication:
		text = strings.ReplaceAll(text, "(Scope=all)", "(--everywhere)")
	case protocol.CodeRejectedReplicationPending:
		text += ". This region keeps trying, and the command can be repeated. To see each region: " +
			"meridian key replica list " + id
	case protocol.CodeInvalidKeyMaterial, protocol.CodeMalformedPolicyDocument,
		protocol.CodeRejectedStateModifiedFailed:
		// The server's message is enough.
	default:
		return "", false
	}
	return text, true
}

// wrongRegionText explains that a ciphertext or a key's name belongs to another region. For a ciphertext it replaces
// the server's text, which must stay as released clients know it.
func wrongRegionText(e *client.Error) string {
	owner := e.Details.OwnerRegion
	if !isCiphertextRejected(e) || owner == "" {
		return PlainMessage(e)
	}
	here := e.Details.Region
	return "The ciphertext belongs to region " + owner + ", so decrypt it there as a user of that region (--region " + owner +
		"), or move it to " + here + " with meridian migrate run INPUT --out OUTPUT --from " + owner + " --to " + here
}

// originHint returns advice for an action that does not support keys of this origin. The origin says whether a key's
// material was generated or imported.
func originHint(origin string) string {
	if origin == OriginExternal {
		return ". The key's material was imported: create another key, " +
			"and point the alias at it with meridian alias retarget"
	}
	return ". To import material, create a key with meridian key create --origin external"
}
