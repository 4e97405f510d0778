package actions_test

import (
	"errors"
	"slices"
	"testing"

	"meridian/cluster/api/client"
	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/protocol"
	"meridian/cluster/protocol/rows"
	"meridian/crypto"
)

// messageOf encrypts arbitrary bytes under the public key with which the region receives data keys, as a faulty source
// region could.
func messageOf(tb testing.TB, b *apitest.Batches, purpose crypto.TransferPurpose, plaintext []byte) []byte {
	tb.Helper()
	public, err := crypto.ParseTransportPublic(b.Public)
	if err != nil {
		tb.Fatal(err)
	}
	transfer := crypto.TransferContext{From: apitest.RegionID, To: apitest.RegionID, Version: 1, Purpose: purpose}
	message, err := public.Seal(transfer, plaintext)
	if err != nil {
		tb.Fatal(err)
	}
	return message
}

// The encrypted message in a migration request starts with an HMAC key for the rows' checksums (the "tag key"). In
// ImportDataKeys, the data keys follow. The test sends each action a valid body, and then malformed ones. Each error
// must say which part is malformed.
func TestMigrationSaysWhichPartOfABodyIsMalformed(t *testing.T) {
	b := apitest.NewBatches(t)
	key := b.NewKey(t)
	row := apitest.Sealed{Blob: b.Encrypt(t, key, "x"), Context: ``}
	tagKey := make([]byte, crypto.TagKeyBytes)
	importing := func(plaintext []byte) []byte {
		return apitest.ImportBody(t, messageOf(t, b, crypto.CarriesDataKeys, plaintext),
			apitest.SealedFor{Key: key, Context: ``})
	}
	tagging := func(plaintext []byte) []byte {
		return append(rows.AppendMessage(nil, messageOf(t, b, crypto.CarriesTagKey, plaintext)),
			apitest.SealedBody(t, row)...)
	}
	valid := map[string][]byte{
		"ExportDataKeys": b.ExportBody(t, row),
		"ImportDataKeys": importing(rows.AppendBytes(slices.Clone(tagKey), "data key")),
		"TagDataKeys":    tagging(tagKey),
	}
	for action, body := range valid {
		if _, err := b.Rows(t, action, body); err != nil {
			t.Errorf("%s with a valid body returned %v, want no error", action, err)
		}
	}
	const truncated = "the body is truncated or malformed"
	const tooManyRows = "the body has more rows than the message has data keys"
	const notOnlyTagKey = "the message must contain only the tag key"
	for name, test := range map[string]struct {
		action string
		body   []byte
		reason string
	}{
		"truncated transport key":   {"ExportDataKeys", valid["ExportDataKeys"][:len(b.Public)], truncated},
		"truncated row":             {"ImportDataKeys", valid["ImportDataKeys"][:len(valid["ImportDataKeys"])-1], truncated},
		"truncated message":         {"ImportDataKeys", valid["ImportDataKeys"][:10], truncated},
		"stray byte after the rows": {"ImportDataKeys", append(slices.Clone(valid["ImportDataKeys"]), 0), truncated},
		"row without a data key":    {"ImportDataKeys", importing(tagKey), tooManyRows},
		"short tag key to import":   {"ImportDataKeys", importing(tagKey[1:]), "the message does not start with a tag key"},
		"short tag key":             {"TagDataKeys", tagging(tagKey[1:]), notOnlyTagKey},
		"long tag key":              {"TagDataKeys", tagging(make([]byte, crypto.TagKeyBytes+1)), notOnlyTagKey},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := b.Rows(t, test.action, test.body)
			got, ok := errors.AsType[*client.Error](err)
			if !ok || got.Code != protocol.CodeParseRequestParameterException {
				t.Fatalf("got the error %v, want ParseRequestParameterException", err)
			}
			if want := "The request cannot be parsed: " + test.reason + "."; got.Message != want {
				t.Errorf("the message is %q, want %q", got.Message, want)
			}
		})
	}
}

func TestImportRejectsAnEmptyOrOversizedDataKey(t *testing.T) {
	b := apitest.NewBatches(t)
	target := apitest.SealedFor{Key: b.NewKey(t), Context: ``}
	for size, want := range map[int]string{
		0:                              protocol.CodeInvalidParameter,
		1:                              "",
		protocol.MaxPlaintextBytes:     "",
		protocol.MaxPlaintextBytes + 1: protocol.CodeInvalidParameter,
	} {
		plaintext := rows.AppendBytes(make([]byte, crypto.TagKeyBytes), make([]byte, size))
		response, err := b.Rows(t, "ImportDataKeys",
			apitest.ImportBody(t, messageOf(t, b, crypto.CarriesDataKeys, plaintext), target))
		if err != nil {
			t.Fatalf("with a data key of %d bytes, the whole call failed: %v", size, err)
		}
		if got := apitest.Outcomes(t, rows.NewReader(response), true)[0].Code; got != want {
			t.Errorf("a data key of %d bytes gets the code %q, want %q", size, got, want)
		}
	}
}
