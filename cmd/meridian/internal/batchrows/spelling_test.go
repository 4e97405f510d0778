package batchrows

import (
	"strings"
	"testing"
)

// A field that looks like another name for the key or the context must fail its row, with an error that suggests the
// right name. Otherwise the field would be ignored silently.
func TestOtherSpellingsOfAFieldFailTheRow(t *testing.T) {
	for _, test := range []struct {
		format *rowFormat
		// This maps each field name to the spelling that the error must suggest, or to "" if the name is accepted.
		right map[string]string
	}{
		{encryptFormat(), map[string]string{
			"key.id": "key_id", "DestinationKeyId": "key_id",
			"EncryptionContext": "context", "encryption_context": "context",
			"KEY_ID": "", "KeyId": "", "key-id": "", "key": "", "context_to": "",
		}},
		{decryptFormat(), map[string]string{
			"EncryptionContext": "context", "SourceEncryptionContext": "context",
			"key_id": "", "KeyId": "", "to": "", "context_to": "",
		}},
		{reencryptFormat(), map[string]string{
			"KeyId": "to", "DestinationKeyId": "to",
			"EncryptionContext": "context", "SourceEncryptionContext": "context",
			"DestinationEncryptionContext": "context_to", "context.to": "context_to", "to-context": "context_to",
			"key_id": "", "Context_To": "", "contextTo": "",
		}},
	} {
		for name, right := range test.right {
			line := `{"` + test.format.input + `":"AAAA","` + name + `":"{}"}`
			r, _ := convertLine(t, test.format, line)
			if right == "" && r.Err != nil {
				t.Errorf("%s: got %v, want no error", line, r.Err)
			}
			if right != "" && (r.Err == nil || !strings.HasSuffix(r.Err.Reason, `name it "`+right+`"`)) {
				t.Errorf("%s: got %v, want an error that names %q", line, r.Err, right)
			}
		}
	}
}

// If a row has the exact name, another spelling is the application's own field, and is copied.
func TestExactNameWins(t *testing.T) {
	r, line := convertLine(t, reencryptFormat(), `{"Cipher Text":"x","ciphertext":"AAAA","To":"Bob","to":"alias/a"}`)
	if want := `{"Cipher Text":"x","ciphertext":"bmV3","To":"Bob","to":"alias/a"}`; line != want {
		t.Errorf("got %s, want %s", line, want)
	}
	if r.key != "alias/a" {
		t.Errorf("the key is %q, want alias/a", r.key)
	}
}
