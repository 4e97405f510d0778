package api

import (
	"strings"
	"testing"

	"meridian/cluster/api/actions"
	"meridian/cluster/protocol"
	"meridian/cluster/protocol/rows"
	"meridian/crypto"
)

// userFixture creates a user with an access key and a policy of two versions, the second of which is the default.
func userFixture(more ...string) fixture {
	return func(tb testing.TB, h *harness) params {
		u := h.newUser(tb, allow("kms:ListKeys", "*"))
		u.may(tb, allow("kms:ListAliases", "*"))
		return u.named(more...)
	}
}

// trustFixture creates an OIDC issuer, and a user that accepts the issuer's tokens for one subject.
func trustFixture(more ...string) fixture {
	return func(tb testing.TB, h *harness) params {
		return h.newWorkload(tb, podSubject).named(more...)
	}
}

// after returns a fixture that runs the given fixture, and then calls the given action with the resulting parameters.
func after(s fixture, action string) fixture {
	return func(tb testing.TB, h *harness) params {
		p := s(tb, h)
		h.ok(tb, action, p)
		return p
	}
}

func emptyFixture(testing.TB, *harness) params { return nil }

func newUserFixture(testing.TB, *harness) params {
	return params{"UserName": freshName(), "DisplayName": "Pay <&> 支付", "MobilePhone": "86-1", "Email": "a@b", "Comments": "none"}
}

func newPolicyFixture(testing.TB, *harness) params {
	return params{"PolicyName": freshName(), "PolicyType": "Custom", "Description": "any", "PolicyDocument": document(allow("kms:*", "*"))}
}

// rowFixture returns a fixture for one of the bulk migration actions, with a single row. If body is nil, the request is
// for ExportDataKeys. Otherwise the fixture first runs that export, and calls body to build the next request from the
// exported message.
//
// The returned parameters include KeyId only to tell the tests which key the row uses. The server ignores it.
func rowFixture(carries string, body func(tb testing.TB, message []byte, key string, row sealed) []byte) fixture {
	return func(tb testing.TB, h *harness) params {
		if h.call(tb, "GetTransportKey", nil).code != "" {
			h.ok(tb, "RotateTransportKey", nil)
		}
		key := h.newKey(tb)
		public := unb64(tb, h.ok(tb, "GetTransportKey", nil).text("PublicKey"))
		row := sealed{h.encrypt(tb, key, "x"), ``}
		p := params{"KeyId": key, "From": testRegionID, "To": testRegionID, "TransportKeyVersion": "1", "Carries": carries}
		p[rowsParam] = string(append(rows.AppendBytes(nil, public), sealedBody(tb, row)...))
		if body != nil {
			p[rowsParam] = string(body(tb, rows.NewReader([]byte(h.ok(tb, "ExportDataKeys", p).raw)).Message(), key, row))
		}
		return p
	}
}

func macFixture(tb testing.TB, h *harness) params {
	p := params{"KeyId": h.newKeyOf(tb, "HMAC_256", ""), "Message": b64("message")}
	return with(p, "Mac", h.ok(tb, "GenerateMac", p).text("Mac"))
}

// linkFixture creates a key, and a second region to which the harness's region can replicate keys.
func linkFixture(tb testing.TB, h *harness) params {
	other := newPeer(tb, freshName(), Limits{})
	link(tb, asPeer(tb, h), other)
	return params{"KeyId": h.newKey(tb), "Region": other.id}
}

// moreFixtures has the fixtures of RAM, STS and Meridian's own actions. A fixture prepares a valid call of an action,
// and returns its parameters. An action that only root may call needs a fixture only if its permission check reads the
// region's state. For the other such actions, fixtureOf makes up parameters.
var moreFixtures = map[string]fixture{
	"CreateUser":              newUserFixture,
	"GetUser":                 userFixture(),
	"UpdateUser":              userFixture("NewComments", "other"),
	"ListUsers":               userFixture(),
	"DeleteUser":              after(newUserFixture, "CreateUser"),
	"ListGroupsForUser":       userFixture(),
	"DeleteLoginProfile":      userFixture(),
	"UnbindMFADevice":         userFixture(),
	"CreateAccessKey":         userFixture(),
	"ListAccessKeys":          userFixture(),
	"UpdateAccessKey":         userFixture("Status", "Inactive"),
	"DeleteAccessKey":         userFixture(),
	"GetAccessKeyLastUsed":    userFixture(),
	"CreatePolicy":            newPolicyFixture,
	"GetPolicy":               userFixture(),
	"ListPolicies":            userFixture(),
	"DeletePolicy":            after(newPolicyFixture, "CreatePolicy"),
	"CreatePolicyVersion":     after(newPolicyFixture, "CreatePolicy"),
	"GetPolicyVersion":        userFixture("VersionId", "v1"),
	"ListPolicyVersions":      userFixture(),
	"SetDefaultPolicyVersion": userFixture("VersionId", "v1"),
	"DeletePolicyVersion":     userFixture("VersionId", "v1"),
	"AttachPolicyToUser":      after(userFixture(), "DetachPolicyFromUser"),
	"DetachPolicyFromUser":    userFixture(),
	"ListPoliciesForUser":     userFixture(),
	"ListEntitiesForPolicy":   userFixture(),
	"UpdatePolicyDescription": userFixture("NewDescription", "other"),
	"GetCallerIdentity":       emptyFixture,

	"ListTagResources@" + protocol.RAMVersion: emptyFixture,

	"CheckPolicy":     userFixture("Change", "Detach"),
	"RestrictUser":    userFixture("Status", "Inactive"),
	"DescribeKeyUse":  keyFixture("Enabled", "WithPolicies", "true", "WithDays", "true"),
	"KeepKeyDisabled": keyFixture("PendingDeletion", "Scope", "region"),
	"ExplainRefusal": func(tb testing.TB, h *harness) params {
		return params{"Request": h.newUser(tb).fails(tb, forbidden, "ListKeys", nil).text("RequestId")}
	},
	"GetTransportKey": func(tb testing.TB, h *harness) params {
		return with(rowFixture("", nil)(tb, h), rowsParam, "-", "KeyId", "-")
	},
	"ExportDataKeys": rowFixture("data-keys", nil),
	"ImportDataKeys": rowFixture("data-keys", func(tb testing.TB, message []byte, key string, _ sealed) []byte {
		return importBody(tb, message, sealedFor{key, ``})
	}),
	"TagDataKeys": rowFixture("tags", func(tb testing.TB, message []byte, _ string, row sealed) []byte {
		return append(rows.AppendMessage(nil, message), sealedBody(tb, row)...)
	}),
	// These parameters have no KeyId, because the permission to search covers the whole audit log.
	"SearchAuditTrail": func(testing.TB, *harness) params {
		return params{"Who": "root", "Since": "2026-01-01T00:00:00Z"}
	},
	"RecordReport":         func(testing.TB, *harness) params { return params{"Digest": strings.Repeat("0f", 32)} },
	"GetAuditCheckpoints":  emptyFixture,
	"CheckPermissions":     func(testing.TB, *harness) params { return params{"CheckedAction": "CreateKey"} },
	"ReplicateKey":         linkFixture,
	"RemoveKeyReplica":     after(linkFixture, "ReplicateKey"),
	"UpdatePrimaryRegion":  after(linkFixture, "ReplicateKey"),
	"DescribeKeyReplicas":  keyFixture("Enabled"),
	"ListReplicatedKeys":   emptyFixture,
	"ListRemainingCopies":  linkFixture,
	"DescribePair":         emptyFixture,
	"DescribeKeys":         emptyFixture,
	"DescribeFeatureLevel": emptyFixture,
	ownGenerateMac:         macFixture,
	ownVerifyMac:           macFixture,
	"DeriveSharedSecret": func(tb testing.TB, h *harness) params {
		key := h.newKeyOf(tb, "EC_P256", crypto.UsageKeyAgreement)
		peer := mustGenerate(tb, crypto.AlgorithmECP256)
		return params{"KeyId": key, "KeyVersionId": h.newestVersion(tb, key), "PublicKey": b64(string(peer.Public().DER()))}
	},
	"GenerateDataKeyPair":                 keyFixture("Enabled", "KeyPairSpec", "EC_P256", "EncryptionContext", `{"a":"b"}`),
	"GenerateDataKeyPairWithoutPlaintext": keyFixture("Enabled", "KeyPairSpec", "EC_P256"),
	"GenerateRandom":                      func(testing.TB, *harness) params { return params{"NumberOfBytes": "16"} },
	"ListTrustedRegions":                  emptyFixture,
	"DescribeCluster":                     emptyFixture,
	"DescribeStatus":                      emptyFixture,
	"ScanKeys":                            emptyFixture,
	"SearchKeys":                          emptyFixture,
	"ListKeyUsers":                        keyFixture("Enabled"),
	"DescribeUsers":                       userFixture(),
	"DescribeKeyring":                     emptyFixture,
	"ListIssuers":                         trustFixture(),
	"AddUserTrust":                        trustFixture("Subject", otherSubject, "MaxSessionDuration", "900"),
	"RemoveUserTrust":                     trustFixture(),
	"ListUserTrusts":                      trustFixture(),
	"EndUserSessions":                     trustFixture("NewSecrets", "true"),
	"SetUserGrant":                        trustFixture("Grant", "operate", "Granted", "true"),
	"UnlockPeople":                        after(trustFixture("People", people("eve")), "LockOutPeople"),
	"LockOutPeople":                       trustFixture("People", people("eve")),
	"ListLockOuts":                        trustFixture(),
	"ListCreatedCredentials":              trustFixture("People", people("eve")),
	"SaveBackup":                          func(testing.TB, *harness) params { return params{"AllowStale": "true"} },
}

// forRootAlone reports whether an action is reserved for the root user.
func forRootAlone(a *actions.Action) bool {
	return len(a.Permissions) > 0 && a.Permissions[0].Resource == protocol.ResourceRegion
}

// fixtureOf returns parameters for any action. If the action is reserved for root and has no fixture, fixtureOf makes
// up values that pass validation, but with which the call need not succeed.
func fixtureOf(tb testing.TB, h *harness, a *actions.Action) params {
	tb.Helper()
	for _, all := range []map[string]fixture{fixtures, moreFixtures} {
		if s := all[a.Name]; s != nil {
			return s(tb, h.root())
		}
	}
	if !forRootAlone(a) {
		tb.Fatalf("%s has no fixture", a.Name)
	}
	p := params{}
	for _, spec := range a.Params {
		if spec.Required && spec.Enum != nil {
			p[spec.Name] = spec.Enum[0]
		} else if spec.Required && spec.Type == actions.TypeBase64 && spec.Min > 0 {
			p[spec.Name] = b64(strings.Repeat("x", int(spec.Min)))
		} else if spec.Required && spec.Type == actions.TypeBoolean {
			p[spec.Name] = "true"
		} else if spec.Required {
			p[spec.Name] = "1111" // valid as a string, as a number and as Base64
		}
	}
	if a.TakesRows {
		p[rowsParam] = "rows"
	}
	return p
}
