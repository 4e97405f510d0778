package cli

import (
	"cmp"

	"meridian/cluster/api/client"
	"meridian/cluster/api/protocol"
)

// keyErrorText returns the message, usually with a command to run next, for an error about a key's state, material or
// alias. It returns false for other error codes.
func keyErrorText(e *client.Error) (string, bool) {
	text := PlainMessage(e)
	id := cmp.Or(e.Details.KeyID, "KEY")
	switch e.Code {
	case protocol.CodeRejectedDisabled:
		text += ". meridian key enable " + id
	case protocol.CodeRejectedPendingDeletion:
		text += ". meridian key undelete " + id
	case protocol.CodeRejectedPendingImport:
		text += ": meridian key import " + id
	case protocol.CodeRejectedDeletionProtection:
		text += ". meridian key protect " + id + " --off"
	case protocol.CodeAliasAlreadyExists:
		text += ". Point it at another key: meridian alias retarget"
	case protocol.CodeForbiddenAliasNotFound:
		text += ". Those there are: meridian alias list"
	case protocol.CodeForbiddenKeyNotFound:
		text += ". Those there are: meridian key list"
	case protocol.CodeForbiddenKeyVersionNotFound:
		text += ". Those there are: meridian key versions " + id
	case protocol.CodeForbiddenExportNotAllowed:
		text += ". meridian region trust pins the transport key of a region, anew after a rotation; " +
			"other public keys need peers or export.allow of the configuration"
	case protocol.CodeUnsupportedOrigin:
		text += originHint(e.Details.KeyOrigin)
	case protocol.CodeInvalidImportToken, protocol.CodeExpiredImportToken:
		text += ". A token is good for one import within 24 hours; " +
			"another one: meridian key import KEY --parameters-only DIR"
	case protocol.CodeRejectedUnsupportedOperation, protocol.CodeUnsupportedOperation:
		if e.Details.Reason == protocol.ReasonFeatureLevelTooLow {
			text += ". Once all its nodes run this build: meridian cluster upgrade"
		}
		if e.Details.Reason == protocol.ReasonVersionTooRecent {
			text += "; limits.version_interval of the region says how young"
		}
	case protocol.CodeInvalidKeyMaterial, protocol.CodeMalformedPolicyDocument,
		protocol.CodeRejectedStateModifiedFailed:
		// The server's message is enough.
	default:
		return "", false
	}
	return text, true
}

// migrationHint suggests a migration if a ciphertext belongs to another region. It returns "" if the wrong-region error
// is about a key's name instead.
func migrationHint(e *client.Error) string {
	if !isCiphertextRejected(e) {
		return ""
	}
	return "; or all that are stored: meridian migrate plan INPUT --from " + e.Details.OwnerRegion +
		" --to " + e.Details.Region
}

// originHint returns advice for an action that does not support keys of this origin.
func originHint(origin string) string {
	if origin == OriginExternal {
		return ". Its material is what was imported: make another key, " +
			"and move the alias to it by meridian alias retarget"
	}
	return ". Material is imported into keys made by meridian key create --origin external"
}
