package actions_test

import (
	"meridian/cluster/api/tests/apitest"
)

// guardedPath is one kind of request that uses a key's material, and so must pass every check (guard) of that key. An
// action that uses two keys, such as ReEncrypt, has one path for each key.
type guardedPath struct {
	isAWS    bool
	action   string
	variant  string // distinguishes the paths of one action
	key      keyKind
	decrypts bool   // the request decrypts, so its $CONTEXT must match the ciphertext
	request  params // the request's parameters, with placeholders such as $KEY that guardRegion.fill replaces
}

// guardedPaths lists the requests that TestEveryGuardOnEveryPath sends. allGuardedPaths adds those of batch actions.
var guardedPaths = []guardedPath{
	{
		action:  "Encrypt",
		key:     symmetricKind,
		request: params{"KeyId": "$KEY", "Plaintext": "AA==", "EncryptionContext": "$CONTEXT"},
	},
	{
		action:  "Encrypt",
		variant: "by alias",
		key:     symmetricKind,
		request: params{"KeyId": "$ALIAS", "Plaintext": "AA==", "EncryptionContext": "$CONTEXT"},
	},
	{
		action:   "Decrypt",
		key:      symmetricKind,
		decrypts: true,
		request:  params{"CiphertextBlob": "$BLOB", "EncryptionContext": "$CONTEXT"},
	},
	{
		action:  "GenerateDataKey",
		key:     symmetricKind,
		request: params{"KeyId": "$KEY", "KeySpec": "AES_256", "EncryptionContext": "$CONTEXT"},
	},
	{
		action:  "GenerateDataKeyWithoutPlaintext",
		key:     symmetricKind,
		request: params{"KeyId": "$KEY", "KeySpec": "AES_256", "EncryptionContext": "$CONTEXT"},
	},
	{
		action:  "GenerateDataKeyPair",
		key:     symmetricKind,
		request: params{"KeyId": "$KEY", "KeyPairSpec": "EC_P256", "EncryptionContext": "$CONTEXT"},
	},
	{
		action:  "GenerateDataKeyPairWithoutPlaintext",
		key:     symmetricKind,
		request: params{"KeyId": "$KEY", "KeyPairSpec": "EC_P256", "EncryptionContext": "$CONTEXT"},
	},
	{
		action:   "ReEncrypt",
		variant:  "source",
		key:      symmetricKind,
		decrypts: true,
		request: params{
			"CiphertextBlob":               "$BLOB",
			"SourceEncryptionContext":      "$CONTEXT",
			"DestinationKeyId":             "$SPARE_KEY",
			"DestinationEncryptionContext": rightContext,
		},
	},
	{
		action:  "ReEncrypt",
		variant: "destination",
		key:     symmetricKind,
		request: params{
			"CiphertextBlob":               "$SPARE_BLOB",
			"SourceEncryptionContext":      rightContext,
			"DestinationKeyId":             "$KEY",
			"DestinationEncryptionContext": "$CONTEXT",
		},
	},
	{
		action:  "ReEncrypt",
		variant: "RSA source",
		key:     rsaKind,
		request: params{
			"CiphertextBlob":            "$BLOB",
			"SourceKeyId":               "$KEY",
			"SourceKeyVersionId":        "$VERSION",
			"SourceEncryptionAlgorithm": rsaOAEP,
			"DestinationKeyId":          "$SPARE_KEY",
		},
	},
	{
		action:  "ReEncrypt",
		variant: "destination of an RSA source",
		key:     symmetricKind,
		request: params{
			"CiphertextBlob":               "$RSA_BLOB",
			"SourceKeyId":                  "$RSA_KEY",
			"SourceKeyVersionId":           "$RSA_VERSION",
			"SourceEncryptionAlgorithm":    rsaOAEP,
			"DestinationKeyId":             "$KEY",
			"DestinationEncryptionContext": "$CONTEXT",
		},
	},
	{
		action:   "ExportDataKey",
		key:      symmetricKind,
		decrypts: true,
		request: params{
			"CiphertextBlob":    "$BLOB",
			"EncryptionContext": "$CONTEXT",
			"PublicKeyBlob":     "$RECIPIENT",
			"WrappingAlgorithm": rsaOAEP,
			"WrappingKeySpec":   "RSA_2048",
		},
	},
	{
		action: "GenerateAndExportDataKey",
		key:    symmetricKind,
		request: params{
			"KeyId":             "$KEY",
			"EncryptionContext": "$CONTEXT",
			"PublicKeyBlob":     "$RECIPIENT",
			"WrappingAlgorithm": rsaOAEP,
			"WrappingKeySpec":   "RSA_2048",
		},
	},
	{
		action:  "AsymmetricEncrypt",
		key:     rsaKind,
		request: params{"KeyId": "$KEY", "KeyVersionId": "$VERSION", "Algorithm": rsaOAEP, "Plaintext": "AA=="},
	},
	{
		action: "AsymmetricDecrypt",
		key:    rsaKind,
		request: params{
			"KeyId":          "$KEY",
			"KeyVersionId":   "$VERSION",
			"Algorithm":      rsaOAEP,
			"CiphertextBlob": "$BLOB",
		},
	},
	{
		action: "AsymmetricSign",
		key:    signingKind,
		request: params{
			"KeyId":        "$KEY",
			"KeyVersionId": "$VERSION",
			"Algorithm":    "ECDSA_SHA_256",
			"Digest":       apitest.Digest,
		},
	},
	{
		action: "AsymmetricVerify",
		key:    signingKind,
		request: params{
			"KeyId":        "$KEY",
			"KeyVersionId": "$VERSION",
			"Algorithm":    "ECDSA_SHA_256",
			"Digest":       apitest.Digest,
			"Value":        "$SIGNATURE",
		},
	},
	{
		action:  "GetPublicKey",
		key:     signingKind,
		request: params{"KeyId": "$KEY", "KeyVersionId": "$VERSION"},
	},
	{
		action:  "GenerateMac",
		key:     macKind,
		request: params{"KeyId": "$KEY", "Message": "aGVsbG8="},
	},
	{
		action:  "VerifyMac",
		key:     macKind,
		request: params{"KeyId": "$KEY", "Message": "aGVsbG8=", "Mac": "$SIGNATURE"},
	},
	{
		action:  apitest.OwnGenerateMac,
		key:     macKind,
		request: params{"KeyId": "$KEY", "Message": "aGVsbG8="},
	},
	{
		action:  apitest.OwnVerifyMac,
		key:     macKind,
		request: params{"KeyId": "$KEY", "Message": "aGVsbG8=", "Mac": "$SIGNATURE"},
	},
	{
		action:  "DeriveSharedSecret",
		key:     agreementKind,
		request: params{"KeyId": "$KEY", "KeyVersionId": "$VERSION", "PublicKey": "$PEER"},
	},
	{
		action:  "Encapsulate",
		key:     encapsulationKind,
		request: params{"KeyId": "$KEY", "KeyVersionId": "$VERSION"},
	},
	{
		action:  "Decapsulate",
		key:     encapsulationKind,
		request: params{"KeyId": "$KEY", "KeyVersionId": "$VERSION", "CiphertextBlob": "$BLOB"},
	},

	// The actions for migrating data keys take a list of rows. Each request here holds the fields of one row, which the
	// helper sendRows sends.
	{
		action:   "ExportDataKeys",
		key:      symmetricKind,
		decrypts: true,
		request:  params{"CiphertextBlob": "$BLOB", "EncryptionContext": "$CONTEXT", "Carries": "data-keys"},
	},
	{
		action:   "ExportDataKeys",
		variant:  "tags only",
		key:      symmetricKind,
		decrypts: true,
		request:  params{"CiphertextBlob": "$BLOB", "EncryptionContext": "$CONTEXT", "Carries": "tags"},
	},
	{
		action:  "ImportDataKeys",
		key:     symmetricKind,
		request: params{"KeyId": "$KEY", "EncryptionContext": "$CONTEXT", "Carries": "data-keys"},
	},
	{
		action:   "TagDataKeys",
		key:      symmetricKind,
		decrypts: true,
		request:  params{"CiphertextBlob": "$BLOB", "EncryptionContext": "$CONTEXT", "Carries": "tags"},
	},

	// The AWS API.
	{
		isAWS:   true,
		action:  "Encrypt",
		key:     symmetricKind,
		request: params{"KeyId": "$KEY", "Plaintext": "AA==", "EncryptionContext": "$CONTEXT"},
	},
	{
		isAWS:   true,
		action:  "Encrypt",
		variant: "by alias",
		key:     symmetricKind,
		request: params{"KeyId": "$ALIAS", "Plaintext": "AA==", "EncryptionContext": "$CONTEXT"},
	},
	{
		isAWS:    true,
		action:   "Decrypt",
		key:      symmetricKind,
		decrypts: true,
		request:  params{"CiphertextBlob": "$BLOB", "EncryptionContext": "$CONTEXT"},
	},
	{
		isAWS:    true,
		action:   "Decrypt",
		variant:  "with KeyId",
		key:      symmetricKind,
		decrypts: true,
		request:  params{"KeyId": "$KEY", "CiphertextBlob": "$BLOB", "EncryptionContext": "$CONTEXT"},
	},
	{
		isAWS:   true,
		action:  "GenerateDataKey",
		key:     symmetricKind,
		request: params{"KeyId": "$KEY", "KeySpec": "AES_256", "EncryptionContext": "$CONTEXT"},
	},
	{
		isAWS:   true,
		action:  "GenerateDataKeyWithoutPlaintext",
		key:     symmetricKind,
		request: params{"KeyId": "$KEY", "KeySpec": "AES_256", "EncryptionContext": "$CONTEXT"},
	},
	{
		isAWS:   true,
		action:  "GenerateDataKeyPair",
		key:     symmetricKind,
		request: params{"KeyId": "$KEY", "KeyPairSpec": "ECC_NIST_P256", "EncryptionContext": "$CONTEXT"},
	},
	{
		isAWS:   true,
		action:  "GenerateDataKeyPairWithoutPlaintext",
		key:     symmetricKind,
		request: params{"KeyId": "$KEY", "KeyPairSpec": "ECC_NIST_P256", "EncryptionContext": "$CONTEXT"},
	},
	{
		isAWS:    true,
		action:   "ReEncrypt",
		variant:  "source",
		key:      symmetricKind,
		decrypts: true,
		request: params{
			"CiphertextBlob":               "$BLOB",
			"SourceEncryptionContext":      "$CONTEXT",
			"DestinationKeyId":             "$SPARE_KEY",
			"DestinationEncryptionContext": rightContext,
		},
	},
	{
		isAWS:   true,
		action:  "ReEncrypt",
		variant: "destination",
		key:     symmetricKind,
		request: params{
			"CiphertextBlob":               "$SPARE_BLOB",
			"SourceEncryptionContext":      rightContext,
			"DestinationKeyId":             "$KEY",
			"DestinationEncryptionContext": "$CONTEXT",
		},
	},
	{
		isAWS:   true,
		action:  "ReEncrypt",
		variant: "RSA source",
		key:     rsaKind,
		request: params{
			"CiphertextBlob":            "$BLOB",
			"SourceKeyId":               "$KEY",
			"SourceEncryptionAlgorithm": rsaOAEP,
			"DestinationKeyId":          "$SPARE_KEY",
		},
	},
	{
		isAWS:   true,
		action:  "ReEncrypt",
		variant: "destination of an RSA source",
		key:     symmetricKind,
		request: params{
			"CiphertextBlob":               "$RSA_BLOB",
			"SourceKeyId":                  "$RSA_KEY",
			"SourceEncryptionAlgorithm":    rsaOAEP,
			"DestinationKeyId":             "$KEY",
			"DestinationEncryptionContext": "$CONTEXT",
		},
	},
	{
		isAWS:   true,
		action:  "Encrypt",
		variant: "RSA",
		key:     rsaKind,
		request: params{"KeyId": "$KEY", "EncryptionAlgorithm": rsaOAEP, "Plaintext": "AA=="},
	},
	{
		isAWS:   true,
		action:  "Decrypt",
		variant: "RSA",
		key:     rsaKind,
		request: params{"KeyId": "$KEY", "EncryptionAlgorithm": rsaOAEP, "CiphertextBlob": "$BLOB"},
	},
	{
		isAWS:   true,
		action:  "Sign",
		key:     signingKind,
		request: params{"KeyId": "$KEY", "Message": "aGVsbG8=", "SigningAlgorithm": "ECDSA_SHA_256"},
	},
	{
		isAWS:  true,
		action: "Verify",
		key:    signingKind,
		request: params{
			"KeyId":            "$KEY",
			"Message":          "aGVsbG8=",
			"SigningAlgorithm": "ECDSA_SHA_256",
			"Signature":        "$SIGNATURE",
		},
	},
	{
		isAWS:   true,
		action:  "GetPublicKey",
		key:     signingKind,
		request: params{"KeyId": "$KEY"},
	},
	{
		isAWS:   true,
		action:  "GenerateMac",
		key:     macKind,
		request: params{"KeyId": "$KEY", "Message": "aGVsbG8=", "MacAlgorithm": "HMAC_SHA_256"},
	},
	{
		isAWS:   true,
		action:  "VerifyMac",
		key:     macKind,
		request: params{"KeyId": "$KEY", "Message": "aGVsbG8=", "MacAlgorithm": "HMAC_SHA_256", "Mac": "$SIGNATURE"},
	},
	{
		isAWS:   true,
		action:  "DeriveSharedSecret",
		key:     agreementKind,
		request: params{"KeyId": "$KEY", "KeyAgreementAlgorithm": "ECDH", "PublicKey": "$PEER"},
	},
	{
		isAWS:   true,
		action:  "Encapsulate",
		key:     encapsulationKind,
		request: params{"KeyId": "$KEY", "EncapsulationAlgorithm": "ML_KEM"},
	},
	{
		isAWS:   true,
		action:  "Decapsulate",
		key:     encapsulationKind,
		request: params{"KeyId": "$KEY", "EncapsulationAlgorithm": "ML_KEM", "SharedSecretCiphertextBlob": "$BLOB"},
	},
}
