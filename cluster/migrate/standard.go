package migrate

import (
	"cmp"
	"context"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"fmt"

	"meridian/cluster/migrate/rowfile"
)

// exportScheme is how data keys travel between two regions of any kind.
const exportScheme = "RSAES_OAEP_SHA_256"

// Transport is the key pair of the destination under whose public half data keys leave the source.
type Transport struct {
	Key, Version string // ids
	public       string // SubjectPublicKeyInfo in DER, Base64
	parsed       any    // public
}

// ErrNoTransportKey says that no data key can travel under a key.
var ErrNoTransportKey = errors.New("a transport key is RSA_2048 for ENCRYPT/DECRYPT")

// FindTransport finds the transport key that a name means in the destination: an RSA_2048 key for ENCRYPT/DECRYPT. It uses
// the newest version.
func FindTransport(ctx context.Context, to *Region, name string) (Transport, error) {
	k, err := to.describe(ctx, name)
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
	if err := to.Call(ctx, "ListKeyVersions", map[string]string{"KeyId": k.ID, "PageSize": "1"}, &listed); err != nil {
		return Transport{}, err
	}
	if len(listed.KeyVersions.KeyVersion) == 0 {
		return Transport{}, fmt.Errorf("key %s of %s has no version", k.ID, to.ID)
	}
	t := Transport{Key: k.ID, Version: listed.KeyVersions.KeyVersion[0].KeyVersionId}
	var found struct{ PublicKey string }
	if err := to.Call(ctx, "GetPublicKey", map[string]string{"KeyId": t.Key, "KeyVersionId": t.Version}, &found); err != nil {
		return Transport{}, err
	}
	block, _ := pem.Decode([]byte(found.PublicKey))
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

// WayStandard is the name of the way of [Standard] in a journal.
const WayStandard = "standard"

// Standard moves rows with nothing but the public API: the source exports each data key under the transport key of the
// destination, which takes it from there. Whoever moves it sees RSA ciphertext alone. Two calls a row; a data key has at
// most 190 bytes.
type Standard struct {
	*routes
	transport Transport
}

// NewStandard makes the way between two regions.
func NewStandard(from, to *Region, transport Transport, mapping Mapping) *Standard {
	return &Standard{newRoutes(from, to, mapping), transport}
}

// Batch is one: rows are moved one by one, many at once.
func (s *Standard) Batch() int { return 1 }

// Move moves rows.
func (s *Standard) Move(ctx context.Context, rows []*rowfile.Row) ([]rowfile.Outcome, error) {
	return moveEach(ctx, rows, s.routes, s)
}

// open has the source export the data key of a row.
func (s *Standard) open(ctx context.Context, row *rowfile.Row) (opened, *rowfile.RowError, error) {
	var exported struct{ ExportedDataKey, KeyId, KeyVersionId string }
	err := s.from.Call(ctx, "ExportDataKey", exporting(row, s.transport.public), &exported)
	if refused, err := refusal(err); refused != nil || err != nil {
		return opened{}, cmp.Or(s.tooLarge(row), refused), err
	}
	return opened{exported: exported.ExportedDataKey, key: exported.KeyId, version: exported.KeyVersionId}, nil, nil
}

// exporting is what a region is asked for a row's data key under a public key.
func exporting(row *rowfile.Row, public string) map[string]string {
	return map[string]string{
		"CiphertextBlob": base64.StdEncoding.EncodeToString(row.Blob), "EncryptionContext": contextParam(row.Context),
		"PublicKeyBlob": public, "WrappingAlgorithm": exportScheme, "WrappingKeySpec": "RSA_2048",
	}
}

// seal has the destination take what was exported.
func (s *Standard) seal(ctx context.Context, row *rowfile.Row, target string, o opened) (sealed, *rowfile.RowError, error) {
	var taken struct{ CiphertextBlob, KeyId, KeyVersionId string }
	err := s.to.Call(ctx, "ReEncrypt", s.taking(o.exported, row, target), &taken)
	if refused, err := refusal(err); refused != nil || err != nil {
		return sealed{}, refused, err
	}
	blob, err := base64.StdEncoding.DecodeString(taken.CiphertextBlob)
	if err != nil || len(blob) == 0 {
		return sealed{}, nil, errors.New("ReEncrypt answered with no ciphertext")
	}
	return sealed{blob: blob, key: taken.KeyId, version: taken.KeyVersionId}, nil, nil
}

// taking is what the destination is asked for what was exported.
func (s *Standard) taking(exported string, row *rowfile.Row, target string) map[string]string {
	return map[string]string{
		"CiphertextBlob": exported, "SourceKeyId": s.transport.Key, "SourceKeyVersionId": s.transport.Version,
		"SourceEncryptionAlgorithm": exportScheme, "DestinationKeyId": target, "DestinationEncryptionContext": contextParam(row.Sealing()),
	}
}

// maxExported is the longest data key that RSA_2048 with OAEP and SHA-256 carries, in bytes.
const maxExported = 190
