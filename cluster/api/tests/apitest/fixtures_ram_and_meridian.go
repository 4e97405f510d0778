package apitest

import (
	"strings"
	"testing"

	"meridian/cluster/api"
	"meridian/cluster/api/actions"
	"meridian/cluster/protocol"
	"meridian/cluster/protocol/rows"
	"meridian/crypto"
)

// UserFixture creates a user with an access key and a policy of two versions, the second of which is the default.
func UserFixture(more ...string) fixture {
	return func(tb testing.TB, h *Harness) Params {
		u := h.NewUser(tb, Allow("kms:ListKeys", "*"))
		u.May(tb, Allow("kms:ListAliases", "*"))
		return u.Named(more...)
	}
}

// trustFixture creates an OIDC issuer, and a user that accepts the issuer's tokens for one subject.
func trustFixture(more ...string) fixture {
	return func(tb testing.TB, h *Harness) Params {
		return h.NewWorkload(tb, PodSubject).Named(more...)
	}
}

// after returns a fixture that runs the given fixture, and then calls the given action with the resulting parameters.
func after(s fixture, action string) fixture {
	return func(tb testing.TB, h *Harness) Params {
		p := s(tb, h)
		h.OK(tb, action, p)
		return p
	}
}

func emptyFixture(testing.TB, *Harness) Params { return nil }

func newUserFixture(testing.TB, *Harness) Params {
	return Params{"UserName": FreshName(), "DisplayName": "Pay <&> 支付", "MobilePhone": "86-1", "Email": "a@b",
		"Comments": "none"}
}

func newPolicyFixture(testing.TB, *Harness) Params {
	return Params{"PolicyName": FreshName(), "PolicyType": "Custom", "Description": "any",
		"PolicyDocument": Document(Allow("kms:*", "*"))}
}

// RowFixture returns a fixture for one of the bulk migration actions, with a single row. If body is nil, the request is
// for ExportDataKeys. Otherwise the fixture first runs that export, and calls body to build the next request from the
// exported message.
//
// The returned parameters include KeyId only to tell the tests which key the row uses. The server ignores it.
func RowFixture(carries string, body func(tb testing.TB, message []byte, key string, row Sealed) []byte) fixture {
	return func(tb testing.TB, h *Harness) Params {
		if h.Call(tb, "GetTransportKey", nil).Code != "" {
			h.OK(tb, "RotateTransportKey", nil)
		}
		key := h.NewKey(tb)
		public := Unb64(tb, h.OK(tb, "GetTransportKey", nil).Text("PublicKey"))
		row := Sealed{h.Encrypt(tb, key, "x"), ``}
		p := Params{"KeyId": key, "From": RegionID, "To": RegionID, "TransportKeyVersion": "1", "Carries": carries}
		p[RowsParam] = string(append(rows.AppendBytes(nil, public), SealedBody(tb, row)...))
		if body != nil {
			p[RowsParam] = string(body(tb, rows.NewReader([]byte(h.OK(tb, "ExportDataKeys", p).Raw)).Message(), key, row))
		}
		return p
	}
}

func MacFixture(tb testing.TB, h *Harness) Params {
	p := Params{"KeyId": h.NewKeyOf(tb, "HMAC_256", ""), "Message": B64("message")}
	return With(p, "Mac", h.OK(tb, "GenerateMac", p).Text("Mac"))
}

// linkFixture creates a key, and a second region to which the harness's region can replicate keys.
func linkFixture(tb testing.TB, h *Harness) Params {
	other := NewPeer(tb, FreshName(), api.Limits{})
	Link(tb, AsPeer(tb, h), other)
	return Params{"KeyId": h.NewKey(tb), "Region": other.ID}
}

// MoreFixtures has the fixtures of RAM, STS and Meridian's own actions. A fixture prepares a valid call of an action,
// and returns its parameters. An action that only root may call needs a fixture only if its permission check reads the
// region's state. For the other such actions, FixtureOf makes up parameters.
var MoreFixtures = map[string]fixture{
	"CreateUser":              newUserFixture,
	"GetUser":                 UserFixture(),
	"UpdateUser":              UserFixture("NewComments", "other"),
	"ListUsers":               UserFixture(),
	"DeleteUser":              after(newUserFixture, "CreateUser"),
	"ListGroupsForUser":       UserFixture(),
	"DeleteLoginProfile":      UserFixture(),
	"UnbindMFADevice":         UserFixture(),
	"CreateAccessKey":         UserFixture(),
	"ListAccessKeys":          UserFixture(),
	"UpdateAccessKey":         UserFixture("Status", "Inactive"),
	"DeleteAccessKey":         UserFixture(),
	"GetAccessKeyLastUsed":    UserFixture(),
	"CreatePolicy":            newPolicyFixture,
	"GetPolicy":               UserFixture(),
	"ListPolicies":            UserFixture(),
	"DeletePolicy":            after(newPolicyFixture, "CreatePolicy"),
	"CreatePolicyVersion":     after(newPolicyFixture, "CreatePolicy"),
	"GetPolicyVersion":        UserFixture("VersionId", "v1"),
	"ListPolicyVersions":      UserFixture(),
	"SetDefaultPolicyVersion": UserFixture("VersionId", "v1"),
	"DeletePolicyVersion":     UserFixture("VersionId", "v1"),
	"AttachPolicyToUser":      after(UserFixture(), "DetachPolicyFromUser"),
	"DetachPolicyFromUser":    UserFixture(),
	"ListPoliciesForUser":     UserFixture(),
	"ListEntitiesForPolicy":   UserFixture(),
	"UpdatePolicyDescription": UserFixture("NewDescription", "other"),
	"GetCallerIdentity":       emptyFixture,

	"ListTagResources@" + protocol.RAMVersion: emptyFixture,

	"CheckPolicy":     UserFixture("Change", "Detach"),
	"RestrictUser":    UserFixture("Status", "Inactive"),
	"DescribeKeyUse":  keyFixture("Enabled", "WithPolicies", "true", "WithDays", "true"),
	"KeepKeyDisabled": keyFixture("PendingDeletion", "Scope", "region"),
	"ExplainRefusal": func(tb testing.TB, h *Harness) Params {
		return Params{"Request": h.NewUser(tb).Fails(tb, Forbidden, "ListKeys", nil).Text("RequestId")}
	},
	"GetTransportKey": func(tb testing.TB, h *Harness) Params {
		return With(RowFixture("", nil)(tb, h), RowsParam, "-", "KeyId", "-")
	},
	"ExportDataKeys": RowFixture("data-keys", nil),
	"ImportDataKeys": RowFixture("data-keys", func(tb testing.TB, message []byte, key string, _ Sealed) []byte {
		return ImportBody(tb, message, SealedFor{key, ``})
	}),
	"TagDataKeys": RowFixture("tags", func(tb testing.TB, message []byte, _ string, row Sealed) []byte {
		return append(rows.AppendMessage(nil, message), SealedBody(tb, row)...)
	}),
	// These parameters have no KeyId, because the permission to search covers the whole audit log.
	"SearchAuditTrail": func(testing.TB, *Harness) Params {
		return Params{"Who": "root", "Since": "2026-01-01T00:00:00Z"}
	},
	"RecordReport":         func(testing.TB, *Harness) Params { return Params{"Digest": strings.Repeat("0f", 32)} },
	"GetAuditCheckpoints":  emptyFixture,
	"CheckPermissions":     func(testing.TB, *Harness) Params { return Params{"CheckedAction": "CreateKey"} },
	"ReplicateKey":         linkFixture,
	"RemoveKeyReplica":     after(linkFixture, "ReplicateKey"),
	"UpdatePrimaryRegion":  after(linkFixture, "ReplicateKey"),
	"DescribeKeyReplicas":  keyFixture("Enabled"),
	"ListReplicatedKeys":   emptyFixture,
	"ListRemainingCopies":  linkFixture,
	"DescribePair":         emptyFixture,
	"DescribeKeys":         emptyFixture,
	"DescribeFeatureLevel": emptyFixture,
	OwnGenerateMac:         MacFixture,
	OwnVerifyMac:           MacFixture,
	"DeriveSharedSecret": func(tb testing.TB, h *Harness) Params {
		key := h.NewKeyOf(tb, "EC_P256", crypto.UsageKeyAgreement)
		peer := MustGenerate(tb, crypto.AlgorithmECP256)
		return Params{"KeyId": key, "KeyVersionId": h.NewestVersion(tb, key), "PublicKey": B64(string(peer.Public().DER()))}
	},
	"Encapsulate":                         EncapsulationFixture,
	"Decapsulate":                         DecapsulationFixture,
	"GenerateDataKeyPair":                 keyFixture("Enabled", "KeyPairSpec", "EC_P256", "EncryptionContext", `{"a":"b"}`),
	"GenerateDataKeyPairWithoutPlaintext": keyFixture("Enabled", "KeyPairSpec", "EC_P256"),
	"GenerateRandom":                      func(testing.TB, *Harness) Params { return Params{"NumberOfBytes": "16"} },
	"ListTrustedRegions":                  emptyFixture,
	"DescribeCluster":                     emptyFixture,
	"DescribeStatus":                      emptyFixture,
	"ScanKeys":                            emptyFixture,
	"SearchKeys":                          emptyFixture,
	"ListKeyUsers":                        keyFixture("Enabled"),
	"DescribeUsers":                       UserFixture(),
	"DescribeKeyring":                     emptyFixture,
	"ListIssuers":                         trustFixture(),
	"AddUserTrust":                        trustFixture("Subject", OtherSubject, "MaxSessionDuration", "900"),
	"RemoveUserTrust":                     trustFixture(),
	"ListUserTrusts":                      trustFixture(),
	"EndUserSessions":                     trustFixture("NewSecrets", "true"),
	"SetUserGrant":                        trustFixture("Grant", "operate", "Granted", "true"),
	"UnlockPeople":                        after(trustFixture("People", People("eve")), "LockOutPeople"),
	"LockOutPeople":                       trustFixture("People", People("eve")),
	"ListLockOuts":                        trustFixture(),
	"ListCreatedCredentials":              trustFixture("People", People("eve")),
	"SaveBackup":                          func(testing.TB, *Harness) Params { return Params{"AllowStale": "true"} },
}

// ForRootAlone reports whether an action is reserved for the root user.
func ForRootAlone(a *actions.Action) bool {
	return len(a.Permissions) > 0 && a.Permissions[0].Resource == protocol.ResourceRegion
}

// FixtureOf returns parameters for any action. If the action is reserved for root and has no fixture, FixtureOf makes
// up values that pass validation, but with which the call need not succeed.
func FixtureOf(tb testing.TB, h *Harness, a *actions.Action) Params {
	tb.Helper()
	for _, all := range []map[string]fixture{Fixtures, MoreFixtures} {
		if s := all[a.Name]; s != nil {
			return s(tb, h.Root())
		}
	}
	if !ForRootAlone(a) {
		tb.Fatalf("%s has no fixture", a.Name)
	}
	p := Params{}
	for _, spec := range a.Params {
		if spec.Required && spec.Enum != nil {
			p[spec.Name] = spec.Enum[0]
		} else if spec.Required && spec.Type == actions.TypeBase64 && spec.Min > 0 {
			p[spec.Name] = B64(strings.Repeat("x", int(spec.Min)))
		} else if spec.Required && spec.Type == actions.TypeBoolean {
			p[spec.Name] = "true"
		} else if spec.Required {
			p[spec.Name] = "1111" // valid as a string, as a number and as Base64
		}
	}
	if a.TakesRows {
		p[RowsParam] = "rows"
	}
	return p
}

// EncapsulationFixture creates an ML-KEM key, and returns the parameters that name it.
func EncapsulationFixture(tb testing.TB, h *Harness) Params {
	key := h.NewKeyOf(tb, "ML_KEM_768", "")
	return Params{"KeyId": key, "KeyVersionId": h.NewestVersion(tb, key)}
}

// DecapsulationFixture is like EncapsulationFixture, and adds a ciphertext.
func DecapsulationFixture(tb testing.TB, h *Harness) Params {
	p := EncapsulationFixture(tb, h)
	return With(p, "CiphertextBlob", h.OK(tb, "Encapsulate", p).Text("CiphertextBlob"))
}
