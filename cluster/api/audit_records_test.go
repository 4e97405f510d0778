package api

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"testing"

	"meridian/cluster/api/actions"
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

func (h *harness) lastAuditRecord(tb testing.TB, r reply) auditRecord {
	tb.Helper()
	records := auditRecordsOf(tb, h.server, r)
	if len(records) == 0 {
		tb.Fatalf("the audit log has no record for the response %s", r.raw)
	}
	return records[len(records)-1]
}

// Each action is called three times: with a wrong secret, by a user without permissions, and by the root user. The test
// checks the action, the caller and the key in each audit record. An accepted write must be in the audit file
// "changes", and any other request in the file "uses". The harness checks the recorded outcome, as in every test.
func TestEveryActionIsAudited(t *testing.T) {
	tier.Slow(t)
	h := newHarness(t, Limits{})
	unauthorized := h.newUser(t)
	wrongSecret := *h
	wrongSecret.secret = "anotherSecretThanTheRootHas00001"
	// These actions need real nodes, as do changes of membership. The fault injection tests check their records.
	needNodes := []string{"DescribeCluster", "DescribeKeyring", "SaveBackup"}
	for _, a := range allActions() {
		t.Run(a.Name, func(t *testing.T) {
			p := with(fixtureOf(t, h, &a), "Reason", "ticket 7")
			record := h.lastAuditRecord(t, wrongSecret.call(t, a.Name, p))
			if record.Action != nameOf(a.Name) || record.AccessKey != testAccessKey {
				t.Errorf("with a wrong secret, the record is %s; want the action and the access key %s", record.Raw, testAccessKey)
			}
			if record.Who+record.Reason+record.Key != "" {
				t.Errorf("with a wrong secret, the record is %s; want no caller, reason or key", record.Raw)
			}
			record = h.lastAuditRecord(t, unauthorized.call(t, a.Name, p))
			if record.Action != nameOf(a.Name) || !strings.HasSuffix(record.Who, unauthorized.user) || record.File != auditlog.Uses {
				t.Errorf("without permission, the record is %s; want the action and the user %s, in the file of uses",
					record.Raw, unauthorized.user)
			}
			if slices.Contains(needNodes, a.Name) || forRootAlone(&a) && a.DryRun {
				return
			}
			var commands int
			h.proposing = func(*storepb.Command) { commands++ }
			r := h.call(t, a.Name, p)
			h.proposing = nil
			records := auditRecordsOf(t, h.server, r)
			if len(records) != commands+1 {
				t.Fatalf("got %d records for %d commands; want one for each command and a final one", len(records), commands)
			}
			isChange := commands > 0 || a.Kind == protocol.KindWrite && r.code == ""
			for _, record := range records {
				if record.Action != nameOf(a.Name) || record.Who != h.identity.ARN || record.Reason != "ticket 7" || record.From == "" {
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
func checkSubject(t *testing.T, a *actions.Action, p params, r reply, l auditRecord) {
	t.Helper()
	if r.code != "" {
		return
	}
	onKey := len(a.Permissions) > 0 && a.Permissions[0].Resource == protocol.ResourceKey
	if key := p["KeyId"]; onKey && key != "" && !strings.Contains(l.Raw, `"key":"`+key+`"`) {
		t.Errorf("no key %s in %s", key, l.Raw)
	}
	if onKey && a.Kind == protocol.KindCrypto && !strings.Contains(l.Raw, `"version":"`+r.text("KeyVersionId")) {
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
	h := newHarness(t, Limits{})
	key := h.newKey(t)
	h.proposing = func(c *storepb.Command) {
		records := auditRecordsOf(t, h.server, reply{header: http.Header{"X-Acs-Request-Id": {c.Origin.RequestId}}})
		if len(records) != 1 {
			t.Errorf("at the proposal, the request has the records %+v; want one", records)
			return
		}
		command := crypto.KeyID(c.Id).String()
		if got := records[0]; got.Command != command || got.Change != "DisableKey" || got.Key != key {
			t.Errorf("the record is %s; want the command %s, a DisableKey of key %s", got.Raw, command, key)
		}
	}
	h.ok(t, "DisableKey", params{"KeyId": key})
	h.proposeErr = node.ErrOutcomeUnknown
	record := h.lastAuditRecord(t, h.call(t, "DisableKey", params{"KeyId": key}))
	if record.Outcome != auditsearch.OutcomeUnknown {
		t.Errorf("the record is %s; want the outcome %s", record.Raw, auditsearch.OutcomeUnknown)
	}
}

// digest computes the keyed hash that the audit log records in place of a value of the encryption context.
func (h *harness) digest(tb testing.TB, name, value string) string {
	key, err := h.keyring.Derive(crypto.PurposeDigest)
	if err != nil {
		tb.Fatal(err)
	}
	mac := hmac.New(sha256.New, key)
	mac.Write(slices.Concat([]byte{0, 0, 0, byte(len(name))}, []byte(name), []byte{0, 0, 0, byte(len(value))}, []byte(value)))
	return base64.RawURLEncoding.EncodeToString(mac.Sum(nil)[:15])
}

func TestAuditRecordNamesKeysAliasAndContextDigests(t *testing.T) {
	h := newHarness(t, Limits{})
	key, other := h.newKey(t), h.newKey(t)
	h.ok(t, "CreateAlias", params{"AliasName": "alias/pay", "KeyId": key})
	const odd = "\"\n\x1b<é" // a name in the encryption context that needs escaping
	digests := map[string]string{"customer": h.digest(t, "customer", "42"), odd: h.digest(t, odd, "")}
	context := `{"customer":"42","\"\n\u001b<é":""}`
	encrypted := h.ok(t, "Encrypt", params{"KeyId": "alias/pay", "Plaintext": "eA==", "EncryptionContext": context})
	version := encrypted.text("KeyVersionId")
	blob := params{"CiphertextBlob": encrypted.text("CiphertextBlob")}

	t.Run("Encrypt by alias", func(t *testing.T) {
		got := h.lastAuditRecord(t, encrypted)
		if got.Key != key || got.Version != version || got.Alias != "alias/pay" {
			t.Errorf("the record is %s; want key %s, version %s and alias/pay", got.Raw, key, version)
		}
		if !reflect.DeepEqual(got.Context, digests) {
			t.Errorf("the recorded context is %q, want %q", got.Context, digests)
		}
	})
	t.Run("failed Decrypt", func(t *testing.T) {
		r := h.fails(t, protocol.CodeInvalidParameter, "Decrypt", with(blob, "EncryptionContext.customer", "42"))
		got := h.lastAuditRecord(t, r)
		if got.Key != key || got.Context["customer"] != digests["customer"] {
			t.Errorf("the record is %s; want key %s, and the digest %s for customer", got.Raw, key, digests["customer"])
		}
	})
	t.Run("ReEncrypt has both keys and contexts", func(t *testing.T) {
		moved := h.ok(t, "ReEncrypt", with(blob, "SourceEncryptionContext", context,
			"DestinationKeyId", other, "DestinationEncryptionContext", `{"customer":"43"}`))
		got := h.lastAuditRecord(t, moved)
		keys := []auditRecordKey{{Key: key, Version: version}, {Key: other, Version: moved.text("KeyVersionId")}}
		if !slices.Equal(got.Keys, keys) {
			t.Errorf("the recorded keys are %+v, want %+v", got.Keys, keys)
		}
		if !reflect.DeepEqual(got.SourceContext, digests) {
			t.Errorf("the recorded source context is %q, want %q", got.SourceContext, digests)
		}
		if want := h.digest(t, "customer", "43"); got.Context["customer"] != want {
			t.Errorf("the recorded context is %q, want the digest %s for customer", got.Context, want)
		}
	})
	t.Run("UpdateAlias has the new and the old key", func(t *testing.T) {
		got := h.lastAuditRecord(t, h.ok(t, "UpdateAlias", params{"AliasName": "alias/pay", "KeyId": other}))
		if want := []auditRecordKey{{Key: other}, {Key: key}}; !slices.Equal(got.Keys, want) {
			t.Errorf("the recorded keys are %+v, want %+v", got.Keys, want)
		}
	})
	t.Run("CreateAccessKey has the new id", func(t *testing.T) {
		created := h.ok(t, "CreateAccessKey", params{"UserName": h.newUser(t).user})
		want := created.text("AccessKey.AccessKeyId")
		if got := h.lastAuditRecord(t, created); got.Made != want {
			t.Errorf("the record is %s; want it to name the new access key %s", got.Raw, want)
		}
	})
}

func TestRecordedReasonIsTruncatedAtItsLimit(t *testing.T) {
	h := newHarness(t, Limits{})
	longest := strings.Repeat("x", audit.MaxReasonBytes)
	for reason, want := range map[string]string{
		longest:           longest,
		longest + "y":     longest + "…",
		longest[1:] + "é": longest[1:] + "…",
		"a\n\"}\x1b":      "a\n\"}\x1b",
	} {
		if l := h.lastAuditRecord(t, h.call(t, "ListKeys", params{"Reason": reason})); l.Reason != want {
			t.Errorf("the reason %.20q is recorded as %q, want %q", reason, l.Reason, want)
		}
	}
}

// ExportDataKeys gets five ciphertexts (rows): two of a key's first version, one of that version with a wrong context,
// one of its second version, and one of a disabled key. Its audit record must count the exported and the rejected rows
// of each key version.
func TestMigrationBatchHasOneRecordThatCountsRowsByKeyVersion(t *testing.T) {
	h := newHarness(t, Limits{})
	p := rowFixture("data-keys", nil)(t, h)
	key := p["KeyId"]
	firstVersion := h.newestVersion(t, key)
	ofFirstVersion := sealed{blob: h.encrypt(t, key, "x")}
	withWrongContext := sealed{blob: ofFirstVersion.blob, context: `{"a":"b"}`}

	secondVersion := h.ok(t, "CreateKeyVersion", params{"KeyId": key}).text("KeyVersion.KeyVersionId")
	ofSecondVersion := sealed{blob: h.encrypt(t, key, "x")}

	disabledKey := h.newKey(t)
	ofDisabledKey := sealed{blob: h.encrypt(t, disabledKey, "x")}
	h.ok(t, "DisableKey", params{"KeyId": disabledKey})

	// The batch's body is a public key followed by rows. Keep the fixture's public key, and replace the rows.
	publicKey := rows.NewReader([]byte(p[rowsParam])).Bytes()
	items := sealedBody(t, ofFirstVersion, ofDisabledKey, ofSecondVersion, ofFirstVersion, withWrongContext)
	p[rowsParam] = string(append(rows.AppendBytes(nil, publicKey), items...))
	// With this hook set, the server runs every read of the state twice. No row may be counted twice because of that.
	h.again = func() {}

	got := h.lastAuditRecord(t, h.ok(t, "ExportDataKeys", p))
	wantKeys := []auditRecordKey{
		{Key: key, Version: firstVersion, Rows: 2, Refused: 1},
		{Key: key, Version: secondVersion, Rows: 1},
		{Key: disabledKey, Refused: 1},
	}
	for _, want := range wantKeys {
		if !slices.Contains(got.Keys, want) {
			t.Errorf("the record is %s; want it to contain %+v", got.Raw, want)
		}
	}
	if len(got.Keys) != len(wantKeys) || got.Context != nil || got.Params["To"] != testRegionID {
		t.Errorf("the record is %s; want %d keys, no context and To = %s", got.Raw, len(wantKeys), testRegionID)
	}
}

func TestReplayedRequestIsRecordedWithoutACaller(t *testing.T) {
	h := newHarness(t, Limits{})
	h.send(t, h.server, requestStyles[0], h.requestWithNonce("once-only-0123456789", "ListKeys", nil))
	replay := h.send(t, h.server, requestStyles[0], h.requestWithNonce("once-only-0123456789", "ListKeys", nil))
	if got := h.lastAuditRecord(t, replay); got.Outcome != protocol.CodeSignatureNonceUsed || got.Who != "" {
		t.Errorf("the record is %s; want the outcome SignatureNonceUsed and no caller", got.Raw)
	}
}

// The audit log fails while UpdateKeyDescription is being applied, so the caller is told that the outcome is unknown.
// Afterwards the node must reject both writes and Decrypt, and report that it is not ready.
func TestNoRequestSucceedsWithoutItsAuditRecord(t *testing.T) {
	h := newHarness(t, Limits{})
	key := h.newKey(t)
	blob := h.encrypt(t, key, "hello")
	h.proposing = func(*storepb.Command) { _ = h.server.cfg.Audit.Abort() }
	h.call(t, "UpdateKeyDescription", params{"KeyId": key, "Description": "x"}).messageContains(t, "unknown")

	h.proposing = func(*storepb.Command) { t.Error("a command was proposed without an audit record") }
	h.fails(t, protocol.CodeServiceUnavailableTemporary, "DisableKey", params{"KeyId": key})
	r := h.fails(t, protocol.CodeServiceUnavailableTemporary, "Decrypt", params{"CiphertextBlob": blob})
	r.omits(t, "aGVsbG8") // the plaintext "hello" in Base64
	if h.server.Ready() == nil {
		t.Error("the node is ready although its audit log has failed")
	}
}

func TestAuditingAddsNoAllocation(t *testing.T) {
	if raceEnabled {
		t.Skip("the race detector makes pools drop their contents")
	}
	h, _, calls := usualCalls(t)
	without := h.onNewNode(t, func(c *Config) { c.Audit = nil })
	useNonces(t, h)
	useNonces(t, without)
	for action, p := range calls {
		if on, off := minAllocations(h, action, p), minAllocations(without, action, p); on > off {
			t.Errorf("%s: %v allocations with an audit log; want at most the %v without one", action, on, off)
		}
	}
}
