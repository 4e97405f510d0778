package actions_test

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"testing"

	"meridian/cluster/api"
	"meridian/cluster/api/actions"
	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/audit"
	"meridian/cluster/audit/auditlog"
	"meridian/cluster/audit/auditsearch"
	"meridian/cluster/node"
	"meridian/cluster/protocol"
	"meridian/cluster/protocol/rows"
	"meridian/crypto"
	"meridian/store/storepb"
	"meridian/store/storetest/tier"
)

// Each action is called three times: with a wrong secret, by a user without permissions, and by the root user. The test
// checks the action, the caller and the key in each audit record. An accepted write must be in the audit file
// "changes", and any other request in the file "uses". The harness checks the recorded outcome, as in every test.
func TestEveryActionIsAudited(t *testing.T) {
	tier.Slow(t)
	h := apitest.NewHarness(t, api.Limits{})
	unauthorized := h.NewUser(t)
	wrongSecret := *h
	wrongSecret.Secret = "anotherSecretThanTheRootHas00001"
	// These actions need real nodes, as do changes of membership. The fault injection tests check their records.
	needNodes := []string{"DescribeCluster", "DescribeKeyring", "SaveBackup"}
	for _, a := range apitest.AllActions() {
		t.Run(a.Name, func(t *testing.T) {
			p := apitest.With(apitest.FixtureOf(t, h, &a), "Reason", "ticket 7")
			record := h.LastAuditRecord(t, wrongSecret.Call(t, a.Name, p))
			if record.Action != apitest.NameOf(a.Name) || record.AccessKey != apitest.AccessKey {
				t.Errorf("with a wrong secret, the record is %s; want the action and the access key %s", record.Raw,
					apitest.AccessKey)
			}
			if record.Who+record.Reason+record.Key != "" {
				t.Errorf("with a wrong secret, the record is %s; want no caller, reason or key", record.Raw)
			}
			record = h.LastAuditRecord(t, unauthorized.Call(t, a.Name, p))
			if record.Action != apitest.NameOf(a.Name) || !strings.HasSuffix(record.Who, unauthorized.User) ||
				record.File != auditlog.Uses {
				t.Errorf("without permission, the record is %s; want the action and the user %s, in the file of uses",
					record.Raw, unauthorized.User)
			}
			if slices.Contains(needNodes, a.Name) || apitest.ForRootAlone(&a) && a.DryRun {
				return
			}
			var commands int
			h.Proposing = func(*storepb.Command) { commands++ }
			r := h.Call(t, a.Name, p)
			h.Proposing = nil
			records := apitest.AuditRecordsOf(t, h.Server, r)
			if len(records) != commands+1 {
				t.Fatalf("got %d records for %d commands; want one for each command and a final one", len(records), commands)
			}
			isChange := commands > 0 || a.Kind == protocol.KindWrite && r.Code == ""
			for _, record := range records {
				if record.Action != apitest.NameOf(a.Name) || record.Who != h.Identity.ARN ||
					record.Reason != "ticket 7" || record.From == "" {
					t.Errorf(`the record is %s; want the action, the caller, the reason "ticket 7" and a source address`, record.Raw)
				}
				if (record.File == auditlog.Changes) != isChange {
					t.Errorf("the record %s is in the file of %s; want it in the file of changes: %t", record.Raw, record.File, isChange)
				}
				checkSubject(t, &a, p, r, record)
			}
		})
	}
}

// checkSubject requires that the record of a successful call names the key, the key version that was used, and any
// user, policy or alias in the request.
func checkSubject(t *testing.T, a *actions.Action, p params, r apitest.Reply, l apitest.AuditRecord) {
	t.Helper()
	if r.Code != "" {
		return
	}
	onKey := len(a.Permissions) > 0 && a.Permissions[0].Resource == protocol.ResourceKey
	if key := p["KeyId"]; onKey && key != "" && !strings.Contains(l.Raw, `"key":"`+key+`"`) {
		t.Errorf("no key %s in %s", key, l.Raw)
	}
	if onKey && a.Kind == protocol.KindCrypto && !strings.Contains(l.Raw, `"version":"`+r.Text("KeyVersionId")) {
		t.Errorf("no version in %s", l.Raw)
	}
	named := func(s actions.ParamSpec) bool {
		return slices.Contains([]string{"UserName", "PolicyName", "AliasName"}, s.Name)
	}
	for _, spec := range a.Params {
		if value := p[spec.Name]; named(spec) && value != "" && !strings.Contains(l.Raw, `"`+value+`"`) {
			t.Errorf("no %s in %s", spec.Name, l.Raw)
		}
	}
}

// A request's audit record must exist before its Raft command is applied. The hook h.proposing checks that, because it
// runs just before. If the command's outcome stays unknown, the request's last record must say so.
func TestAuditRecordIsWrittenBeforeItsCommandIsProposed(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	key := h.NewKey(t)
	h.Proposing = func(c *storepb.Command) {
		records := apitest.AuditRecordsOf(t, h.Server,
			apitest.Reply{Header: http.Header{"X-Acs-Request-Id": {c.Origin.RequestId}}})
		if len(records) != 1 {
			t.Errorf("at the proposal, the request has the records %+v; want one", records)
			return
		}
		command := crypto.KeyID(c.Id).String()
		if got := records[0]; got.Command != command || got.Change != "DisableKey" || got.Key != key {
			t.Errorf("the record is %s; want the command %s, a DisableKey of key %s", got.Raw, command, key)
		}
	}
	h.OK(t, "DisableKey", params{"KeyId": key})
	h.ProposeErr = node.ErrOutcomeUnknown
	record := h.LastAuditRecord(t, h.Call(t, "DisableKey", params{"KeyId": key}))
	if record.Outcome != auditsearch.OutcomeUnknown {
		t.Errorf("the record is %s; want the outcome %s", record.Raw, auditsearch.OutcomeUnknown)
	}
}

// digest computes the keyed hash that the audit log records in place of a value of the encryption context.
func digest(tb testing.TB, h *apitest.Harness, name, value string) string {
	key, err := h.Keyring.Derive(crypto.PurposeDigest)
	if err != nil {
		tb.Fatal(err)
	}
	mac := hmac.New(sha256.New, key)
	mac.Write(slices.Concat([]byte{0, 0, 0, byte(len(name))}, []byte(name), []byte{0, 0, 0, byte(len(value))}, []byte(value)))
	return base64.RawURLEncoding.EncodeToString(mac.Sum(nil)[:15])
}

func TestAuditRecordNamesKeysAliasAndContextDigests(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	key, other := h.NewKey(t), h.NewKey(t)
	h.OK(t, "CreateAlias", params{"AliasName": "alias/pay", "KeyId": key})
	const odd = "\"\n\x1b<é" // a name in the encryption context that needs escaping
	digests := map[string]string{"customer": digest(t, h, "customer", "42"), odd: digest(t, h, odd, "")}
	context := `{"customer":"42","\"\n\u001b<é":""}`
	encrypted := h.OK(t, "Encrypt", params{"KeyId": "alias/pay", "Plaintext": "eA==", "EncryptionContext": context})
	version := encrypted.Text("KeyVersionId")
	blob := params{"CiphertextBlob": encrypted.Text("CiphertextBlob")}

	t.Run("Encrypt by alias", func(t *testing.T) {
		got := h.LastAuditRecord(t, encrypted)
		if got.Key != key || got.Version != version || got.Alias != "alias/pay" {
			t.Errorf("the record is %s; want key %s, version %s and alias/pay", got.Raw, key, version)
		}
		if !reflect.DeepEqual(got.Context, digests) {
			t.Errorf("the recorded context is %q, want %q", got.Context, digests)
		}
	})
	t.Run("failed Decrypt", func(t *testing.T) {
		r := h.Fails(t, protocol.CodeInvalidParameter, "Decrypt", apitest.With(blob, "EncryptionContext.customer", "42"))
		got := h.LastAuditRecord(t, r)
		if got.Key != key || got.Context["customer"] != digests["customer"] {
			t.Errorf("the record is %s; want key %s, and the digest %s for customer", got.Raw, key, digests["customer"])
		}
	})
	t.Run("ReEncrypt has both keys and contexts", func(t *testing.T) {
		moved := h.OK(t, "ReEncrypt", apitest.With(blob, "SourceEncryptionContext", context,
			"DestinationKeyId", other, "DestinationEncryptionContext", `{"customer":"43"}`))
		got := h.LastAuditRecord(t, moved)
		keys := []apitest.AuditRecordKey{{Key: key, Version: version}, {Key: other, Version: moved.Text("KeyVersionId")}}
		if !slices.Equal(got.Keys, keys) {
			t.Errorf("the recorded keys are %+v, want %+v", got.Keys, keys)
		}
		if !reflect.DeepEqual(got.SourceContext, digests) {
			t.Errorf("the recorded source context is %q, want %q", got.SourceContext, digests)
		}
		if want := digest(t, h, "customer", "43"); got.Context["customer"] != want {
			t.Errorf("the recorded context is %q, want the digest %s for customer", got.Context, want)
		}
	})
	t.Run("UpdateAlias has the new and the old key", func(t *testing.T) {
		got := h.LastAuditRecord(t, h.OK(t, "UpdateAlias", params{"AliasName": "alias/pay", "KeyId": other}))
		if want := []apitest.AuditRecordKey{{Key: other}, {Key: key}}; !slices.Equal(got.Keys, want) {
			t.Errorf("the recorded keys are %+v, want %+v", got.Keys, want)
		}
	})
	t.Run("CreateAccessKey has the new id", func(t *testing.T) {
		created := h.OK(t, "CreateAccessKey", params{"UserName": h.NewUser(t).User})
		want := created.Text("AccessKey.AccessKeyId")
		if got := h.LastAuditRecord(t, created); got.Made != want {
			t.Errorf("the record is %s; want it to name the new access key %s", got.Raw, want)
		}
	})
}

func TestRecordedReasonIsTruncatedAtItsLimit(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	longest := strings.Repeat("x", audit.MaxReasonBytes)
	for reason, want := range map[string]string{
		longest:           longest,
		longest + "y":     longest + "…",
		longest[1:] + "é": longest[1:] + "…",
		"a\n\"}\x1b":      "a\n\"}\x1b",
	} {
		if l := h.LastAuditRecord(t, h.Call(t, "ListKeys", params{"Reason": reason})); l.Reason != want {
			t.Errorf("the reason %.20q is recorded as %q, want %q", reason, l.Reason, want)
		}
	}
}

// ExportDataKeys gets five ciphertexts (rows): two of a key's first version, one of that version with a wrong context,
// one of its second version, and one of a disabled key. Its audit record must count the exported and the rejected rows
// of each key version.
func TestMigrationBatchHasOneRecordThatCountsRowsByKeyVersion(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	p := apitest.RowFixture("data-keys", nil)(t, h)
	key := p["KeyId"]
	firstVersion := h.NewestVersion(t, key)
	ofFirstVersion := apitest.Sealed{Blob: h.Encrypt(t, key, "x")}
	withWrongContext := apitest.Sealed{Blob: ofFirstVersion.Blob, Context: `{"a":"b"}`}

	secondVersion := h.OK(t, "CreateKeyVersion", params{"KeyId": key}).Text("KeyVersion.KeyVersionId")
	ofSecondVersion := apitest.Sealed{Blob: h.Encrypt(t, key, "x")}

	disabledKey := h.NewKey(t)
	ofDisabledKey := apitest.Sealed{Blob: h.Encrypt(t, disabledKey, "x")}
	h.OK(t, "DisableKey", params{"KeyId": disabledKey})

	// The batch's body is a public key followed by rows. Keep the fixture's public key, and replace the rows.
	publicKey := rows.NewReader([]byte(p[apitest.RowsParam])).Bytes()
	items := apitest.SealedBody(t, ofFirstVersion, ofDisabledKey, ofSecondVersion, ofFirstVersion, withWrongContext)
	p[apitest.RowsParam] = string(append(rows.AppendBytes(nil, publicKey), items...))
	// With this hook set, the server runs every read of the state twice. No row may be counted twice because of that.
	h.Again = func() {}

	got := h.LastAuditRecord(t, h.OK(t, "ExportDataKeys", p))
	wantKeys := []apitest.AuditRecordKey{
		{Key: key, Version: firstVersion, Rows: 2, Refused: 1},
		{Key: key, Version: secondVersion, Rows: 1},
		{Key: disabledKey, Refused: 1},
	}
	for _, want := range wantKeys {
		if !slices.Contains(got.Keys, want) {
			t.Errorf("the record is %s; want it to contain %+v", got.Raw, want)
		}
	}
	if len(got.Keys) != len(wantKeys) || got.Context != nil || got.Params["To"] != apitest.RegionID {
		t.Errorf("the record is %s; want %d keys, no context and To = %s", got.Raw, len(wantKeys), apitest.RegionID)
	}
}

func TestReplayedRequestIsRecordedWithoutACaller(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	h.Serve(t, h.Server, apitest.RequestStyles[0], h.RequestWithNonce("once-only-0123456789", "ListKeys", nil))
	replay := h.Serve(t, h.Server, apitest.RequestStyles[0], h.RequestWithNonce("once-only-0123456789", "ListKeys", nil))
	if got := h.LastAuditRecord(t, replay); got.Outcome != protocol.CodeSignatureNonceUsed || got.Who != "" {
		t.Errorf("the record is %s; want the outcome SignatureNonceUsed and no caller", got.Raw)
	}
}

// The audit log fails while UpdateKeyDescription is being applied, so the caller is told that the outcome is unknown.
// Afterwards the node must reject both writes and Decrypt, and report that it is not ready.
func TestNoRequestSucceedsWithoutItsAuditRecord(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	key := h.NewKey(t)
	blob := h.Encrypt(t, key, "hello")
	h.Proposing = func(*storepb.Command) { _ = h.Server.Parts().Config.Audit.Abort() }
	h.Call(t, "UpdateKeyDescription", params{"KeyId": key, "Description": "x"}).MessageContains(t, "unknown")

	h.Proposing = func(*storepb.Command) { t.Error("a command was proposed without an audit record") }
	h.Fails(t, protocol.CodeServiceUnavailableTemporary, "DisableKey", params{"KeyId": key})
	r := h.Fails(t, protocol.CodeServiceUnavailableTemporary, "Decrypt", params{"CiphertextBlob": blob})
	r.Omits(t, "aGVsbG8") // the plaintext "hello" in Base64
	if h.Server.Ready() == nil {
		t.Error("the node is ready although its audit log has failed")
	}
}

func TestAuditingAddsNoAllocation(t *testing.T) {
	if apitest.RaceEnabled {
		t.Skip("the race detector makes pools drop their contents")
	}
	h, _, calls := apitest.UsualCalls(t)
	without := h.OnNewNode(t, func(c *api.Config) { c.Audit = nil })
	apitest.UseNonces(t, h)
	apitest.UseNonces(t, without)
	for action, p := range calls {
		if on, off := apitest.MinAllocations(h, action, p), apitest.MinAllocations(without, action, p); on > off {
			t.Errorf("%s: %v allocations with an audit log; want at most the %v without one", action, on, off)
		}
	}
}
