package undo

import (
	"bytes"

	"meridian/cluster/migrate/rowfile"
	"meridian/crypto/blobtext"
)

// IsMisencoded reports whether a row's value is a ciphertext in another encoding than the value that the run wrote.
// Meridian reads many encodings, but the application reads only its own. White space around a value does not count, and
// column decides between the variants of Base64 if written does not.
func IsMisencoded(value, written []byte, column *blobtext.Column) bool {
	blob, _, errValue := rowfile.ParseFile(value)
	form, errWritten := new(rowfile.Row).ReadFile(column, written)
	if errValue != nil || errWritten != nil || blobtext.IsVault(blob) { // Vault's ciphertexts have only one form
		return false
	}
	return !bytes.Equal(bytes.TrimSpace(value), bytes.TrimSpace(form.In(column).Append(nil, blob)))
}
