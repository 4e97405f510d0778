package migrate

import (
	"context"
	"errors"

	"meridian/cluster/migrate/rowfile"
	"meridian/crypto"
)

// Rules select rows to skip and change encryption contexts. The zero value changes nothing.
type Rules struct {
	Region   string          // the source region
	Skip     map[string]bool // ids of source keys whose rows are left unchanged
	Contexts ContextRules    // for rows that do not name a target context themselves
}

// Apply applies the rules to a row. It sets Skip or Target, or rejects the row if its new context would be invalid.
func (r Rules) Apply(row *rowfile.Row) {
	if row.Err != nil {
		return
	}
	if len(r.Skip) > 0 {
		if r.Skip[blobKeyID(r.Region, row.Blob)] {
			row.Skip = true
			return
		}
	}
	if row.Target != nil || len(r.Contexts) == 0 {
		return
	}
	target, err := r.Contexts.Map(row.Context)
	if err != nil {
		rowErr, _ := errors.AsType[*crypto.ContextError](err) // Map returns no other type
		row.Reject(rowfile.FaultContext, "the one that it is to go into: %s", rowErr.Reason)
		return
	}
	row.Target = &target
}

// blobKeyID returns the key id that a blob claims to be under. It is empty if the blob names no key or belongs to
// another region.
func blobKeyID(region string, blob []byte) string {
	b, err := crypto.ParseBlob(blob)
	if err != nil {
		key, _ := ForeignKeyHint(blob)
		return key
	}
	if b.Region != region {
		return ""
	}
	return b.KeyID.String()
}

// KeyVersionName returns REGION/KEYID/VERSION of a Meridian blob, or "" for any other input.
func KeyVersionName(text []byte) string {
	blob, err := crypto.ParseBlob(text)
	if err != nil {
		return ""
	}
	return blob.Region + "/" + blob.KeyID.String() + "/" + blob.VersionID.String()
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

// KeyIDs resolves key names to a set of ids. An id is not looked up, so the caller can name a key that has been
// deleted.
func (r *Region) KeyIDs(ctx context.Context, names []string) (map[string]bool, error) {
	ids := map[string]bool{}
	for _, name := range names {
		if id, ok := crypto.ParseKeyID(name); ok {
			ids[id.String()] = true
			continue
		}
		k, err := r.Key(ctx, name)
		if err != nil {
			return nil, err
		}
		ids[k.ID] = true
	}
	return ids, nil
}
