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

	"meridian/cluster"
	"meridian/cluster/api/actions"
	"meridian/cluster/api/batch"
	"meridian/cluster/api/protocol"
	"meridian/cluster/audit"
	"meridian/cluster/audit/auditlog"
	"meridian/cluster/audit/auditsearch"
	"meridian/crypto"
	"meridian/store/storepb"
	"meridian/store/storetest/tier"
)

func (h *harness) lastAuditRecord(tb testing.TB, r reply) auditRecord {
	tb.Helper()
	lines := auditRecordsOf(tb, h.server, r)
	if len(lines) == 0 {
		tb.Fatalf("no line of %s", r.raw)
	}
	return lines[len(lines)-1]
}

// This is driven by the action tables. That each answer has the right lines is checked wherever a test reads one.
func TestEveryActionLeavesItsLines(t *testing.T) {
	tier.Slow(t)
	h := newHarness(t, Limits{})
	nobody, stranger := h.newUser(t), *h
	stranger.secret = "anotherSecretThanTheRootHas00001"
	needNodes := []string{"DescribeCluster", "DescribeKeyring", "SaveBackup"} // as do the changes of members; the fault suite looks for their lines
	for _, a := range allActions() {
		t.Run(a.Name, func(t *testing.T) {
			p := with(fixtureOf(t, h, &a), "Reason", "ticket 7")
			if l := h.lastAuditRecord(t, stranger.call(t, a.Name, p)); l.Action != nameOf(a.Name) || l.Who+l.Reason+l.Key != "" || l.AccessKey != testAccessKey {
				t.Errorf(`a stranger: %s; want l.Action = nameOf(a.Name), l.Who+l.Reason+l.Key = "" and l.AccessKey `+
					"= %v", l.Raw, testAccessKey)
			}
			if l := h.lastAuditRecord(t, nobody.call(t, a.Name, p)); l.Action != nameOf(a.Name) || !strings.HasSuffix(l.Who, nobody.user) || l.File != auditlog.Uses {
				t.Errorf("without permission: %s; "+
					"want l.Action = nameOf(a.Name), l.Who to end with %q and l.File = auditlog.Uses",
					l.Raw, nobody.user)
			}
			if slices.Contains(needNodes, a.Name) || forRootAlone(&a) && a.DryRun {
				return
			}
			var commands int
			h.proposing = func(*storepb.Command) { commands++ }
			r := h.call(t, a.Name, p)
			h.proposing = nil
			lines := auditRecordsOf(t, h.server, r)
			if len(lines) != commands+1 {
				t.Fatalf("%d lines for %d commands; want len(lines) = %d", len(lines), commands, commands+1)
			}
			isChange := commands > 0 || a.Kind == protocol.KindWrite && r.code == ""
			for _, l := range lines {
				if l.Action != nameOf(a.Name) || l.Who != h.identity.ARN || l.Reason != "ticket 7" || l.From == "" || (l.File == auditlog.Changes) != isChange {
					t.Errorf("%s has the record %s; "+
						`want the action, the caller, the reason "ticket 7" and a source address, in the changes `+
						"only for a change", l.File, l.Raw)
				}
				checkSubject(t, &a, p, r, l)
			}
		})
	}
}

// checkSubject demands the key of an action that is judged on one, with its version if it is used, and whom a write is about.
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

func TestABegunLineIsThereBeforeItsCommand(t *testing.T) {
	h := newHarness(t, Limits{})
	key := h.newKey(t)
	h.proposing = func(c *storepb.Command) {
		lines := auditRecordsOf(t, h.server, reply{header: http.Header{"X-Acs-Request-Id": {c.Origin.RequestId}}})
		if len(lines) != 1 || lines[0].Command != crypto.KeyID(c.Id).String() || lines[0].Change != "DisableKey" || lines[0].Key != key {
			t.Errorf("auditRecordsOf() returned %+v; "+
				"want len(lines) = 1, lines[0].Command = crypto.KeyID(c.Id).String(), lines[0].Change = "+
				`"DisableKey" and lines[0].Key = %v`, lines, key)
		}
	}
	h.ok(t, "DisableKey", params{"KeyId": key})
	h.proposeErr = cluster.ErrOutcomeUnknown
	if l := h.lastAuditRecord(t, h.call(t, "DisableKey", params{"KeyId": key})); l.Outcome != auditsearch.OutcomeUnknown {
		t.Errorf("lastAuditRecord() returned %+v; want l.Outcome = auditsearch.OutcomeUnknown", l.Raw)
	}
}

func (h *harness) digest(tb testing.TB, name, value string) string {
	key, err := h.keyring.Derive(crypto.PurposeDigest)
	if err != nil {
		tb.Fatal(err)
	}
	mac := hmac.New(sha256.New, key)
	mac.Write(slices.Concat([]byte{0, 0, 0, byte(len(name))}, []byte(name), []byte{0, 0, 0, byte(len(value))}, []byte(value)))
	return base64.RawURLEncoding.EncodeToString(mac.Sum(nil)[:15])
}

func TestALineHasKeysAliasAndDigests(t *testing.T) {
	h := newHarness(t, Limits{})
	key, other := h.newKey(t), h.newKey(t)
	h.ok(t, "CreateAlias", params{"AliasName": "alias/pay", "KeyId": key})
	const odd = "\"\n\x1b<é"
	want := map[string]string{"customer": h.digest(t, "customer", "42"), odd: h.digest(t, odd, "")}
	context := `{"customer":"42","\"\n\u001b<é":""}`
	sealed := h.ok(t, "Encrypt", params{"KeyId": "alias/pay", "Plaintext": "eA==", "EncryptionContext": context})
	if l := h.lastAuditRecord(t, sealed); l.Key != key || l.Version != sealed.text("KeyVersionId") || l.Alias != "alias/pay" || !reflect.DeepEqual(l.Context, want) {
		t.Errorf("lastAuditRecord() returned %+v; "+
			`want l.Key = %v, l.Version = %v, l.Alias = "alias/pay" and l.Context = %v`,
			l.Raw, key, sealed.text("KeyVersionId"), want)
	}
	blob := params{"CiphertextBlob": sealed.text("CiphertextBlob")}
	if l := h.lastAuditRecord(t, h.fails(t, protocol.CodeInvalidParameter, "Decrypt", with(blob, "EncryptionContext.customer", "42"))); l.Key != key || l.Context["customer"] != want["customer"] {
		t.Errorf(`lastAuditRecord() returned %+v; want l.Key = %v and l.Context["customer"] = %q`,
			l.Raw, key, want["customer"])
	}
	moved := h.ok(t, "ReEncrypt", with(blob, "SourceEncryptionContext", context, "DestinationKeyId", other, "DestinationEncryptionContext", `{"customer":"43"}`))
	keys := []auditRecordKey{{Key: key, Version: sealed.text("KeyVersionId")}, {Key: other, Version: moved.text("KeyVersionId")}}
	if l := h.lastAuditRecord(t, moved); !slices.Equal(l.Keys, keys) || !reflect.DeepEqual(l.SourceContext, want) || l.Context["customer"] != h.digest(t, "customer", "43") {
		t.Errorf("lastAuditRecord() returned %+v; "+
			`want l.Keys = %v, l.SourceContext = %v and l.Context["customer"] = h.digest(t, "customer", "43")`,
			l.Raw, keys, want)
	}
	if l := h.lastAuditRecord(t, h.ok(t, "UpdateAlias", params{"AliasName": "alias/pay", "KeyId": other})); !slices.Equal(l.Keys, []auditRecordKey{{Key: other}, {Key: key}}) {
		t.Errorf("not both keys: %s; want l.Keys = []auditRecordKey{{Key: other}, {Key: key}}", l.Raw)
	}
	made := h.ok(t, "CreateAccessKey", params{"UserName": h.newUser(t).user})
	if l := h.lastAuditRecord(t, made); l.Made != made.text("AccessKey.AccessKeyId") {
		t.Errorf("lastAuditRecord() returned %+v; want l.Made = %v", l.Raw, made.text("AccessKey.AccessKeyId"))
	}
}

func TestAReasonIsCutAtItsLimit(t *testing.T) {
	h := newHarness(t, Limits{})
	most := strings.Repeat("x", audit.MaxReasonBytes)
	for reason, want := range map[string]string{most: most, most + "y": most + "…", most[1:] + "é": most[1:] + "…", "a\n\"}\x1b": "a\n\"}\x1b"} {
		if l := h.lastAuditRecord(t, h.call(t, "ListKeys", params{"Reason": reason})); l.Reason != want {
			t.Errorf("%.20q: lastAuditRecord() returned %s; want l.Reason = %v", reason, l.Raw, want)
		}
	}
}

func TestABatchHasOneLineWithItsRows(t *testing.T) {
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

	// The body keeps the fixture's public key, and gets other rows.
	publicKey := batch.NewReader([]byte(p[rowsParam])).Bytes()
	rows := sealedBody(t, ofFirstVersion, ofDisabledKey, ofSecondVersion, ofFirstVersion, withWrongContext)
	p[rowsParam] = string(append(batch.AppendBytes(nil, publicKey), rows...))
	h.again = func() {} // Every read is repeated, which must not count a row twice.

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

func TestARepeatedRequestIsAStrangers(t *testing.T) {
	h := newHarness(t, Limits{})
	h.send(t, h.server, requestStyles[0], h.requestWithNonce("once-only-0123456789", "ListKeys", nil))
	if l := h.lastAuditRecord(t, h.send(t, h.server, requestStyles[0], h.requestWithNonce("once-only-0123456789", "ListKeys", nil))); l.Outcome != protocol.CodeSignatureNonceUsed || l.Who != "" {
		t.Errorf(`lastAuditRecord() returned %+v; want l.Outcome = SignatureNonceUsed and l.Who = ""`, l.Raw)
	}
}

func TestNothingIsAnsweredWithoutItsLine(t *testing.T) {
	h := newHarness(t, Limits{})
	key := h.newKey(t)
	blob := h.encrypt(t, key, "hello")
	h.proposing = func(*storepb.Command) { _ = h.server.cfg.Audit.Abort() }
	if r := h.call(t, "UpdateKeyDescription", params{"KeyId": key, "Description": "x"}); !strings.Contains(r.message(), "unknown") {
		t.Errorf(`a write that was done: %s; want the message to contain "unknown"`, r.raw)
	}
	h.proposing = func(*storepb.Command) { t.Error("a command was sent without its line") }
	h.fails(t, protocol.CodeServiceUnavailableTemporary, "DisableKey", params{"KeyId": key})
	if r := h.fails(t, protocol.CodeServiceUnavailableTemporary, "Decrypt", params{"CiphertextBlob": blob}); strings.Contains(r.raw, "aGVsbG8") || h.server.Ready() == nil {
		t.Errorf("%s, ready: h.server.Ready() = %v; "+
			`want the response not to contain "aGVsbG8" and h.server.Ready() != nil`, r.raw, h.server.Ready())
	}
}

// Without a trail, the same calls allocate what they do with one.
func TestLinesAllocateNothing(t *testing.T) {
	if raceEnabled {
		t.Skip("pools forget")
	}
	h, _, calls := usualCalls(t)
	without := h.onNewNode(t, func(c *Config) { c.Audit = nil })
	useNonces(t, h)
	useNonces(t, without)
	for action, p := range calls {
		if on, off := minAllocations(h, action, p), minAllocations(without, action, p); on > off {
			t.Errorf("%s: %v allocations, without a trail %v", action, on, off)
		}
	}
}
