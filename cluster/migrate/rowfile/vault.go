package rowfile

import (
	"bytes"
	"encoding/base64"
	"errors"
	"slices"

	"meridian/crypto"
	"meridian/crypto/blobtext"
)

// Vault binds a ciphertext to two byte strings, its parameters context and associated_data. Each becomes one entry of
// the encryption context. The value is the standard Base64 that Vault's API takes, and an empty string has no entry.
// Applications compute these entries to decrypt, so the mapping never changes.
const (
	VaultContext        = "vault_context"
	VaultAssociatedData = "vault_associated_data"
)

// vaultFields holds the two parameters as a file of rows has them, in Base64.
type vaultFields struct {
	context, associatedData string
	hasObject               bool // the context field holds an encryption context instead
}

// readContext reads a row's context field. In rows from Vault, a string that is no JSON object is Vault's context.
func (v *vaultFields) readContext(row *Row, columns *Columns, text []byte, isString bool) {
	v.hasObject = bytes.HasPrefix(bytes.TrimSpace(text), []byte("{"))
	if columns.AssociatedData != "" && isString && !v.hasObject {
		v.context = string(text)
		return
	}
	row.ReadContext(text)
}

// addTo adds the fields to a row's encryption context, or rejects the row. A row that has moved keeps its field
// associated_data, but the run has written its whole context.
func (v *vaultFields) addTo(row *Row) {
	if v.context == "" && v.associatedData == "" || v.hasObject && !blobtext.IsVault(row.Blob) {
		return
	}
	pairs := row.Context.Pairs()
	pairs = row.appendVaultEntry(pairs, VaultContext, "context", v.context)
	pairs = row.appendVaultEntry(pairs, VaultAssociatedData, "associated_data", v.associatedData)
	row.SetContext(pairs)
	row.mapped = true
}

// appendVaultEntry appends the entry for one of Vault's parameters, unless the context has it already.
// Like Vault, it accepts line breaks in the Base64, which the entry does not have.
func (r *Row) appendVaultEntry(pairs []crypto.Pair, name, parameter, text string) []crypto.Pair {
	value, err := base64.StdEncoding.DecodeString(text)
	if err != nil {
		r.Reject(CodeContext, "Vault's %s must be in standard Base64, as its API takes it", parameter)
	}
	entry := crypto.Pair{Name: name, Value: base64.StdEncoding.EncodeToString(value)}
	if len(value) == 0 || slices.Contains(pairs, entry) {
		return pairs
	}
	return append(pairs, entry)
}

// SetContext sets the row's encryption context, or rejects the row if the pairs are invalid.
func (r *Row) SetContext(pairs []crypto.Pair) {
	var err error
	r.Context, err = crypto.NewContext(pairs)
	if invalid, ok := errors.AsType[*crypto.ContextError](err); ok { // NewContext returns no other type
		r.Reject(CodeContext, "encryption context: %s", invalid.Reason)
	}
}
