package api

import (
	"fmt"
	"maps"
	"testing"

	"meridian/cluster/protocol"
)

// fixture prepares the state that an action needs, and returns valid parameters for the action, including all optional
// ones. Each call prepares new state, because some writes succeed only once.
type fixture func(tb testing.TB, h *harness) params

var fixtureCount int

// freshAlias returns an alias that no test has used.
func freshAlias() string {
	fixtureCount++
	return fmt.Sprintf("alias/conformance-%d", fixtureCount)
}

func keyFixture(state string, more ...string) fixture {
	return func(tb testing.TB, h *harness) params { return with(params{"KeyId": h.keyIn(tb, state)}, more...) }
}

// aliasFixture returns a fixture whose parameters are a new alias name and a new key. If the argument "exists" is true,
// the fixture creates that alias for the key. If "moved" is true, it replaces KeyId with a second new key, to which
// UpdateAlias can move the alias.
func aliasFixture(exists, moved bool) fixture {
	return func(tb testing.TB, h *harness) params {
		p := params{"AliasName": freshAlias(), "KeyId": h.newKey(tb)}
		if exists {
			h.ok(tb, "CreateAlias", p)
		}
		if moved {
			p = with(p, "KeyId", h.newKey(tb))
		}
		return p
	}
}

// fixtures has one entry for each action of the KMS API. moreFixtures covers the other APIs.
var fixtures = map[string]fixture{
	"CreateKey": func(testing.TB, *harness) params {
		return params{
			"Description": "orders", "KeySpec": "Aliyun_AES_256", "KeyUsage": "ENCRYPT/DECRYPT", "Origin": "Aliyun_KMS",
			"ProtectionLevel": "SOFTWARE", "EnableAutomaticRotation": "true", "RotationInterval": "30d",
			"Tags": `[{"TagKey":"team","TagValue":"orders"}]`, "KeyStorageMechanism": "any",
			"Policy": testPolicy,
		}
	},
	"DescribeKey":          keyFixture("Enabled"),
	"ListKeys":             func(testing.TB, *harness) params { return params{"PageNumber": "1", "PageSize": "10", "Filters": `[]`} },
	"EnableKey":            keyFixture("Disabled", "Scope", "region"),
	"DisableKey":           keyFixture("Enabled", "Scope", "region"),
	"ScheduleKeyDeletion":  keyFixture("Enabled", "PendingWindowInDays", "7", "Scope", "region"),
	"CancelKeyDeletion":    keyFixture("PendingDeletion", "Scope", "region"),
	"UpdateKeyDescription": keyFixture("Enabled", "Description", "orders"),
	"CreateAlias":          aliasFixture(false, false),
	"UpdateAlias":          aliasFixture(true, true),
	"DeleteAlias": func(tb testing.TB, h *harness) params {
		return with(aliasFixture(true, false)(tb, h), "KeyId", "-")
	},
	"ListAliases": func(testing.TB, *harness) params { return params{"PageNumber": "1", "PageSize": "10"} },
	"ListAliasesByKeyId": func(tb testing.TB, h *harness) params {
		p := aliasFixture(true, false)(tb, h)
		return params{"KeyId": p["KeyId"], "PageNumber": "1", "PageSize": "10"}
	},
	"Encrypt": keyFixture("Enabled", "Plaintext", "aGVsbG8=", "EncryptionContext", `{"a":"b"}`, "DryRun", "false"),
	"Decrypt": func(tb testing.TB, h *harness) params {
		return params{"CiphertextBlob": h.encrypt(tb, h.newKey(tb), "hello"), "EncryptionContext": "{}", "DryRun": "false"}
	},
	"GenerateDataKey": keyFixture("Enabled", "KeySpec", "AES_128", "NumberOfBytes", "24", "EncryptionContext",
		`{"a":"b"}`, "DryRun", "false"),
	"GenerateDataKeyWithoutPlaintext": keyFixture("Enabled", "KeySpec", "AES_128", "NumberOfBytes", "24", "EncryptionContext", `{"a":"b"}`,
		"DryRun", "false"),
	"ReEncrypt": func(tb testing.TB, h *harness) params {
		key := h.newKey(tb)
		return params{
			"CiphertextBlob": h.encrypt(tb, key, "hello"), "SourceEncryptionContext": "{}",
			"DestinationKeyId": h.newKey(tb), "DestinationEncryptionContext": `{"c":"d"}`, "SourceKeyId": key, "DryRun": "false",
		}
	},
	"DescribeRegions": func(testing.TB, *harness) params { return nil },
	"SetDeletionProtection": func(tb testing.TB, h *harness) params {
		key := h.newKey(tb)
		return params{
			"KeyId": key, "ProtectedResourceArn": h.ok(tb, "DescribeKey", params{"KeyId": key}).text("KeyMetadata.Arn"),
			"EnableDeletionProtection": "true", "DeletionProtectionDescription": "keep",
		}
	},
	"UpdateRotationPolicy": keyFixture("Enabled", "EnableAutomaticRotation", "true", "RotationInterval", "30d"),
	"CreateKeyVersion":     keyFixture("Enabled"),
	"DescribeKeyVersion": func(tb testing.TB, h *harness) params {
		key := h.newKey(tb)
		return params{"KeyId": key, "KeyVersionId": h.newestVersion(tb, key)}
	},
	"ListKeyVersions": keyFixture("Enabled", "PageNumber", "1", "PageSize", "10"),
	"ExportDataKey": func(tb testing.TB, h *harness) params {
		return params{
			"CiphertextBlob": h.encrypt(tb, h.newKey(tb), "hello"), "EncryptionContext": "{}", "DryRun": "false",
			"PublicKeyBlob": testPublicKey(tb), "WrappingAlgorithm": "RSAES_OAEP_SHA_256", "WrappingKeySpec": "RSA_2048",
		}
	},
	"GenerateAndExportDataKey": func(tb testing.TB, h *harness) params {
		return params{
			"KeyId": h.newKey(tb), "KeySpec": "AES_128", "NumberOfBytes": "24", "EncryptionContext": `{"a":"b"}`, "DryRun": "false",
			"PublicKeyBlob": testPublicKey(tb), "WrappingAlgorithm": "RSAES_OAEP_SHA_256", "WrappingKeySpec": "RSA_2048",
		}
	},
	"AsymmetricEncrypt": pairFixture("EC_SM2", usageEncrypt, "SM2PKE", func(testing.TB, *harness, params) params {
		return params{"Plaintext": "aGVsbG8="}
	}),
	"AsymmetricDecrypt": pairFixture("EC_SM2", usageEncrypt, "SM2PKE", func(tb testing.TB, h *harness, p params) params {
		return params{"CiphertextBlob": h.ok(tb, "AsymmetricEncrypt", with(p, "Plaintext", "aGVsbG8=")).text("CiphertextBlob")}
	}),
	"AsymmetricSign": pairFixture("EC_P256", usageSign, "ECDSA_SHA_256", func(testing.TB, *harness, params) params {
		return params{"Digest": testDigest}
	}),
	"AsymmetricVerify": pairFixture("EC_P256", usageSign, "ECDSA_SHA_256", func(tb testing.TB, h *harness, p params) params {
		return params{"Digest": testDigest, "Value": h.ok(tb, "AsymmetricSign", with(p, "Digest", testDigest)).text("Value")}
	}),
	"GenerateMac": macFixture,
	"VerifyMac":   macFixture,
	"GetPublicKey": func(tb testing.TB, h *harness) params {
		key := h.newKeyOf(tb, "EC_P256", "")
		return params{"KeyId": key, "KeyVersionId": h.newestVersion(tb, key), "DryRun": "false"}
	},
	"GetParametersForImport": keyFixture("PendingImport", "WrappingAlgorithm", "RSAES_OAEP_SHA_256", "WrappingKeySpec", "RSA_2048"),
	"ImportKeyMaterial": func(tb testing.TB, h *harness) params {
		return h.importParams(tb, h.keyIn(tb, "PendingImport"), "RSAES_OAEP_SHA_256", testMaterial, "KeyMaterialExpireUnix", "4102444800")
	},
	"DeleteKeyMaterial": func(tb testing.TB, h *harness) params { return params{"KeyId": h.importedKey(tb)} },
	"TagResource":       keyFixture("Enabled", "Tags", `[{"TagKey":"team","TagValue":"orders"}]`),
	"UntagResource":     keyFixture("Enabled", "TagKeys", `["team"]`),
	"ListResourceTags": func(tb testing.TB, h *harness) params {
		key := h.newKey(tb)
		h.ok(tb, "TagResource", params{"KeyId": key, "Tags": `[{"TagKey":"team","TagValue":"orders"}]`})
		return params{"KeyId": key}
	},
	"TagResources": tagFixture,
	"UntagResources": func(tb testing.TB, h *harness) params {
		return params{"RegionId": testRegionID, "ResourceType": "key", "ResourceId.1": h.newKey(tb), "TagKey.1": "team", "All": "true"}
	},
	"ListTagResources": func(tb testing.TB, h *harness) params {
		p := tagFixture(tb, h)
		h.ok(tb, "TagResources", p)
		return p
	},
	"GetKeyPolicy":             keyFixture("Enabled", "PolicyName", "default"),
	"SetKeyPolicy":             keyFixture("Enabled", "PolicyName", "default", "Policy", testPolicy),
	"DescribeAccountKmsStatus": func(testing.TB, *harness) params { return nil },
	"OpenKmsService":           func(testing.TB, *harness) params { return nil },
	"GetRandomPassword": func(testing.TB, *harness) params {
		return params{
			"PasswordLength":          "20",
			"ExcludeLowercase":        "false",
			"ExcludeUppercase":        "true",
			"ExcludeNumbers":          "false",
			"ExcludePunctuation":      "true",
			"ExcludeCharacters":       "aeiou",
			"RequireEachIncludedType": "true",
		}
	},
}

// alwaysRejected gives the error code of each action that never succeeds.
var alwaysRejected = map[string]string{
	"OpenKmsService":     protocol.CodeForbiddenOpened,
	"DeleteLoginProfile": protocol.CodeEntityNotExistUserLoginProfile,
	"UnbindMFADevice":    protocol.CodeEntityNotExistUserMFADevice,
}

// Values that the fixtures send.
const (
	testPolicy   = `{"Version":"1","Statement":[{"Effect":"Allow","Principal":{"RAM":["acs:ram::1:root"]},"Action":["kms:*"],"Resource":["*"]}]}`
	testDigest   = "LPJNul+wow4m6DsqxbninhsWHlwfp0JecwQzYpOLmCQ=" // SHA-256 of hello
	testMaterial = "0123456789abcdef0123456789abcdef"
)

func tagFixture(tb testing.TB, h *harness) params {
	return params{
		"RegionId":     testRegionID,
		"ResourceType": "key",
		"ResourceId.1": h.newKey(tb),
		"Tag.1.Key":    "team",
		"Tag.1.Value":  "orders",
	}
}

// pairFixture returns a fixture that creates an asymmetric key. The fixture returns the request parameters KeyId,
// KeyVersionId, Algorithm and DryRun, and any that the callback "more" adds.
func pairFixture(spec, usage, algorithm string, more func(testing.TB, *harness, params) params) fixture {
	return func(tb testing.TB, h *harness) params {
		key := h.newKeyOf(tb, spec, usage)
		p := params{"KeyId": key, "KeyVersionId": h.newestVersion(tb, key), "Algorithm": algorithm}
		maps.Copy(p, more(tb, h, p))
		return with(p, "DryRun", "false")
	}
}
