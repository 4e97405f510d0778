package batchrows

import (
	"strings"

	"meridian/cluster/migrate/rowfile"
)

// These tables map the API's names and other spellings, as normalizeName returns them, to the field that a command
// interprets. To copy such a field would silently apply the default key or encryption context instead.
var (
	encryptSpellings = map[string]string{
		"keyid":                        fieldKeyID,
		"destinationkeyid":             fieldKeyID,
		"encryptioncontext":            fieldContext,
		"sourceencryptioncontext":      fieldContext,
		"destinationencryptioncontext": fieldContext,
	}
	decryptSpellings = map[string]string{
		"encryptioncontext":       fieldContext,
		"sourceencryptioncontext": fieldContext,
	}
	reencryptSpellings = map[string]string{
		"keyid":                        fieldTo,
		"destinationkeyid":             fieldTo,
		"encryptioncontext":            fieldContext,
		"sourceencryptioncontext":      fieldContext,
		"destinationencryptioncontext": fieldContextTo,
		"contextto":                    fieldContextTo,
		"tocontext":                    fieldContextTo,
	}
)

// normalizeName returns a field's name in lower case and without separators.
func normalizeName(field rowfile.Field) string { return strings.ReplaceAll(field.Folded, ".", "") }

// checkSpellings rejects a row that has another name for a field that the command interprets.
func (f *rowFormat) checkSpellings(r *row) *rowfile.RowError {
	spellings := decryptSpellings
	if f.isReencrypt() {
		spellings = reencryptSpellings
	} else if f.input == fieldPlaintext {
		spellings = encryptSpellings
	}
	for _, field := range r.Fields {
		right, found := spellings[normalizeName(field)]
		if !found {
			continue
		}
		// encrypt copies key_id to its output, which must remain valid input for reencrypt. The API's KeyId is more
		// likely meant as the destination.
		isCopied := strings.EqualFold(strings.TrimSpace(field.Name), fieldKeyID)
		if !hasName(field, right) && !isCopied {
			return rowfile.RowErrorf(rowfile.CodeSyntax,
				"the field %.64q would be ignored: name it %q", field.Name, right)
		}
	}
	return nil
}
