package key

import (
	"meridian/cluster/api/actions"
	"meridian/cluster/protocol"
)

// Actions returns the table entries of this package, for [actions.NewTable].
func Actions() []actions.Action {
	return []actions.Action{
		createAliasAction,
		updateAliasAction,
		deleteAliasAction,
		listAliasesAction,
		listAliasesByKeyIdAction,
		createKeyAction,
		checkPermissionsAction,
		listDeletedKeysAction,
		undeleteKeyAction,
		keepKeyDisabledAction,
		describeKeyAction,
		importKeyMaterialAction,
		deleteKeyMaterialAction,
		getParametersForImportAction,
		listKeysAction,
		describeKeysAction,
		searchKeysAction,
		scanKeysAction,
		getKeyPolicyAction,
		setKeyPolicyAction,
		setDeletionProtectionAction,
		updateRotationPolicyAction,
		enableKeyAction,
		disableKeyAction,
		scheduleKeyDeletionAction,
		cancelKeyDeletionAction,
		updateKeyDescriptionAction,
		tagResourceAction,
		tagResourcesAction,
		untagResourceAction,
		untagResourcesAction,
		listResourceTagsAction,
		listTagResourcesAction,
		createKeyVersionAction,
		describeKeyVersionAction,
		listKeyVersionsAction,
	}
}

var keyIDParam = actions.ParamSpec{Name: "KeyId", Type: actions.TypeKeyID, Required: true, Note: "key id or key ARN"}

// keyErrors returns the error codes of an action that takes a key ID but no alias, followed by more.
func keyErrors(more ...string) []string {
	return append([]string{protocol.CodeForbiddenKeyNotFound, protocol.CodeUnsupportedAlias}, more...)
}
