package crypt

import (
	"slices"

	"meridian/cluster/api/actions"
	"meridian/cluster/protocol"
)

// Actions returns the table entries of this package, for [actions.NewTable].
func Actions() []actions.Action {
	return []actions.Action{
		asymmetricEncryptAction,
		asymmetricDecryptAction,
		asymmetricSignAction,
		asymmetricVerifyAction,
		exportDataKeysAction,
		importDataKeysAction,
		tagDataKeysAction,
		generateDataKeyAction,
		generateDataKeyWithoutPlaintextAction,
		generateDataKeyPairAction,
		generateDataKeyPairWithoutPlaintextAction,
		generateMacAction,
		verifyMacAction,
		kmsGenerateMacAction,
		kmsVerifyMacAction,
		deriveSharedSecretAction,
		encapsulateAction,
		decapsulateAction,
		decryptAction,
		encryptAction,
		exportDataKeyAction,
		generateAndExportDataKeyAction,
		getRandomPasswordAction,
		generateRandomAction,
		getPublicKeyAction,
		reEncryptAction,
		actions.BatchOf(protocol.ActionBatchEncrypt, encryptAction),
		actions.BatchOf(protocol.ActionBatchDecrypt, decryptAction),
		actions.BatchOf(protocol.ActionBatchGenerateDataKey, generateDataKeyAction),
		actions.BatchOf(protocol.ActionBatchReEncrypt, reEncryptAction),
	}
}

// recipientParam belongs to each action whose secret result Alibaba Cloud or AWS can encrypt for an enclave.
var recipientParam = actions.ParamSpec{
	Name:              "Recipient",
	Type:              actions.TypeJSON,
	UnsupportedReason: "Recipient is not supported, and a plaintext response would defeat its purpose",
}

// Response fields that several actions share.
var (
	keyFields = []actions.ResponseField{
		{Path: "KeyId", Type: "string", Note: "the key id, even if the request used an alias or ARN"},
		{Path: "KeyVersionId", Type: "string", Note: "version of the key that was used"},
	}
	blobFields = slices.Concat(keyFields, []actions.ResponseField{
		{Path: "CiphertextBlob", Type: "base64", Note: "includes the region, key id and key version"},
	})
)
