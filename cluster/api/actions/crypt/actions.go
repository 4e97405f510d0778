package crypt

import (
	"slices"

	"meridian/cluster/api/actions"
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
		decryptAction,
		encryptAction,
		exportDataKeyAction,
		generateAndExportDataKeyAction,
		getRandomPasswordAction,
		getPublicKeyAction,
		reEncryptAction,
	}
}

var recipientParam = actions.ParamSpec{
	Name:              "Recipient",
	Type:              actions.TypeJSON,
	UnsupportedReason: "Recipient is not served, and an answer in clear would break what it asks for",
}

// Response fields that several actions share.
var (
	keyFields = []actions.ResponseField{
		{Path: "KeyId", Type: "string", Note: "id of the key, also where the request named an alias or ARN"},
		{Path: "KeyVersionId", Type: "string", Note: "version of the key that was used"},
	}
	blobFields = slices.Concat(keyFields, []actions.ResponseField{
		{Path: "CiphertextBlob", Type: "base64", Note: "names region, key and version inside"},
	})
)
