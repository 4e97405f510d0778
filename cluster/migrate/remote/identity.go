package remote

import (
	"context"
	"errors"
	"net/http"
	"slices"

	"meridian/cluster/api/client"
	"meridian/cluster/migrate/rowfile"
	"meridian/cluster/protocol"
	"meridian/crypto"
	"meridian/crypto/blobtext"
)

// ErrAnotherRegion means that the endpoints configured for a region belong to a different region.
var ErrAnotherRegion = errors.New("the endpoints belong to another region")

// Identify detects whether the region runs Meridian and, if so, checks that it has the configured id. The id goes
// unchecked for another service, and for a region that responds with status 403, which counts as Meridian. Call
// Identify once, before the first row. It returns [ErrAnotherRegion], a [*NoResponseError], or a connection error.
func (r *Region) Identify(ctx context.Context) error {
	_, err := fetchTransportKey(ctx, r, map[string]string{protocol.ParamProbe: "true"})
	var apiErr *client.Error
	switch {
	// the region knows the action
	case err == nil, IsCorrupt(err), errors.As(err, &apiErr) && apiErr.Status == http.StatusForbidden:
		r.isMeridian = true
		return nil
	case errors.Is(err, ErrNotMeridian), errors.As(err, &apiErr):
		return nil
	}
	return err
}

// NewBlobBytes predicts the size of the blob that the region would give a row. Most other services' blobs do not reveal
// the size of their data keys, so the result is then a lower bound. It is 0 if the region is another service.
func (r *Region) NewBlobBytes(row *rowfile.Row) int {
	const minDataKeyBytes = 16
	if !r.isMeridian {
		return 0
	}
	// A ciphertext of Vault has a nonce and a tag, unless it has the size of an RSA key.
	const vaultOverhead = 12 + 16
	if v, ok := blobtext.ParseVault(row.Blob); ok && !slices.Contains([]int{256, 384, 512}, v.Bytes) {
		return crypto.BlobBytes(r.ID, max(v.Bytes-vaultOverhead, 0))
	}
	blob, err := crypto.ParseBlob(row.Blob)
	if err != nil {
		return crypto.BlobBytes(r.ID, minDataKeyBytes)
	}
	return crypto.BlobBytes(r.ID, blob.PlaintextBytes())
}

// maxNewBlobBytes limits the size of a blob that another service returns. Meridian's blobs are shorter.
const maxNewBlobBytes = 16 << 10

// checkNewBlob rejects a blob returned by the destination that is too long or is not under the target key. A foreign
// blob is opaque, so only its length is checked.
func (r *router) checkNewBlob(blob []byte, rt route) *rowfile.RowError {
	if len(blob) > maxNewBlobBytes {
		return rowfile.RowErrorf(
			CodeDiffers, "%s returned %d bytes that are not a ciphertext; the result was not written", r.to.ID,
			len(blob),
		)
	}
	if !r.to.isMeridian {
		return nil
	}
	return r.to.checkBlobKey(blob, rt.id)
}

// checkBlobKey rejects anything but a Meridian blob under the given key of this region.
func (r *Region) checkBlobKey(blob []byte, key crypto.KeyID) *rowfile.RowError {
	if parsed, err := crypto.ParseBlob(blob); err != nil || parsed.Region != r.ID || parsed.KeyID != key {
		return rowfile.RowErrorf(
			CodeDiffers, "%s did not return a ciphertext under the requested key; the result was not written", r.ID,
		)
	}
	return nil
}
