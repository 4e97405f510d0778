package remote

import (
	"cmp"
	"context"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"fmt"

	"meridian/cluster/api/client"
	"meridian/cluster/migrate/rowfile"
	"meridian/cluster/protocol"
)

// exportAlgorithm encrypts the data keys that the standard method transfers.
const exportAlgorithm = "RSAES_OAEP_SHA_256"

// Transport is the destination's RSA key under whose public half the source exports data keys.
type Transport struct {
	Key, Version string // ids
	public       string // SubjectPublicKeyInfo in DER, Base64
	parsed       any    // the same public key, parsed
}

// ErrNoTransportKey means that a key has the wrong spec or usage for a transport key.
var ErrNoTransportKey = errors.New("a transport key must be RSA_2048 with usage ENCRYPT/DECRYPT")

// FindTransport fetches the newest public key of the named destination key, which must be an RSA_2048 key for
// ENCRYPT/DECRYPT.
func FindTransport(ctx context.Context, to *Region, name string) (Transport, error) {
	k, err := to.describeKey(ctx, name)
	if err != nil {
		return Transport{}, err
	}
	if k.Spec != "RSA_2048" || k.Usage != "ENCRYPT/DECRYPT" {
		return Transport{}, fmt.Errorf("key %s of %s is %s for %s; %w", k.ID, to.ID, k.Spec, k.Usage, ErrNoTransportKey)
	}
	var listed struct {
		KeyVersions struct {
			KeyVersion []struct{ KeyVersionId string }
		}
	}
	if err := to.Call(
		ctx, protocol.ActionListKeyVersions, map[string]string{"KeyId": k.ID, "PageSize": "1"}, &listed,
	); err != nil {
		return Transport{}, err
	}
	if len(listed.KeyVersions.KeyVersion) == 0 {
		return Transport{}, fmt.Errorf("key %s of %s has no version", k.ID, to.ID)
	}
	t := Transport{Key: k.ID, Version: listed.KeyVersions.KeyVersion[0].KeyVersionId}
	var found client.GetPublicKeyResponse
	if err := to.Call(
		ctx, protocol.ActionGetPublicKey, map[string]string{"KeyId": t.Key, "KeyVersionId": t.Version}, &found,
	); err != nil {
		return Transport{}, err
	}
	block, _ := pem.Decode([]byte(found.PEM))
	if block == nil {
		return Transport{}, fmt.Errorf("the public key of %s in %s is not PEM", k.ID, to.ID)
	}
	t.parsed, err = x509.ParsePKIXPublicKey(block.Bytes)
	if err != nil {
		return Transport{}, fmt.Errorf("the public key of %s in %s: %w", k.ID, to.ID, err)
	}
	t.public = base64.StdEncoding.EncodeToString(block.Bytes)
	return t, nil
}

// Standard transfers rows using only the public KMS API. The source exports each data key under the destination's
// transport key (ExportDataKey), and the destination wraps it under the target key (ReEncrypt). The migration client
// sees only RSA ciphertext. Each row takes two calls, and a data key may have at most 190 bytes.
type Standard struct {
	*router
	transport Transport
}

// NewStandard returns the standard method between two regions.
func NewStandard(from, to *Region, transport Transport, mapping Mapping) *Standard {
	return &Standard{newRouter(from, to, mapping), transport}
}

// BatchSize returns 1: each row needs its own calls.
func (s *Standard) BatchSize() int { return 1 }

// Move transfers the rows and returns an outcome for each.
func (s *Standard) Move(ctx context.Context, rows []*rowfile.Row) ([]rowfile.Outcome, error) {
	return moveEach(ctx, rows, s.router, s)
}

// exportKey has the source export a row's data key under the transport key.
func (s *Standard) exportKey(ctx context.Context, row *rowfile.Row) (exportedKey, *rowfile.RowError, error) {
	var exported struct{ ExportedDataKey, KeyId, KeyVersionId string }
	err := s.from.Call(ctx, protocol.ActionExportDataKey, exportParams(row, s.transport.public), &exported)
	if rowErr, err := SplitRowError(err); rowErr != nil || err != nil {
		return exportedKey{}, cmp.Or(s.checkSize(row), rowErr), err
	}
	return exportedKey{
		exported: exported.ExportedDataKey, key: exported.KeyId, version: exported.KeyVersionId,
	}, nil, nil
}

// exportParams returns the parameters of the ExportDataKey call that exports a row's data key under a public key.
func exportParams(row *rowfile.Row, public string) map[string]string {
	return map[string]string{
		"CiphertextBlob": base64.StdEncoding.EncodeToString(row.Blob), "EncryptionContext": contextParam(row.Context),
		"PublicKeyBlob": public, "WrappingAlgorithm": exportAlgorithm, "WrappingKeySpec": "RSA_2048",
	}
}

// wrapKey has the destination re-encrypt an exported data key under the target key.
func (s *Standard) wrapKey(
	ctx context.Context, row *rowfile.Row, target string, o exportedKey,
) (wrappedKey, *rowfile.RowError, error) {
	var resp struct{ CiphertextBlob, KeyId, KeyVersionId string }
	err := s.to.Call(ctx, protocol.ActionReEncrypt, s.reEncryptParams(o.exported, row, target), &resp)
	if rowErr, err := SplitRowError(err); rowErr != nil || err != nil {
		return wrappedKey{}, rowErr, err
	}
	blob, err := base64.StdEncoding.DecodeString(resp.CiphertextBlob)
	if err != nil || len(blob) == 0 {
		return wrappedKey{}, nil, errors.New("ReEncrypt returned no ciphertext")
	}
	if resp.KeyId == s.transport.Key { // Alibaba Cloud's SDK says that the response names the key that decrypted
		return wrappedKey{blob: blob, key: target}, nil, nil
	}
	return wrappedKey{blob: blob, key: resp.KeyId, version: resp.KeyVersionId}, nil, nil
}

// reEncryptParams returns the parameters of the ReEncrypt call for an exported data key.
func (s *Standard) reEncryptParams(exported string, row *rowfile.Row, target string) map[string]string {
	return map[string]string{
		"CiphertextBlob": exported, "SourceKeyId": s.transport.Key, "SourceKeyVersionId": s.transport.Version,
		"SourceEncryptionAlgorithm": exportAlgorithm, "DestinationKeyId": target,
		"DestinationEncryptionContext": contextParam(row.TargetContext()),
	}
}

// maxExportedBytes is the longest data key that RSA-2048 with OAEP and SHA-256 can encrypt.
const maxExportedBytes = 190
