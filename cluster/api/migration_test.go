package api

import (
	"bytes"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"net/http"
	"strings"
	"testing"
	"time"

	"meridian/cluster/api/actions"
	"meridian/cluster/api/client"
	"meridian/cluster/protocol"
	"meridian/cluster/protocol/rows"
	"meridian/crypto"
	"meridian/store/storepb"
	"meridian/store/storetest/tier"
)

// Six rows are exported. Three must fail: one is not a ciphertext, one has a wrong context, and one a disabled key. The
// other three are imported under other keys, and must decrypt as before. In the subtest "two views", the node runs each
// read twice, as it does if its first read was stale.
func TestDataKeysMoveInBatches(t *testing.T) {
	b := newBatches(t)
	for name, again := range map[string]func(){"one view": nil, "two views": func() {}} {
		t.Run(name, func(t *testing.T) {
			b.again = again
			defer func() { b.again = nil }()
			from, sm4, to := b.newKey(t), b.newKeyOf(t, "Aliyun_SM4", ""), b.newKey(t)
			disabled := b.newKey(t)
			ofDisabled := b.encrypt(t, disabled, "x")
			b.ok(t, "DisableKey", params{"KeyId": disabled})
			large := strings.Repeat("k", protocol.DefaultMaxPlaintextBytes)
			items := []sealed{
				{b.encrypt(t, from, "first", "EncryptionContext", `{"a":"1","b":"2"}`), `{"b":"2","a":"1"}`},
				{"no blob", ``},
				{b.encrypt(t, sm4, "second"), ``},
				{b.encrypt(t, from, "other context", "EncryptionContext", `{"a":"1"}`), `{"a":"2"}`},
				{ofDisabled, ``},
				{b.encrypt(t, from, large), `{}`},
			}
			message, exported := b.export(t, b.exportBody(t, items...))
			wantCodes := []string{"", protocol.CodeInvalidParameter, "", protocol.CodeInvalidParameter, protocol.CodeRejectedDisabled, ""}
			for i, o := range exported {
				if o.code != wantCodes[i] {
					t.Errorf("exported row %d has the code %q; want %q", i, o.code, wantCodes[i])
				}
			}
			response, err := b.rows(t, "ImportDataKeys",
				importBody(t, message, sealedFor{to, `{"c":"3"}`}, sealedFor{sm4, ``}, sealedFor{to, ``}))
			if err != nil {
				t.Fatal(err)
			}
			imported := outcomes(t, rows.NewReader(response), true)
			if len(imported) != 3 {
				t.Fatalf("%d outcomes; want 3", len(imported))
			}
			for i, want := range []struct {
				source         int
				plain, context string
			}{{0, "first", `{"c":"3"}`}, {2, "second", ""}, {5, large, ""}} {
				if imported[i].tag != exported[want.source].tag || imported[i].tag == "" {
					t.Errorf("row %d has the tag %x after the import; want the exported tag %x",
						want.source, imported[i].tag, exported[want.source].tag)
				}
				r := b.ok(t, "Decrypt", params{"CiphertextBlob": imported[i].blob, "EncryptionContext": want.context})
				if r.text("Plaintext") != b64(want.plain) {
					t.Errorf("row %d decrypts to %.40q; want %.40q", want.source, r.text("Plaintext"), b64(want.plain))
				}
			}
		})
	}
}

// A row with an unusable key or an invalid context fails, and the other rows are imported.
func TestImportDataKeysRejectsRowsIndividually(t *testing.T) {
	b := newBatches(t)
	from, to := b.newKey(t), b.newKey(t)
	codeByKey := map[string]string{
		b.keyIn(t, "Disabled"):                 protocol.CodeRejectedDisabled,
		b.keyIn(t, "PendingDeletion"):          protocol.CodeRejectedPendingDeletion,
		b.keyIn(t, "PendingImport"):            protocol.CodeRejectedPendingImport,
		b.newKeyOf(t, "EC_P256", ""):           protocol.CodeUnsupportedOperation,
		"00000000-0000-4000-8000-000000000000": protocol.CodeForbiddenKeyNotFound,
	}
	for key, code := range codeByKey {
		blob := sealed{b.encrypt(t, from, "x"), ``}
		message, _ := b.export(t, b.exportBody(t, blob, blob))
		body := importBody(t, message, sealedFor{key, ``}, sealedFor{to, ``})
		response, err := b.rows(t, "ImportDataKeys", body)
		if err != nil {
			t.Fatal(err)
		}
		if all := outcomes(t, rows.NewReader(response), true); len(all) != 2 || all[0].code != code || all[1].code != "" {
			t.Errorf("key %s: got the rows %+v; want %s for the first, and success for the second", key, all, code)
		}
		// A dry run fails as a whole, with the code of the rejected row.
		if _, err := b.rows(t, "ImportDataKeys", body, "DryRun", "true"); errorCode(err) != code {
			t.Errorf("dry run of %s: %v; want %s", key, err, code)
		}
	}
	message, _ := b.export(t, b.exportBody(t, sealed{b.encrypt(t, from, "x"), ``}))
	body := rows.AppendMessage(nil, message)
	id, _ := crypto.ParseKeyID(to)
	body = rows.AppendBytes(append(body, id[:]...), "not canonical")
	response, err := b.rows(t, "ImportDataKeys", body)
	if err != nil {
		t.Fatal(err)
	}
	if all := outcomes(t, rows.NewReader(response), true); len(all) != 1 || all[0].code != protocol.CodeInvalidParameter {
		t.Errorf("with a malformed context: got the rows %+v; want one with InvalidParameter", all)
	}
}

// A migration is verified by comparing a checksum of each row, called its tag: a MAC over the data key and the row
// number. The source and the destination must compute the same tag exactly if their ciphertexts hold the same data key.
func TestTagsAreEqualOnlyForTheSameDataKeyAndRow(t *testing.T) {
	b := newBatches(t)
	key := b.newKey(t)
	one := b.encrypt(t, key, "one")
	same := b.encrypt(t, key, "one", "EncryptionContext", `{"a":"b"}`)
	other := b.encrypt(t, key, "other")
	message, source := b.export(t, b.exportBody(t, sealed{one, ``}, sealed{one, ``}, sealed{one, ``}), "Carries", "tags")
	if len(message) != crypto.TransportOverhead+crypto.TagKeyBytes {
		t.Errorf("the message has %d bytes; want %d, for only the tags' HMAC key",
			len(message), crypto.TransportOverhead+crypto.TagKeyBytes)
	}
	items := sealedBody(t, sealed{same, `{"a":"b"}`}, sealed{other, ``}, sealed{"no blob", ``})
	response, err := b.rows(t, "TagDataKeys", append(rows.AppendMessage(nil, message), items...))
	if err != nil {
		t.Fatal(err)
	}
	destination := outcomes(t, rows.NewReader(response), false)
	if destination[0].tag != source[0].tag {
		t.Errorf("the same data key has the tags %x and %x; want them equal", source[0].tag, destination[0].tag)
	}
	if destination[1].tag == source[1].tag {
		t.Errorf("different data keys both have the tag %x", source[1].tag)
	}
	if destination[2].code != protocol.CodeInvalidParameter {
		t.Errorf("an invalid ciphertext has the code %q, want InvalidParameter", destination[2].code)
	}
	if source[0].tag == source[1].tag {
		t.Error("two rows have equal tags, which reveals that they hold the same data key")
	}
}

// A message with exported data keys is bound to its two regions, the version of the public key that encrypts it (the
// transport key), its purpose and its number of rows.
func TestMigrationRejectsAlteredOrMisusedMessages(t *testing.T) {
	b := newBatches(t)
	key := b.newKey(t)
	row := sealed{b.encrypt(t, key, "x"), ``}
	message, _ := b.export(t, b.exportBody(t, row))
	tagKey, _ := b.export(t, b.exportBody(t, row), "Carries", "tags")
	elsewhere, _ := b.export(t, b.exportBody(t, row), "To", "cn-shanghai")
	flipped := bytes.Clone(message)
	flipped[len(flipped)-1] ^= 1
	target := sealedFor{key, ``}
	const malformed, invalid = protocol.CodeParseRequestParameterException, protocol.CodeInvalidParameter
	for name, tc := range map[string]struct {
		action  string
		body    []byte
		changes []string
		code    string
	}{
		"changed":              {"ImportDataKeys", importBody(t, flipped, target), nil, malformed},
		"for another region":   {"ImportDataKeys", importBody(t, elsewhere, target), nil, malformed},
		"from another region":  {"ImportDataKeys", importBody(t, message, target), []string{"From", "cn-shanghai"}, malformed},
		"of another version":   {"ImportDataKeys", importBody(t, message, target), []string{"TransportKeyVersion", "2"}, invalid},
		"tags as data keys":    {"ImportDataKeys", importBody(t, tagKey, target), nil, malformed},
		"data keys as tags":    {"TagDataKeys", append(rows.AppendMessage(nil, message), sealedBody(t, row)...), nil, malformed},
		"more rows than keys":  {"ImportDataKeys", importBody(t, message, target, target), nil, malformed},
		"fewer rows than keys": {"ImportDataKeys", importBody(t, message), nil, malformed},
		"no message":           {"ImportDataKeys", []byte{1}, nil, malformed},
		"version zero":         {"ImportDataKeys", importBody(t, message, target), []string{"TransportKeyVersion", "0"}, invalid},
		"no source":            {"ImportDataKeys", importBody(t, message, target), []string{"From", "-"}, protocol.CodeMissingParameter},
		"no transport key":     {"ExportDataKeys", sealedBody(t, row), nil, malformed},
	} {
		if _, err := b.rows(t, tc.action, tc.body, tc.changes...); errorCode(err) != tc.code {
			t.Errorf("%s: %v; want %s", name, err, tc.code)
		}
	}

	// An export request whose last row is cut short by up to 60 bytes is malformed too.
	whole := b.exportBody(t, row)
	for n := len(whole) - 60; n < len(whole); n++ {
		if _, err := b.rows(t, "ExportDataKeys", whole[:n]); errorCode(err) != protocol.CodeParseRequestParameterException {
			t.Fatalf("cut after %d of %d bytes: %v; want code ParseRequestParameterException", n, len(whole), err)
		}
	}
}

// A ciphertext whose header names the wrong algorithm is rejected. Other rows under the same key succeed, in any order.
func TestRowWithTheWrongAlgorithmDoesNotAffectOtherRows(t *testing.T) {
	b := newBatches(t)
	right := b.encrypt(t, b.newKey(t), "x")
	raw := unb64(t, right)
	raw[1] = byte(crypto.AlgorithmXSM4GCM) // the header's second byte names the algorithm
	wrong := base64.StdEncoding.EncodeToString(raw)
	for _, items := range [][]sealed{{{wrong, ``}, {right, ``}}, {{right, ``}, {wrong, ``}, {right, ``}}} {
		message, exported := b.export(t, b.exportBody(t, items...), "Carries", "tags")
		response, err := b.rows(t, "TagDataKeys", append(rows.AppendMessage(nil, message), sealedBody(t, items...)...))
		if err != nil {
			t.Fatal(err)
		}
		for action, all := range map[string][]outcome{
			"ExportDataKeys": exported,
			"TagDataKeys":    outcomes(t, rows.NewReader(response), false),
		} {
			for i, row := range items {
				if want := map[string]string{wrong: protocol.CodeInvalidParameter}[row.blob]; all[i].code != want {
					t.Errorf("%s: row %d of %d: %q; want %q", action, i, len(items), all[i].code, want)
				}
			}
		}
	}
}

// Data keys are exported to the destination's public transport key. They can still be imported after one rotation of
// that key, but not after two.
func TestImportAcceptsThePreviousTransportKey(t *testing.T) {
	b := newBatches(t)
	key := b.newKey(t)
	message, _ := b.export(t, b.exportBody(t, sealed{b.encrypt(t, key, "x"), ``}))
	for rotations, want := range []string{noRejection, noRejection, protocol.CodeInvalidParameter} {
		if rotations > 0 {
			b.rotateTransport(t)
		}
		if _, err := b.rows(t, "ImportDataKeys", importBody(t, message, sealedFor{key, ``})); errorCode(err) != want {
			t.Errorf("after %d rotations: %v; want %s", rotations, err, want)
		}
	}
}

func TestMigrationBatchLimitsRowsAndBytes(t *testing.T) {
	tier.Slow(t)
	b := newBatches(t)
	row := sealed{b.encrypt(t, b.newKey(t), "x"), ``}
	many := make([]sealed, rows.MaxRows+1)
	for i := range many {
		many[i] = row
	}
	if _, all := b.export(t, b.exportBody(t, many[:rows.MaxRows]...)); len(all) != rows.MaxRows {
		t.Errorf("%d outcomes of %d rows", len(all), rows.MaxRows)
	}
	if _, err := b.rows(t, "ExportDataKeys", b.exportBody(t, many...)); errorCode(err) != protocol.CodeParseRequestParameterException {
		t.Errorf("a row too many: %v; want code ParseRequestParameterException", err)
	}

	// Fill a body to exactly rows.MaxBytes with invalid ciphertexts. Each row also has two length prefixes of 2 bytes.
	// The rows fail one by one, but the call as a whole succeeds.
	body := b.exportBody(t)
	for len(body)+2+65000+2 <= rows.MaxBytes {
		body = rows.AppendBytes(rows.AppendBytes(body, make([]byte, 65000)), "")
	}
	body = rows.AppendBytes(rows.AppendBytes(body, make([]byte, rows.MaxBytes-len(body)-4)), "")
	if len(body) != rows.MaxBytes {
		t.Fatalf("a body of %d bytes; want batch.MaxBytes", len(body))
	}
	b.export(t, body)
	var e *client.Error
	if _, err := b.rows(t, "ExportDataKeys", append(body, 0)); !errors.As(err, &e) || e.Status != http.StatusRequestEntityTooLarge {
		t.Errorf("a byte too many: got %v; want status 413", err)
	}
}

func TestMigrationActionsNeedRowsAndMeridiansAPIVersion(t *testing.T) {
	b := newBatches(t)
	_, err := b.client.CallMeridian(t.Context(), "ExportDataKeys", params{"To": "x", "TransportKeyVersion": "1"}, nil)
	if errorCode(err) != protocol.CodeParseRequestParameterException {
		t.Errorf("ExportDataKeys with a form instead of rows: got %v; want ParseRequestParameterException", err)
	}
	if want := "needs a body of type " + rows.ContentType; err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("ExportDataKeys with a form instead of rows: got %v; want it to contain %q", err, want)
	}
	if _, err := b.rows(t, "GetTransportKey", []byte("rows")); errorCode(err) != protocol.CodeParseRequestParameterException {
		t.Errorf("GetTransportKey with rows: got %v; want ParseRequestParameterException", err)
	}
	if _, err := b.client.CallMeridian(t.Context(), "Encrypt", nil, nil); errorCode(err) != protocol.CodeInvalidActionNotFound {
		t.Errorf("Encrypt in Meridian's API version: got %v; want InvalidActionNotFound", err)
	}
	if _, err := b.client.Call(t.Context(), "ExportDataKeys", nil, nil); errorCode(err) != protocol.CodeInvalidActionNotFound {
		t.Errorf("ExportDataKeys in the KMS API version: got %v; want InvalidActionNotFound", err)
	}
}

// A dry run does not decrypt, so it must not reveal whether a row has the right encryption context.
func TestDryRunOfAnExportDoesNotDecrypt(t *testing.T) {
	b := newBatches(t)
	body := b.exportBody(t, sealed{blob: b.encrypt(t, b.newKey(t), "x"), context: `{"wrong":"context"}`})
	if _, rows := b.export(t, body); rows[0].code != protocol.CodeInvalidParameter {
		t.Errorf("in a real export, the row has the code %q, want InvalidParameter", rows[0].code)
	}
	if _, err := b.rows(t, "ExportDataKeys", body, "DryRun", "true"); errorCode(err) != protocol.CodeDryRunOperationError {
		t.Errorf("the dry run returned %v, want DryRunOperationError", err)
	}
}

// The settings can list (pin) the public keys of the regions to which data keys may be exported. ExportDataKeys must
// reject any other destination. That also holds for a dry run, and for a call that exports only the rows' checksums.
func TestExportDataKeysNeedsAPinnedDestination(t *testing.T) {
	b := newBatches(t)
	body := b.exportBody(t, sealed{b.encrypt(t, b.newKey(t), "x"), ``})
	for _, pinned := range []bool{false, true} {
		b.peers = actions.Peers{Pinned: [][sha256.Size]byte{sha256.Sum256([]byte("another"))}}
		if pinned {
			b.peers.Pinned = append(b.peers.Pinned, sha256.Sum256(b.public))
		}
		b.server, b.identity = b.newServer(t, Limits{})
		b.serve(t)
		want := map[string]string{"false": protocol.CodeForbiddenExportNotAllowed, "true": protocol.CodeForbiddenExportNotAllowed}
		if pinned {
			want = map[string]string{"false": noRejection, "true": protocol.CodeDryRunOperationError}
		}
		for dry, code := range want {
			for _, carries := range []string{"data-keys", "tags"} {
				if _, err := b.rows(t, "ExportDataKeys", body, "DryRun", dry, "Carries", carries); errorCode(err) != code {
					t.Errorf("pinned %v, dry run %s, %s: %v; want %s", pinned, dry, carries, err, code)
				}
			}
		}
	}
}

// A caller without permission gets the same denial for each row, whether or not its key exists.
func TestMigrationIsAuthorizedRowByRow(t *testing.T) {
	b := newBatches(t)
	key, gone := b.newKey(t), b.newKey(t)
	ofExistingKey, ofDestroyedKey := b.encrypt(t, key, "x"), b.encrypt(t, gone, "x")
	b.ok(t, "ScheduleKeyDeletion", params{"KeyId": gone, "PendingWindowInDays": "7"})
	b.clock.advance(8 * 24 * time.Hour)
	b.destroy(t, gone)
	message, _ := b.export(t, b.exportBody(t, sealed{ofExistingKey, ``}))
	b = b.as(t, b.newUser(t))
	_, all := b.export(t, b.exportBody(t, sealed{ofExistingKey, ``}, sealed{ofDestroyedKey, ``}))
	response, err := b.rows(t, "ImportDataKeys", importBody(t, message, sealedFor{key, ``}))
	if err != nil {
		t.Fatal(err)
	}
	for i, o := range append(all, outcomes(t, rows.NewReader(response), true)...) {
		if o.code != protocol.CodeForbiddenNoPermission {
			t.Errorf("row %d has the code %q; want %s", i, o.code, protocol.CodeForbiddenNoPermission)
		}
	}
	for _, action := range []string{"GetTransportKey", "RotateTransportKey"} {
		if _, err := b.client.CallMeridian(t.Context(), action, nil, nil); errorCode(err) != protocol.CodeForbiddenNoPermission {
			t.Errorf("%s: CallMeridian returned %v; want code ForbiddenNoPermission", action, err)
		}
	}
}

// A sealed node fails the call as a whole with a temporary error. It does not report an error for each row.
func TestSealedNodeFailsTheWholeMigrationBatch(t *testing.T) {
	b := newBatches(t)
	body := b.exportBody(t, sealed{b.encrypt(t, b.newKey(t), "x"), ``})
	b.sealed = true
	defer func() { b.sealed = false }()
	if _, err := b.rows(t, "ExportDataKeys", body); errorCode(err) != protocol.CodeServiceUnavailableTemporary {
		t.Errorf("%v; want %s", err, protocol.CodeServiceUnavailableTemporary)
	}
}

// Until a region has its first transport key (the key pair to which other regions export data keys), GetTransportKey
// returns a temporary error. A rotation of that key is throttled if it loses a race with a concurrent one.
func TestRegionWithoutTransportKeyReturnsRetryableErrors(t *testing.T) {
	b := &batches{harness: newHarness(t, Limits{})}
	b.serve(t)
	_, err := b.client.CallMeridian(t.Context(), "GetTransportKey", nil, nil)
	if errorCode(err) != protocol.CodeServiceUnavailableTemporary {
		t.Errorf("%v; want %s", err, protocol.CodeServiceUnavailableTemporary)
	}
	b.proposed = func() *storepb.Result { return &storepb.Result{Code: storepb.Code_PRIMARY_CHANGED} }
	if _, err := b.client.CallMeridian(t.Context(), "RotateTransportKey", nil, nil); errorCode(err) != protocol.CodeRejectedThrottling {
		t.Errorf("a rotation that lost a race with another: got %v; want %s", err, protocol.CodeRejectedThrottling)
	}
}
