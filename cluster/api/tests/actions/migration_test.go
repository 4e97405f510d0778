package actions_test

import (
	"bytes"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"net/http"
	"strings"
	"testing"
	"time"

	"meridian/cluster/api"
	"meridian/cluster/api/actions"
	"meridian/cluster/api/client"
	"meridian/cluster/api/tests/apitest"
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
	b := apitest.NewBatches(t)
	for name, again := range map[string]func(){"one view": nil, "two views": func() {}} {
		t.Run(name, func(t *testing.T) {
			b.Again = again
			defer func() { b.Again = nil }()
			from, sm4, to := b.NewKey(t), b.NewKeyOf(t, "Aliyun_SM4", ""), b.NewKey(t)
			disabled := b.NewKey(t)
			ofDisabled := b.Encrypt(t, disabled, "x")
			b.OK(t, "DisableKey", params{"KeyId": disabled})
			large := strings.Repeat("k", protocol.DefaultMaxPlaintextBytes)
			items := []apitest.Sealed{
				{Blob: b.Encrypt(t, from, "first", "EncryptionContext", `{"a":"1","b":"2"}`), Context: `{"b":"2","a":"1"}`},
				{Blob: "no blob", Context: ``},
				{Blob: b.Encrypt(t, sm4, "second"), Context: ``},
				{Blob: b.Encrypt(t, from, "other context", "EncryptionContext", `{"a":"1"}`), Context: `{"a":"2"}`},
				{Blob: ofDisabled, Context: ``},
				{Blob: b.Encrypt(t, from, large), Context: `{}`},
			}
			message, exported := b.Export(t, b.ExportBody(t, items...))
			wantCodes := []string{"", protocol.CodeInvalidParameter, "", protocol.CodeInvalidParameter, protocol.CodeRejectedDisabled, ""}
			for i, o := range exported {
				if o.Code != wantCodes[i] {
					t.Errorf("exported row %d has the code %q; want %q", i, o.Code, wantCodes[i])
				}
			}
			response, err := b.Rows(t, "ImportDataKeys",
				apitest.ImportBody(t, message, apitest.SealedFor{Key: to, Context: `{"c":"3"}`},
					apitest.SealedFor{Key: sm4, Context: ``}, apitest.SealedFor{Key: to, Context: ``}))
			if err != nil {
				t.Fatal(err)
			}
			imported := apitest.Outcomes(t, rows.NewReader(response), true)
			if len(imported) != 3 {
				t.Fatalf("%d outcomes; want 3", len(imported))
			}
			for i, want := range []struct {
				source         int
				plain, context string
			}{{0, "first", `{"c":"3"}`}, {2, "second", ""}, {5, large, ""}} {
				if imported[i].Tag != exported[want.source].Tag || imported[i].Tag == "" {
					t.Errorf("row %d has the tag %x after the import; want the exported tag %x",
						want.source, imported[i].Tag, exported[want.source].Tag)
				}
				r := b.OK(t, "Decrypt", params{"CiphertextBlob": imported[i].Blob, "EncryptionContext": want.context})
				if r.Text("Plaintext") != apitest.B64(want.plain) {
					t.Errorf("row %d decrypts to %.40q; want %.40q", want.source, r.Text("Plaintext"),
						apitest.B64(want.plain))
				}
			}
		})
	}
}

// A row with an unusable key or an invalid context fails, and the other rows are imported.
func TestImportDataKeysRejectsRowsIndividually(t *testing.T) {
	b := apitest.NewBatches(t)
	from, to := b.NewKey(t), b.NewKey(t)
	codeByKey := map[string]string{
		b.KeyIn(t, "Disabled"):                 protocol.CodeRejectedDisabled,
		b.KeyIn(t, "PendingDeletion"):          protocol.CodeRejectedPendingDeletion,
		b.KeyIn(t, "PendingImport"):            protocol.CodeRejectedPendingImport,
		b.NewKeyOf(t, "EC_P256", ""):           protocol.CodeUnsupportedOperation,
		"00000000-0000-4000-8000-000000000000": protocol.CodeForbiddenKeyNotFound,
	}
	for key, code := range codeByKey {
		blob := apitest.Sealed{Blob: b.Encrypt(t, from, "x"), Context: ``}
		message, _ := b.Export(t, b.ExportBody(t, blob, blob))
		body := apitest.ImportBody(t, message, apitest.SealedFor{Key: key, Context: ``},
			apitest.SealedFor{Key: to, Context: ``})
		response, err := b.Rows(t, "ImportDataKeys", body)
		if err != nil {
			t.Fatal(err)
		}
		if all := apitest.Outcomes(t, rows.NewReader(response), true); len(all) != 2 || all[0].Code != code ||
			all[1].Code != "" {
			t.Errorf("key %s: got the rows %+v; want %s for the first, and success for the second", key, all, code)
		}
		// A dry run fails as a whole, with the code of the rejected row.
		if _, err := b.Rows(t, "ImportDataKeys", body, "DryRun", "true"); apitest.ErrorCode(err) != code {
			t.Errorf("dry run of %s: %v; want %s", key, err, code)
		}
	}
	message, _ := b.Export(t, b.ExportBody(t, apitest.Sealed{Blob: b.Encrypt(t, from, "x"), Context: ``}))
	body := rows.AppendMessage(nil, message)
	id, _ := crypto.ParseKeyID(to)
	body = rows.AppendBytes(append(body, id[:]...), "not canonical")
	response, err := b.Rows(t, "ImportDataKeys", body)
	if err != nil {
		t.Fatal(err)
	}
	if all := apitest.Outcomes(t, rows.NewReader(response), true); len(all) != 1 ||
		all[0].Code != protocol.CodeInvalidParameter {
		t.Errorf("with a malformed context: got the rows %+v; want one with InvalidParameter", all)
	}
}

// A migration is verified by comparing a checksum of each row, called its tag: a MAC over the data key and the row
// number. The source and the destination must compute the same tag exactly if their ciphertexts hold the same data key.
func TestTagsAreEqualOnlyForTheSameDataKeyAndRow(t *testing.T) {
	b := apitest.NewBatches(t)
	key := b.NewKey(t)
	one := b.Encrypt(t, key, "one")
	same := b.Encrypt(t, key, "one", "EncryptionContext", `{"a":"b"}`)
	other := b.Encrypt(t, key, "other")
	message, source := b.Export(t, b.ExportBody(t, apitest.Sealed{Blob: one, Context: ``},
		apitest.Sealed{Blob: one, Context: ``}, apitest.Sealed{Blob: one, Context: ``}), "Carries", "tags")
	if len(message) != crypto.TransportOverhead+crypto.TagKeyBytes {
		t.Errorf("the message has %d bytes; want %d, for only the tags' HMAC key",
			len(message), crypto.TransportOverhead+crypto.TagKeyBytes)
	}
	items := apitest.SealedBody(t, apitest.Sealed{Blob: same, Context: `{"a":"b"}`},
		apitest.Sealed{Blob: other, Context: ``}, apitest.Sealed{Blob: "no blob", Context: ``})
	response, err := b.Rows(t, "TagDataKeys", append(rows.AppendMessage(nil, message), items...))
	if err != nil {
		t.Fatal(err)
	}
	destination := apitest.Outcomes(t, rows.NewReader(response), false)
	if destination[0].Tag != source[0].Tag {
		t.Errorf("the same data key has the tags %x and %x; want them equal", source[0].Tag, destination[0].Tag)
	}
	if destination[1].Tag == source[1].Tag {
		t.Errorf("different data keys both have the tag %x", source[1].Tag)
	}
	if destination[2].Code != protocol.CodeInvalidParameter {
		t.Errorf("an invalid ciphertext has the code %q, want InvalidParameter", destination[2].Code)
	}
	if source[0].Tag == source[1].Tag {
		t.Error("two rows have equal tags, which reveals that they hold the same data key")
	}
}

// A message with exported data keys is bound to its two regions, the version of the public key that encrypts it (the
// transport key), its purpose and its number of rows.
func TestMigrationRejectsAlteredOrMisusedMessages(t *testing.T) {
	b := apitest.NewBatches(t)
	key := b.NewKey(t)
	row := apitest.Sealed{Blob: b.Encrypt(t, key, "x"), Context: ``}
	message, _ := b.Export(t, b.ExportBody(t, row))
	tagKey, _ := b.Export(t, b.ExportBody(t, row), "Carries", "tags")
	elsewhere, _ := b.Export(t, b.ExportBody(t, row), "To", "cn-shanghai")
	flipped := bytes.Clone(message)
	flipped[len(flipped)-1] ^= 1
	target := apitest.SealedFor{Key: key, Context: ``}
	const malformed, invalid = protocol.CodeParseRequestParameterException, protocol.CodeInvalidParameter
	for name, tc := range map[string]struct {
		action  string
		body    []byte
		changes []string
		code    string
	}{
		"changed":            {"ImportDataKeys", apitest.ImportBody(t, flipped, target), nil, malformed},
		"for another region": {"ImportDataKeys", apitest.ImportBody(t, elsewhere, target), nil, malformed},
		"from another region": {"ImportDataKeys", apitest.ImportBody(t, message, target),
			[]string{"From", "cn-shanghai"}, malformed},
		"of another version": {"ImportDataKeys", apitest.ImportBody(t, message, target),
			[]string{"TransportKeyVersion", "2"}, invalid},
		"tags as data keys": {"ImportDataKeys", apitest.ImportBody(t, tagKey, target), nil, malformed},
		"data keys as tags": {"TagDataKeys", append(rows.AppendMessage(nil, message), apitest.SealedBody(t, row)...),
			nil, malformed},
		"more rows than keys":  {"ImportDataKeys", apitest.ImportBody(t, message, target, target), nil, malformed},
		"fewer rows than keys": {"ImportDataKeys", apitest.ImportBody(t, message), nil, malformed},
		"no message":           {"ImportDataKeys", []byte{1}, nil, malformed},
		"version zero": {"ImportDataKeys", apitest.ImportBody(t, message, target),
			[]string{"TransportKeyVersion", "0"}, invalid},
		"no source": {"ImportDataKeys", apitest.ImportBody(t, message, target), []string{"From", "-"},
			protocol.CodeMissingParameter},
		"no transport key": {"ExportDataKeys", apitest.SealedBody(t, row), nil, malformed},
	} {
		if _, err := b.Rows(t, tc.action, tc.body, tc.changes...); apitest.ErrorCode(err) != tc.code {
			t.Errorf("%s: %v; want %s", name, err, tc.code)
		}
	}

	// An export request whose last row is cut short by up to 60 bytes is malformed too.
	whole := b.ExportBody(t, row)
	for n := len(whole) - 60; n < len(whole); n++ {
		if _, err := b.Rows(t, "ExportDataKeys", whole[:n]); apitest.ErrorCode(err) != protocol.CodeParseRequestParameterException {
			t.Fatalf("cut after %d of %d bytes: %v; want code ParseRequestParameterException", n, len(whole), err)
		}
	}
}

// A ciphertext whose header names the wrong algorithm is rejected. Other rows under the same key succeed, in any order.
func TestRowWithTheWrongAlgorithmDoesNotAffectOtherRows(t *testing.T) {
	b := apitest.NewBatches(t)
	right := b.Encrypt(t, b.NewKey(t), "x")
	raw := apitest.Unb64(t, right)
	raw[1] = byte(crypto.AlgorithmXSM4GCM) // the header's second byte names the algorithm
	wrong := base64.StdEncoding.EncodeToString(raw)
	for _, items := range [][]apitest.Sealed{{{Blob: wrong, Context: ``}, {Blob: right, Context: ``}},
		{{Blob: right, Context: ``}, {Blob: wrong, Context: ``}, {Blob: right, Context: ``}}} {
		message, exported := b.Export(t, b.ExportBody(t, items...), "Carries", "tags")
		response, err := b.Rows(t, "TagDataKeys", append(rows.AppendMessage(nil, message),
			apitest.SealedBody(t, items...)...))
		if err != nil {
			t.Fatal(err)
		}
		for action, all := range map[string][]apitest.Outcome{
			"ExportDataKeys": exported,
			"TagDataKeys":    apitest.Outcomes(t, rows.NewReader(response), false),
		} {
			for i, row := range items {
				if want := map[string]string{wrong: protocol.CodeInvalidParameter}[row.Blob]; all[i].Code != want {
					t.Errorf("%s: row %d of %d: %q; want %q", action, i, len(items), all[i].Code, want)
				}
			}
		}
	}
}

// Data keys are exported to the destination's public transport key. They can still be imported after one rotation of
// that key, but not after two.
func TestImportAcceptsThePreviousTransportKey(t *testing.T) {
	b := apitest.NewBatches(t)
	key := b.NewKey(t)
	message, _ := b.Export(t, b.ExportBody(t, apitest.Sealed{Blob: b.Encrypt(t, key, "x"), Context: ``}))
	for rotations, want := range []string{apitest.NoRejection, apitest.NoRejection, protocol.CodeInvalidParameter} {
		if rotations > 0 {
			b.RotateTransport(t)
		}
		if _, err := b.Rows(t, "ImportDataKeys", apitest.ImportBody(t, message,
			apitest.SealedFor{Key: key, Context: ``})); apitest.ErrorCode(err) != want {
			t.Errorf("after %d rotations: %v; want %s", rotations, err, want)
		}
	}
}

func TestMigrationBatchLimitsRowsAndBytes(t *testing.T) {
	tier.Slow(t)
	b := apitest.NewBatches(t)
	row := apitest.Sealed{Blob: b.Encrypt(t, b.NewKey(t), "x"), Context: ``}
	many := make([]apitest.Sealed, rows.MaxRows+1)
	for i := range many {
		many[i] = row
	}
	if _, all := b.Export(t, b.ExportBody(t, many[:rows.MaxRows]...)); len(all) != rows.MaxRows {
		t.Errorf("%d outcomes of %d rows", len(all), rows.MaxRows)
	}
	if _, err := b.Rows(t, "ExportDataKeys", b.ExportBody(t,
		many...)); apitest.ErrorCode(err) != protocol.CodeParseRequestParameterException {
		t.Errorf("a row too many: %v; want code ParseRequestParameterException", err)
	}

	// Fill a body to exactly rows.MaxBytes with invalid ciphertexts. Each row also has two length prefixes of 2 bytes.
	// The rows fail one by one, but the call as a whole succeeds.
	body := b.ExportBody(t)
	for len(body)+2+65000+2 <= rows.MaxBytes {
		body = rows.AppendBytes(rows.AppendBytes(body, make([]byte, 65000)), "")
	}
	body = rows.AppendBytes(rows.AppendBytes(body, make([]byte, rows.MaxBytes-len(body)-4)), "")
	if len(body) != rows.MaxBytes {
		t.Fatalf("a body of %d bytes; want batch.MaxBytes", len(body))
	}
	b.Export(t, body)
	var e *client.Error
	if _, err := b.Rows(t, "ExportDataKeys", append(body, 0)); !errors.As(err, &e) ||
		e.Status != http.StatusRequestEntityTooLarge {
		t.Errorf("a byte too many: got %v; want status 413", err)
	}
}

func TestMigrationActionsNeedRowsAndMeridiansAPIVersion(t *testing.T) {
	b := apitest.NewBatches(t)
	_, err := b.Client.CallMeridian(t.Context(), "ExportDataKeys", params{"To": "x", "TransportKeyVersion": "1"}, nil)
	if apitest.ErrorCode(err) != protocol.CodeParseRequestParameterException {
		t.Errorf("ExportDataKeys with a form instead of rows: got %v; want ParseRequestParameterException", err)
	}
	if want := "needs a body of type " + rows.ContentType; err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("ExportDataKeys with a form instead of rows: got %v; want it to contain %q", err, want)
	}
	if _, err := b.Rows(t, "GetTransportKey", []byte("rows")); apitest.ErrorCode(err) != protocol.CodeParseRequestParameterException {
		t.Errorf("GetTransportKey with rows: got %v; want ParseRequestParameterException", err)
	}
	if _, err := b.Client.CallMeridian(t.Context(), "Encrypt", nil,
		nil); apitest.ErrorCode(err) != protocol.CodeInvalidActionNotFound {
		t.Errorf("Encrypt in Meridian's API version: got %v; want InvalidActionNotFound", err)
	}
	if _, err := b.Client.Call(t.Context(), "ExportDataKeys", nil,
		nil); apitest.ErrorCode(err) != protocol.CodeInvalidActionNotFound {
		t.Errorf("ExportDataKeys in the KMS API version: got %v; want InvalidActionNotFound", err)
	}
}

// A dry run does not decrypt, so it must not reveal whether a row has the right encryption context.
func TestDryRunOfAnExportDoesNotDecrypt(t *testing.T) {
	b := apitest.NewBatches(t)
	body := b.ExportBody(t, apitest.Sealed{Blob: b.Encrypt(t, b.NewKey(t), "x"), Context: `{"wrong":"context"}`})
	if _, rows := b.Export(t, body); rows[0].Code != protocol.CodeInvalidParameter {
		t.Errorf("in a real export, the row has the code %q, want InvalidParameter", rows[0].Code)
	}
	if _, err := b.Rows(t, "ExportDataKeys", body, "DryRun",
		"true"); apitest.ErrorCode(err) != protocol.CodeDryRunOperationError {
		t.Errorf("the dry run returned %v, want DryRunOperationError", err)
	}
}

// The settings can list (pin) the public keys of the regions to which data keys may be exported. ExportDataKeys must
// reject any other destination. That also holds for a dry run, and for a call that exports only the rows' checksums.
func TestExportDataKeysNeedsAPinnedDestination(t *testing.T) {
	b := apitest.NewBatches(t)
	body := b.ExportBody(t, apitest.Sealed{Blob: b.Encrypt(t, b.NewKey(t), "x"), Context: ``})
	for _, pinned := range []bool{false, true} {
		b.Peers = actions.Peers{Pinned: [][sha256.Size]byte{sha256.Sum256([]byte("another"))}}
		if pinned {
			b.Peers.Pinned = append(b.Peers.Pinned, sha256.Sum256(b.Public))
		}
		b.Server, b.Identity = b.NewServer(t, api.Limits{})
		b.Serve(t)
		want := map[string]string{"false": protocol.CodeForbiddenExportNotAllowed, "true": protocol.CodeForbiddenExportNotAllowed}
		if pinned {
			want = map[string]string{"false": apitest.NoRejection, "true": protocol.CodeDryRunOperationError}
		}
		for dry, code := range want {
			for _, carries := range []string{"data-keys", "tags"} {
				if _, err := b.Rows(t, "ExportDataKeys", body, "DryRun", dry, "Carries",
					carries); apitest.ErrorCode(err) != code {
					t.Errorf("pinned %v, dry run %s, %s: %v; want %s", pinned, dry, carries, err, code)
				}
			}
		}
	}
}

// A caller without permission gets the same denial for each row, whether or not its key exists.
func TestMigrationIsAuthorizedRowByRow(t *testing.T) {
	b := apitest.NewBatches(t)
	key, gone := b.NewKey(t), b.NewKey(t)
	ofExistingKey, ofDestroyedKey := b.Encrypt(t, key, "x"), b.Encrypt(t, gone, "x")
	b.OK(t, "ScheduleKeyDeletion", params{"KeyId": gone, "PendingWindowInDays": "7"})
	b.Clock.Advance(8 * 24 * time.Hour)
	b.Destroy(t, gone)
	message, _ := b.Export(t, b.ExportBody(t, apitest.Sealed{Blob: ofExistingKey, Context: ``}))
	b = b.As(t, b.NewUser(t))
	_, all := b.Export(t, b.ExportBody(t, apitest.Sealed{Blob: ofExistingKey, Context: ``},
		apitest.Sealed{Blob: ofDestroyedKey, Context: ``}))
	response, err := b.Rows(t, "ImportDataKeys", apitest.ImportBody(t, message, apitest.SealedFor{Key: key, Context: ``}))
	if err != nil {
		t.Fatal(err)
	}
	for i, o := range append(all, apitest.Outcomes(t, rows.NewReader(response), true)...) {
		if o.Code != protocol.CodeForbiddenNoPermission {
			t.Errorf("row %d has the code %q; want %s", i, o.Code, protocol.CodeForbiddenNoPermission)
		}
	}
	for _, action := range []string{"GetTransportKey", "RotateTransportKey"} {
		if _, err := b.Client.CallMeridian(t.Context(), action, nil,
			nil); apitest.ErrorCode(err) != protocol.CodeForbiddenNoPermission {
			t.Errorf("%s: CallMeridian returned %v; want code ForbiddenNoPermission", action, err)
		}
	}
}

// A sealed node fails the call as a whole with a temporary error. It does not report an error for each row.
func TestSealedNodeFailsTheWholeMigrationBatch(t *testing.T) {
	b := apitest.NewBatches(t)
	body := b.ExportBody(t, apitest.Sealed{Blob: b.Encrypt(t, b.NewKey(t), "x"), Context: ``})
	b.Sealed = true
	defer func() { b.Sealed = false }()
	if _, err := b.Rows(t, "ExportDataKeys", body); apitest.ErrorCode(err) != protocol.CodeServiceUnavailableTemporary {
		t.Errorf("%v; want %s", err, protocol.CodeServiceUnavailableTemporary)
	}
}

// Until a region has its first transport key (the key pair to which other regions export data keys), GetTransportKey
// returns a temporary error. A rotation of that key is throttled if it loses a race with a concurrent one.
func TestRegionWithoutTransportKeyReturnsRetryableErrors(t *testing.T) {
	b := &apitest.Batches{Harness: apitest.NewHarness(t, api.Limits{})}
	b.Serve(t)
	_, err := b.Client.CallMeridian(t.Context(), "GetTransportKey", nil, nil)
	if apitest.ErrorCode(err) != protocol.CodeServiceUnavailableTemporary {
		t.Errorf("%v; want %s", err, protocol.CodeServiceUnavailableTemporary)
	}
	b.Proposed = func() *storepb.Result { return &storepb.Result{Code: storepb.Code_PRIMARY_CHANGED} }
	if _, err := b.Client.CallMeridian(t.Context(), "RotateTransportKey", nil,
		nil); apitest.ErrorCode(err) != protocol.CodeRejectedThrottling {
		t.Errorf("a rotation that lost a race with another: got %v; want %s", err, protocol.CodeRejectedThrottling)
	}
}
