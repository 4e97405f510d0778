package remote

import (
	"context"
	"fmt"

	"golang.org/x/sync/errgroup"

	"meridian/cluster/migrate"
	"meridian/cluster/migrate/rowfile"
	"meridian/cluster/protocol"
	"meridian/crypto"
)

// OldRows passes the rows that a rollback would restore to do, in batches, with their old blobs and their contexts.
type OldRows func(do func([]*rowfile.Row) error) error

// OldRowError means that the source has not decrypted the old blob of a row.
type OldRowError struct {
	ID    string
	Cause *rowfile.RowError
}

func (e *OldRowError) Error() string { return fmt.Sprintf("ciphertext of %q: %v", e.ID, e.Cause) }

// DecryptOldRows has an external source decrypt the first row of each key version, and every row that does not show its
// version. A key's description proves too little: Vault creates a deleted key again, with the same name and version.
// The error for a row is an [*OldRowError].
func DecryptOldRows(ctx context.Context, source Source, oldRows OldRows) error {
	tried := map[SourceKey]bool{}
	return oldRows(func(rows []*rowfile.Row) error {
		calls, ctx := errgroup.WithContext(ctx)
		calls.SetLimit(migrate.DefaultParallel)
		for _, row := range rows {
			key, rowErr := source.KeyOf(row)
			if rowErr == nil && key.Version != "" && tried[key] {
				continue
			}
			tried[key] = true
			calls.Go(func() error {
				results, err := source.Decrypt(ctx, []*rowfile.Row{row})
				results.Wipe()
				if err == nil && results[0].Err != nil {
					return &OldRowError{row.ID, results[0].Err}
				}
				return err
			})
		}
		return calls.Wait()
	})
}

// TryReimportedKeys has the region re-encrypt one row of each key version that [Region.CheckKeys] found reimported, and
// discards the result. That proves the material, and reveals no data key. The error for a row is an [*OldRowError].
func (r *Region) TryReimportedKeys(ctx context.Context, keys []*OldKey, oldRows OldRows) error {
	untried := map[SourceKey]*OldKey{}
	for _, k := range keys {
		if k.isReimported {
			untried[SourceKey{k.Key, k.Version}] = k
		}
	}
	if len(untried) == 0 {
		return nil
	}
	return oldRows(func(rows []*rowfile.Row) error {
		for _, row := range rows {
			blob, err := crypto.ParseBlob(row.Blob)
			key := SourceKey{blob.KeyID.String(), blob.VersionID.String()}
			if err != nil || untried[key] == nil {
				continue
			}
			if err := r.tryReimportedKey(ctx, untried[key], row); err != nil {
				return err
			}
			delete(untried, key)
		}
		return nil
	})
}

func (r *Region) tryReimportedKey(ctx context.Context, k *OldKey, row *rowfile.Row) error {
	params := decryptParams(&rowfile.Row{Blob: row.Blob})
	params["DestinationKeyId"] = k.Key
	params["SourceEncryptionContext"] = rowfile.ContextJSON(row.Context)
	params["DestinationEncryptionContext"] = params["SourceEncryptionContext"]
	rowErr, err := SplitRowError(r.Call(ctx, protocol.ActionReEncrypt, params, nil))
	switch {
	case rowErr == nil:
		return err
	case isDenied(rowErr):
		k.Unchecked = "its material was imported again, and may differ: " + rowErr.Error()
		return nil
	}
	return &OldRowError{row.ID, rowErr}
}
