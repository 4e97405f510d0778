package apitest

import (
	"fmt"
	"maps"
	"testing"

	"meridian/cluster/protocol"
)

// fixture prepares the state that an action needs, and returns valid parameters for the action, including all optional
// ones. Each call prepares new state, because some writes succeed only once.
type fixture func(tb testing.TB, h *Harness) Params

var fixtureCount int

// FreshAlias returns an alias that no test has used.
func FreshAlias() string {
	fixtureCount++
	return fmt.Sprintf("alias/conformance-%d", fixtureCount)
}

func keyFixture(state string, more ...string) fixture {
	return func(tb testing.TB, h *Harness) Params { return With(Params{"KeyId": h.KeyIn(tb, state)}, more...) }
}

// AliasFixture returns a fixture whose parameters are a new alias name and a new key. If the argument "exists" is true,
// the fixture creates that alias for the key. If "moved" is true, it replaces KeyId with a second new key, to which
// UpdateAlias can move the alias.
func AliasFixture(exists, moved bool) fixture {
	return func(tb testing.TB, h *Harness) Params {
		p := Params{"AliasName": FreshAlias(), "KeyId": h.NewKey(tb)}
		if exists {
			h.OK(tb, "CreateAlias", p)
		}
		if moved {
			p = With(p, "KeyId", h.NewKey(tb))
		}
		return p
	}
}

// Fixtures has one entry for each action of the KMS API. MoreFixtures covers the other APIs.
var Fixtures = map[string]fixture{
	"CreateKey": func(testing.TB, *Harness) Params {
		return Params{
			"Description": "orders", "KeySpec": "Aliyun_AES_256", "KeyUsage": "ENCRYPT/DECRYPT", "Origin": "Aliyun_KMS",
			"ProtectionLevel": "SOFTWARE", "EnableAutomaticRotation": "true", "RotationInterval": "30d",
			"Tags": `[{"TagKey":"team","TagValue":"orders"}]`, "KeyStorageMechanism": "any",
			"Policy": Policy,
		}
	},
	"DescribeKey": keyFixture("Enabled"),
	"ListKeys": func(testing.TB, *Harness) Params {
		return Params{"PageNumber": "1", "PageSize": "10", "Filters": `[]`}
	},
	"EnableKey":            keyFixture("Disabled", "Scope", "region"),
	"DisableKey":           keyFixture("Enabled", "Scope", "region"),
	"ScheduleKeyDeletion":  keyFixture("Enabled", "PendingWindowInDays", "7", "Scope", "region"),
	"CancelKeyDeletion":    keyFixture("PendingDeletion", "Scope", "region"),
	"UpdateKeyDescription": keyFixture("Enabled", "Description", "orders"),
	"CreateAlias":          AliasFixture(false, false),
	"UpdateAlias":          AliasFixture(true, true),
	"DeleteAlias": func(tb testing.TB, h *Harness) Params {
		return With(AliasFixture(true, false)(tb, h), "KeyId", "-")
	},
	"ListAliases": func(testing.TB, *Harness) Params { return Params{"PageNumber": "1", "PageSize": "10"} },
	"ListAliasesByKeyId": func(tb testing.TB, h *Harness) Params {
		p := AliasFixture(true, false)(tb, h)
		return Params{"KeyId": p["KeyId"], "PageNumber": "1", "PageSize": "10"}
	},
	"Encrypt": keyFixture("Enabled", "Plaintext", "aGVsbG8=", "EncryptionContext", `{"a":"b"}`, "DryRun", "false"),
	"Decrypt": func(tb testing.TB, h *Harness) Params {
		return Params{"CiphertextBlob": h.Encrypt(tb, h.NewKey(tb), "hello"), "EncryptionContext": "{}", "DryRun": "false"}
	},
	"GenerateDataKey": keyFixture("Enabled", "KeySpec", "AES_128", "NumberOfBytes", "24", "EncryptionContext",
		`{"a":"b"}`, "DryRun", "false"),
	"GenerateDataKeyWithoutPlaintext": keyFixture("Enabled", "KeySpec", "AES_128", "NumberOfBytes", "24", "EncryptionContext", `{"a":"b"}`,
		"DryRun", "false"),
	"ReEncrypt": func(tb testing.TB, h *Harness) Params {
		key := h.NewKey(tb)
		return Params{
			"CiphertextBlob": h.Encrypt(tb, key, "hello"), "SourceEncryptionContext": "{}",
			"DestinationKeyId": h.NewKey(tb), "DestinationEncryptionContext": `{"c":"d"}`, "SourceKeyId": key, "DryRun": "false",
		}
	},
	"DescribeRegions": func(testing.TB, *Harness) Params { return nil },
	"SetDeletionProtection": func(tb testing.TB, h *Harness) Params {
		key := h.NewKey(tb)
		return Params{
			"KeyId": key, "ProtectedResourceArn": h.OK(tb, "DescribeKey", Params{"KeyId": key}).Text("KeyMetadata.Arn"),
			"EnableDeletionProtection": "true", "DeletionProtectionDescription": "keep",
		}
	},
	"UpdateRotationPolicy": keyFixture("Enabled", "EnableAutomaticRotation", "true", "RotationInterval", "30d"),
	"CreateKeyVersion":     keyFixture("Enabled"),
	"DescribeKeyVersion": func(tb testing.TB, h *Harness) Params {
		key := h.NewKey(tb)
		return Params{"KeyId": key, "KeyVersionId": h.NewestVersion(tb, key)}
	},
	"ListKeyVersions": keyFixture("Enabled", "PageNumber", "1", "PageSize", "10"),
	"ExportDataKey": func(tb testing.TB, h *Harness) Params {
		return Params{
			"CiphertextBlob": h.Encrypt(tb, h.NewKey(tb), "hello"), "EncryptionContext": "{}", "DryRun": "false",
			"PublicKeyBlob": PublicKey(tb), "WrappingAlgorithm": "RSAES_OAEP_SHA_256", "WrappingKeySpec": "RSA_2048",
		}
	},
	"GenerateAndExportDataKey": func(tb testing.TB, h *Harness) Params {
		return Params{
			"KeyId": h.NewKey(tb), "KeySpec": "AES_128", "NumberOfBytes": "24", "EncryptionContext": `{"a":"b"}`, "DryRun": "false",
			"PublicKeyBlob": PublicKey(tb), "WrappingAlgorithm": "RSAES_OAEP_SHA_256", "WrappingKeySpec": "RSA_2048",
		}
	},
	"AsymmetricEncrypt": pairFixture("EC_SM2", UsageEncrypt, "SM2PKE", func(testing.TB, *Harness, Params) Params {
		return Params{"Plaintext": "aGVsbG8="}
	}),
	"AsymmetricDecrypt": pairFixture("EC_SM2", UsageEncrypt, "SM2PKE", func(tb testing.TB, h *Harness, p Params) Params {
		return Params{"CiphertextBlob": h.OK(tb, "AsymmetricEncrypt",
			With(p, "Plaintext", "aGVsbG8=")).Text("CiphertextBlob")}
	}),
	"AsymmetricSign": pairFixture("EC_P256", UsageSign, "ECDSA_SHA_256", func(testing.TB, *Harness, Params) Params {
		return Params{"Digest": Digest}
	}),
	"AsymmetricVerify": pairFixture("EC_P256", UsageSign, "ECDSA_SHA_256",
		func(tb testing.TB, h *Harness, p Params) Params {
			return Params{"Digest": Digest, "Value": h.OK(tb, "AsymmetricSign", With(p, "Digest", Digest)).Text("Value")}
		}),
	"GenerateMac": MacFixture,
	"VerifyMac":   MacFixture,
	"GetPublicKey": func(tb testing.TB, h *Harness) Params {
		key := h.NewKeyOf(tb, "EC_P256", "")
		return Params{"KeyId": key, "KeyVersionId": h.NewestVersion(tb, key), "DryRun": "false"}
	},
	"GetParametersForImport": keyFixture("PendingImport", "WrappingAlgorithm", "RSAES_OAEP_SHA_256", "WrappingKeySpec", "RSA_2048"),
	"ImportKeyMaterial": func(tb testing.TB, h *Harness) Params {
		return h.ImportParams(tb, h.KeyIn(tb, "PendingImport"), "RSAES_OAEP_SHA_256", Material, "KeyMaterialExpireUnix",
			"4102444800")
	},
	"DeleteKeyMaterial": func(tb testing.TB, h *Harness) Params { return Params{"KeyId": h.ImportedKey(tb)} },
	"TagResource":       keyFixture("Enabled", "Tags", `[{"TagKey":"team","TagValue":"orders"}]`),
	"UntagResource":     keyFixture("Enabled", "TagKeys", `["team"]`),
	"ListResourceTags": func(tb testing.TB, h *Harness) Params {
		key := h.NewKey(tb)
		h.OK(tb, "TagResource", Params{"KeyId": key, "Tags": `[{"TagKey":"team","TagValue":"orders"}]`})
		return Params{"KeyId": key}
	},
	"TagResources": TagFixture,
	"UntagResources": func(tb testing.TB, h *Harness) Params {
		return Params{"RegionId": RegionID, "ResourceType": "key", "ResourceId.1": h.NewKey(tb), "TagKey.1": "team",
			"All": "true"}
	},
	"ListTagResources": func(tb testing.TB, h *Harness) Params {
		p := TagFixture(tb, h)
		h.OK(tb, "TagResources", p)
		return p
	},
	"GetKeyPolicy":             keyFixture("Enabled", "PolicyName", "default"),
	"SetKeyPolicy":             keyFixture("Enabled", "PolicyName", "default", "Policy", Policy),
	"DescribeAccountKmsStatus": func(testing.TB, *Harness) Params { return nil },
	"OpenKmsService":           func(testing.TB, *Harness) Params { return nil },
	"GetRandomPassword": func(testing.TB, *Harness) Params {
		return Params{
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

// AlwaysRejected gives the error code of each action that never succeeds.
var AlwaysRejected = map[string]string{
	"OpenKmsService":     protocol.CodeForbiddenOpened,
	"DeleteLoginProfile": protocol.CodeEntityNotExistUserLoginProfile,
	"UnbindMFADevice":    protocol.CodeEntityNotExistUserMFADevice,
}

// Values that the fixtures send.
const (
	Policy   = `{"Version":"1","Statement":[{"Effect":"Allow","Principal":{"RAM":["acs:ram::1:root"]},"Action":["kms:*"],"Resource":["*"]}]}`
	Digest   = "LPJNul+wow4m6DsqxbninhsWHlwfp0JecwQzYpOLmCQ=" // SHA-256 of hello
	Material = "0123456789abcdef0123456789abcdef"
)

func TagFixture(tb testing.TB, h *Harness) Params {
	return Params{
		"RegionId":     RegionID,
		"ResourceType": "key",
		"ResourceId.1": h.NewKey(tb),
		"Tag.1.Key":    "team",
		"Tag.1.Value":  "orders",
	}
}

// pairFixture returns a fixture that creates an asymmetric key. The fixture returns the request parameters KeyId,
// KeyVersionId, Algorithm and DryRun, and any that the callback "more" adds.
func pairFixture(spec, usage, algorithm string, more func(testing.TB, *Harness, Params) Params) fixture {
	return func(tb testing.TB, h *Harness) Params {
		key := h.NewKeyOf(tb, spec, usage)
		p := Params{"KeyId": key, "KeyVersionId": h.NewestVersion(tb, key), "Algorithm": algorithm}
		maps.Copy(p, more(tb, h, p))
		return With(p, "DryRun", "false")
	}
}
