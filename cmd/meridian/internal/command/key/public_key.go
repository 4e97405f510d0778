package key

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/pem"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"meridian/cluster/api/protocol"
	"meridian/cmd/meridian/internal/cli"
)

// publicKeyView is the result of `meridian key export-public`.
type publicKeyView struct {
	KeyID     string `json:"key_id"`
	Version   string `json:"key_version_id"`
	PublicKey string `json:"public_key"` // PEM
	SHA256    string `json:"sha256"`     // of the DER form; peers pin this value
	cli.ResponseInfo
}

func newKeyExportPublicCommand(v *cli.APICommand) *cobra.Command {
	var file dataFlags
	var version string
	c := &cobra.Command{
		Use:   "export-public KEY",
		Short: "Export the public key of an asymmetric key",
		Long: `Writes the public key of an asymmetric key as PEM (SubjectPublicKeyInfo). Use it
to encrypt or verify without calling the service, for example with openssl.`,
		Example: `  meridian key export-public alias/releases --out releases.pem
  meridian key export-public alias/transport --regions regions.yaml --region sh-prod`,
	}
	v.RunWithKey(c, func(ctx context.Context, s *cli.Session, key string) error {
		ref, err := s.KeyRef(ctx, key)
		if err != nil {
			return err
		}
		id, err := resolveVersion(ctx, s, ref, version)
		if err != nil {
			return err
		}
		p, err := fetchPublicKey(ctx, s, ref, id)
		if err != nil {
			return err
		}
		if s.Explain {
			return cli.ErrExplained
		}
		return file.writeResult(s, p, func(w io.Writer) { fmt.Fprint(w, p.PublicKey) })
	})
	file.addOutFlag(c)
	addVersionFlag(c, v, &version, "the newest")
	return c
}

// NewPublicKeyCommand returns `meridian public-key`, a top-level name for `meridian key export-public`.
func NewPublicKeyCommand() *cobra.Command {
	v := &cli.APICommand{}
	c := newKeyExportPublicCommand(v)
	c.Use = "public-key KEY"
	c.Example = `  meridian public-key alias/releases --out releases.pem`
	v.AddTo(c)
	return c
}

// fetchPublicKey returns the public key of a key version, with its SHA-256 fingerprint. Under --explain-api the result
// is empty.
func fetchPublicKey(ctx context.Context, s *cli.Session, key, version string) (publicKeyView, error) {
	var body struct{ KeyId, KeyVersionId, PublicKey string }
	params := map[string]string{"KeyId": key, "KeyVersionId": version}
	resp, err := s.Send(ctx, protocol.ActionGetPublicKey, params, &body)
	p := publicKeyView{
		KeyID:        body.KeyId,
		Version:      body.KeyVersionId,
		PublicKey:    body.PublicKey,
		ResponseInfo: cli.NewResponseInfo(resp),
	}
	if err != nil || s.Explain {
		return p, err
	}
	der, err := p.der()
	sum := sha256.Sum256(der)
	p.SHA256 = hex.EncodeToString(sum[:])
	return p, err
}

// der returns the public key as a DER SubjectPublicKeyInfo.
func (p publicKeyView) der() ([]byte, error) {
	block, _ := pem.Decode([]byte(p.PublicKey))
	if block == nil {
		return nil, fmt.Errorf("the public key of version %s in the response is not valid PEM", p.Version)
	}
	return block.Bytes, nil
}
