package migrate

import (
	"errors"

	"meridian/cluster/migrate/rowfile"
	"meridian/crypto"
)

// Rules select rows to skip, change encryption contexts and decide the padding. The zero value changes nothing.
type Rules struct {
	Skip     map[string]bool // ids of source keys whose rows are left unchanged
	Only     *Selection      // if not nil, the rows of all other keys are left unchanged too
	Contexts ContextRules    // for rows that do not name a target context themselves
	Padded   *bool           // whether new Base64 is padded if the rows do not show it; nil if unknown
}

// Selection names the only keys whose rows move.
type Selection struct {
	Keys map[crypto.KeyID]bool
	// Destination is the region that the rows move to, or empty within one region. Its own rows count as kept.
	Destination string
}

// Has reports whether the key with this id is selected.
func (s *Selection) Has(key string) bool {
	id, _ := crypto.ParseKeyID(key) // the zero id is never selected
	return s.Keys[id]
}

// excludes reports whether a blob is neither under a selected key nor in the destination. A value that is not a blob
// is not excluded, because it may be a corrupt row of a selected key.
func (s *Selection) excludes(blob []byte) bool {
	b, err := crypto.ParseBlob(blob)
	return err == nil && !s.Keys[b.KeyID] && b.Region != s.Destination
}

// skips reports whether the rules leave the row with this blob unchanged.
func (r Rules) skips(blob []byte) bool {
	return len(r.Skip) > 0 && r.Skip[blobKeyID(blob)] || r.Only != nil && r.Only.excludes(blob)
}

// Apply applies the rules to a row. It sets Skip or Target, or rejects the row if its new context would be invalid. It
// never replaces a Target that the row already has. It leaves an invalid row alone, except that a skipped row needs no
// valid context.
func (r Rules) Apply(row *rowfile.Row) {
	if row.Err != nil && row.Err.Code == rowfile.CodeContext && r.skips(row.Blob) {
		row.Err = nil
	}
	if row.Err != nil {
		return
	}
	if r.Padded != nil && row.Column != nil {
		row.Column.AssumePadding(*r.Padded)
	}
	if hasSeveralBlobs(row.Blob) { // the first alone would decide that the row is kept
		row.Reject(rowfile.CodeNoBlob, "the value holds several ciphertexts; see docs/guides/migrate.md")
		return
	}
	if r.skips(row.Blob) {
		row.Skip = true
		return
	}
	if row.Target != nil || len(r.Contexts) == 0 {
		return
	}
	target, err := r.Contexts.Map(row.Context)
	if err != nil {
		rowErr, _ := errors.AsType[*crypto.ContextError](err) // Map returns no other type
		row.Reject(rowfile.CodeContext, "destination encryption context: %s", rowErr.Reason)
		return
	}
	row.Target = &target
}

func hasSeveralBlobs(value []byte) bool {
	headers := 0
	if len(value) >= 2*crypto.BlobBytes("", 0) {
		crypto.SearchHeaders(value, func(crypto.Header, int) { headers++ })
	}
	return headers > 1
}

// blobKeyID returns the key id that a blob claims to be under, whichever region made the blob. For any other input it
// returns the text from [ForeignKeyHint], which need not be a key id.
func blobKeyID(blob []byte) string {
	b, err := crypto.ParseBlob(blob)
	if err != nil {
		key, _ := ForeignKeyHint(blob)
		return key
	}
	return b.KeyID.String()
}

// RuledFormat applies Rules to every row that it reads from Format.
type RuledFormat struct {
	rowfile.Format
	Rules Rules
}

// Next returns the next row with the rules applied.
func (r RuledFormat) Next() (*rowfile.Row, error) {
	row, err := r.Format.Next()
	if err == nil {
		r.Rules.Apply(row)
	}
	return row, err
}

// ForeignKeyHint returns the key id with which a foreign ciphertext begins, if there is one. If ok is false, id may
// still hold the ciphertext's first bytes.
func ForeignKeyHint(blob []byte) (id string, ok bool) {
	const n = len("08c33a6f-4e0a-4a1b-a3fa-7ddfa1d4f8a1")
	if len(blob) <= n {
		return "", false
	}
	id = string(blob[:n])
	_, ok = crypto.ParseKeyID(id)
	return id, ok
}
