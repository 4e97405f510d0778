package crypt

import (
	"context"
	"encoding/binary"
	"slices"

	"meridian/cluster/api/actions"
	"meridian/cluster/api/internal/wire"
	"meridian/cluster/protocol"
	"meridian/cluster/protocol/rows"
	"meridian/crypto"
)

var importDataKeysAction = actions.Action{
	Version:   protocol.MeridianVersion,
	Name:      protocol.ActionImportDataKeys,
	TakesRows: true,
	DryRun:    true,
	Summary: "Encrypts data keys that another region exported. It then decrypts each new ciphertext and returns a tag, " +
		"which proves that the data key is unchanged.",
	Params: []actions.ParamSpec{fromParam, actions.TransportVersionParam, actions.DryRunParam},
	Errors: slices.Concat(
		[]string{
			protocol.CodeForbiddenKeyNotFound, protocol.CodeUnsupportedOperation,
			protocol.CodeParseRequestParameterException, protocol.CodeInvalidParameter,
		},
		actions.CryptoStateErrors, actions.DryRunErrors,
	),
	Handle: handleImportDataKeys,
}

func handleImportDataKeys(ctx context.Context, c *actions.Call) error {
	return runBatch(ctx, c, func(b *batchCall) error {
		r := rows.NewReader(b.Body)
		plaintext, err := b.DecryptMessage(b.view, r, crypto.CarriesDataKeys)
		if err != nil {
			return err
		}
		defer plaintext.Wipe()
		dataKeys := rows.NewReader(plaintext)
		tagKey := dataKeys.TagKey()
		if dataKeys.Err() != nil {
			return wire.Malformed("the message does not start with a tag key")
		}
		b.tags = crypto.NewDataKeyTags(tagKey)
		return b.importRows(r, dataKeys)
	})
}

// importRows pairs each row of r with the next data key of the message, encrypts the data key under the row's key and
// encryption context, and writes the row's outcome. It fails if the numbers of rows and data keys differ. A dry run
// returns the first row error or else ErrDryRun.
func (b *batchCall) importRows(r, dataKeys *rows.Reader) error {
	for index := 0; r.More(); {
		at := index
		if err := countRow(&index); err != nil {
			return err
		}
		id := r.KeyID()
		canonical := r.Bytes()
		dataKey := dataKeys.Bytes()
		switch {
		case r.Err() != nil:
			return actions.ErrMalformedRows()
		case dataKeys.Err() != nil:
			return wire.Malformed("the body has more rows than the message has data keys")
		}
		rejection, err := b.importRow(at, id, canonical, dataKey)
		if rejection != nil {
			b.counts.count(id, crypto.VersionID{}, rejection)
		}
		switch {
		case err != nil:
			return err
		case rejection != nil && b.IsDryRun():
			return rejection
		case rejection != nil:
			b.Response.SetRows(rows.AppendRowError(b.Response.Bytes(), rejection.Code, rejection.Message))
		}
	}
	if dataKeys.More() || dataKeys.Err() != nil {
		return wire.Malformed("the message has more data keys than the body has rows")
	}
	return b.finish(r)
}

// importRow encrypts one data key, decrypts the new blob again, and writes the blob with the tag of the decrypted
// value. The first result rejects this row, and the caller must write and count that rejection. The second fails the
// whole call. A dry run stops before encrypting.
func (b *batchCall) importRow(index int, id crypto.KeyID, canonical, dataKey []byte) (*wire.Error, error) {
	encContext, err := crypto.ParseCanonicalContext(canonical)
	if rejection := actions.ContextParamError("EncryptionContext", err); rejection != nil {
		return rejection, nil
	}
	found, err := b.encryptionCipher(id, encContext)
	switch {
	case err != nil:
		return nil, err
	case found.err != nil:
		return found.err, b.NoteRejectedRow(b.view, id, encContext, found.err)
	case len(dataKey) == 0 || len(dataKey) > protocol.MaxPlaintextBytes:
		return wire.Invalid("data key", "it must contain 1 to "+actions.Decimal(protocol.MaxPlaintextBytes)+" bytes"), nil
	case b.IsDryRun():
		return nil, nil
	}
	region := b.Config().RegionID
	header := crypto.Header{
		Algorithm: found.cipher.Algorithm(), Region: region, KeyID: id, VersionID: found.key.PrimaryVersion,
	}
	out := rows.AppendSuccess(b.Response.Bytes())
	tagAt := len(out)
	out = append(out, make([]byte, crypto.DataKeyTagBytes)...)
	out = binary.BigEndian.AppendUint16(out, uint16(crypto.BlobBytes(region, len(dataKey))))
	blobAt := len(out)
	out, err = crypto.SealBlob(out, found.cipher, header, encContext, dataKey)
	if err != nil {
		return nil, err
	}
	again, err := b.decryptNewBlob(out[blobAt:], found.cipher, encContext)
	if err != nil {
		return nil, err
	}
	b.counts.count(id, header.VersionID, nil)
	b.tags.Append(out[:tagAt], index, again)
	b.Response.SetRows(out)
	return nil, nil
}

// decryptNewBlob decrypts a blob that was just created. The tag is computed from the result, so that it reflects the
// data key that the blob holds even if encryption went wrong.
func (b *batchCall) decryptNewBlob(raw []byte, cipher crypto.Cipher, encContext crypto.Context) ([]byte, error) {
	blob, err := crypto.ParseBlob(raw)
	if err != nil {
		return nil, err
	}
	return blob.Open(b.buffer[:0], cipher, encContext)
}
