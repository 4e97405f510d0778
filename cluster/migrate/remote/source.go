package remote

import (
	"context"
	"strings"

	"meridian/cluster/migrate/rowfile"
	"meridian/crypto"
)

// Source is an external key service that rows move in from: Vault, OpenBao or AWS KMS. It is safe for concurrent use.
//
// Its methods retry with [Service.Retry]. An error that is a [*rowfile.RowError] concerns only the key that was asked
// about. An invalid or expired credential is never such an error, and never fails a row.
type Source interface {
	// Service returns the retries and counters of the source's calls.
	Service() *Service
	// Realm is the part of the source's name that precedes a key's name in a journal. It has no slash.
	Realm() string
	// RowsPerCall returns the number of rows that Decrypt prefers to send in one request.
	RowsPerCall() int
	// KeyOf returns the key of a valid row's ciphertext, without a call. The key is empty if only Decrypt reveals it.
	// The error has the code [rowfile.CodeNoBlob] if the ciphertext cannot be one of the source.
	KeyOf(row *rowfile.Row) (SourceKey, *rowfile.RowError)
	// Decrypt decrypts rows, and returns a result for each. The caller must wipe them, also after an error.
	Decrypt(ctx context.Context, rows []*rowfile.Row) (Results, error)
	// Names returns the names by which a [Mapping] can match a key, at least one. It omits the aliases unless they are
	// asked for.
	Names(ctx context.Context, key string, withAliases bool) ([]string, error)
	// CheckKey returns nil if the key version is able to decrypt. It decrypts nothing.
	CheckKey(ctx context.Context, key SourceKey) error
	// Close closes idle connections.
	Close()
}

// IsExternal reports whether the value of --from names a [Source] rather than a region.
func IsExternal(name string) bool {
	return strings.HasPrefix(name, rowfile.VaultPrefix) || strings.HasPrefix(name, rowfile.AWSPrefix)
}

// SourceKey is a key of a Source. Version is empty if the source does not reveal it.
type SourceKey struct{ Name, Version string }

// Result is the plaintext that a Source returned for a row, or the row's error.
type Result struct {
	Data crypto.Secret
	Key  SourceKey
	Err  *rowfile.RowError
}

// Results has one Result for each row of a batch.
type Results []Result

// Wipe overwrites the plaintexts with zeros.
func (results Results) Wipe() {
	for _, r := range results {
		r.Data.Wipe()
	}
}

// CodeDenied is the error code of a row whose key the credentials may not use in a Source.
const CodeDenied = "SourceDenied"

// SourceError is a failure of a call to a Source. Status says how to handle it, as for an HTTP response: 429 and 5xx
// are retried, and 403 means that the credentials are not accepted.
type SourceError struct {
	Status int
	Err    error
}

func (e *SourceError) Error() string { return e.Err.Error() }

func (e *SourceError) Unwrap() error { return e.Err }
