package protocol

// The states of a key, as the API names them.
const (
	StateEnabled         = "Enabled"
	StateDisabled        = "Disabled"
	StatePendingDeletion = "PendingDeletion"
	StatePendingImport   = "PendingImport"
)

// StateRule gives, for each key state, the error code with which an action is rejected. An empty code allows the state.
type StateRule struct {
	Disabled, PendingDeletion, PendingImport, Enabled string
}

// StateRuleOf returns the rule of an action. The rules follow Alibaba Cloud's page on key states. The server enforces
// them, and previews and menus consult them. A batch action has no rule, because each item follows the single action's.
func StateRuleOf(action string) StateRule {
	const failed = CodeRejectedStateModifiedFailed
	switch action {
	case ActionEnableKey, ActionDisableKey:
		return StateRule{PendingDeletion: failed, PendingImport: failed}
	case ActionScheduleKeyDeletion, ActionSetDeletionProtection, ActionCreateAlias, ActionImportKeyMaterial:
		return StateRule{PendingDeletion: failed}
	case ActionCancelKeyDeletion, ActionKeepKeyDisabled:
		return StateRule{Enabled: failed, Disabled: failed, PendingImport: failed}
	case ActionUpdateKeyDescription, ActionUpdateAlias, ActionSetKeyPolicy:
		return StateRule{PendingDeletion: CodeRejectedPendingDeletion}
	case ActionReplicateKey:
		return StateRule{PendingDeletion: CodeRejectedPendingDeletion, PendingImport: CodeRejectedPendingImport}
	case ActionCreateKeyVersion, ActionUpdateRotationPolicy,
		ActionEncrypt, ActionDecrypt, ActionReEncrypt, ActionGenerateMac, ActionVerifyMac,
		ActionGenerateDataKey, ActionGenerateDataKeyWithoutPlaintext,
		ActionGenerateDataKeyPair, ActionGenerateDataKeyPairWithoutPlaintext,
		ActionExportDataKey, ActionGenerateAndExportDataKey,
		ActionExportDataKeys, ActionImportDataKeys, ActionTagDataKeys,
		ActionAsymmetricEncrypt, ActionAsymmetricDecrypt, ActionAsymmetricSign, ActionAsymmetricVerify,
		ActionGetPublicKey, ActionDeriveSharedSecret, ActionEncapsulate, ActionDecapsulate:
		return StateRule{
			Disabled:        CodeRejectedDisabled,
			PendingDeletion: CodeRejectedPendingDeletion,
			PendingImport:   CodeRejectedPendingImport,
		}
	}
	return StateRule{}
}

// ErrorCode returns the error code for a key in a state, or "" if the state is allowed. An unknown state gives
// CodeInternalFailure.
func (r StateRule) ErrorCode(state string) string {
	switch state {
	case StateEnabled:
		return r.Enabled
	case StateDisabled:
		return r.Disabled
	case StatePendingDeletion:
		return r.PendingDeletion
	case StatePendingImport:
		return r.PendingImport
	}
	return CodeInternalFailure
}

// StateForbids reports whether a key's state rules out an action. It leaves an unknown state for the server to judge.
func StateForbids(state, action string) bool {
	code := StateRuleOf(action).ErrorCode(state)
	return code != "" && code != CodeInternalFailure
}
