package remote

import (
	"context"

	"meridian/cluster/migrate"
	"meridian/cluster/migrate/rowfile"
	"meridian/crypto"
	"meridian/crypto/blobtext"
)

// A foreign ciphertext, one created by another service, has no Meridian header, so its key is known only when that
// service decrypts it. In the examples of Alibaba Cloud's documentation a ciphertext begins with its key id as text.
// That is not guaranteed, so the prefix is a hint, trusted only if the region concerned has such a key.

// routeForeign picks the route for a ciphertext without a Meridian header. It rejects the row with headersOnly or if
// the source runs Meridian, unless the row is already under a key of a foreign destination. The route has no target if
// only decryption can reveal the source key and the row names no target itself.
func (r *router) routeForeign(ctx context.Context, row *rowfile.Row) (route, *rowfile.RowError, error) {
	rowErr := rowfile.RowErrorf(
		rowfile.CodeNoBlob, "the value is not a Meridian ciphertext; for other formats, see docs/guides/migrate.md",
	)
	if crypto.IsBase64OfBlob(row.Blob) {
		return route{}, rowfile.RowErrorf(
			rowfile.CodeNoBlob, "the ciphertext is Base64-encoded twice; decode it once",
		), nil
	}
	if blobtext.IsVault(row.Blob) {
		return route{}, rowfile.RowErrorf(
			rowfile.CodeNoBlob, "the value is a ciphertext of Vault; move it with --from vault:MOUNT/KEY",
		), nil
	}
	if r.headersOnly || r.from.isMeridian && r.to.isMeridian {
		return route{}, rowErr, nil
	}
	hint, hinted := migrate.ForeignKeyHint(row.Blob)
	if hinted && !r.to.isMeridian {
		key, unknown, err := r.targets.resolve(ctx, hint)
		if err != nil {
			return route{}, nil, err
		}
		if unknown == nil && key == hint {
			return r.routeFromKey(ctx, row, keyRef{region: r.to.ID, key: hint})
		}
	}
	if r.from.isMeridian {
		return route{}, rowErr, nil
	}
	ref := keyRef{region: r.from.ID}
	if hinted {
		_, unknown, err := r.hints.lookup(hint, func() (struct{}, error) {
			_, err := r.from.describeKey(ctx, hint)
			return struct{}{}, err
		})
		if err != nil {
			return route{}, nil, err
		}
		if unknown == nil {
			ref.key = hint
		}
	}
	if ref.key == "" && row.To == "" {
		return route{foreign: true}, nil, nil
	}
	rt, rowErr, err := r.routeFromKey(ctx, row, ref)
	rt.foreign = true
	return rt, rowErr, err
}
