package crypt

import (
	"bytes"
	"cmp"
	"context"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/dataio"
	"meridian/cmd/meridian/internal/kms"
	"meridian/crypto"
	"meridian/store/typo"
)

// exportFlags select the public key, and the algorithm, under which a data key is exported.
type exportFlags struct{ publicKeyFile, algorithm string }

func (f *exportFlags) addTo(c *cobra.Command) {
	c.Flags().StringVar(&f.publicKeyFile, "to-public", "",
		"`FILE` with the RSA_2048 or EC_SM2 public key to export to (PEM or DER)")
	encryptUsage.addAlgorithmFlag(c, "algorithm", &f.algorithm)
}

// exportSpecs are the specs of the public keys under which a data key can be exported.
var exportSpecs = []string{"RSA_2048", "EC_SM2"}

// load reads the file of --to-public into key, and detects the public key's spec.
func (f *exportFlags) load(key *kms.WrappingKey) error {
	if f.publicKeyFile == "" {
		return clierr.UsageError("--to-public FILE is required")
	}
	der, err := dataio.ReadSmallFile("--to-public", f.publicKeyFile)
	if err != nil {
		return err
	}
	der, err = parsePublicKeyFile(dataio.NormalizeIfText(der))
	if err != nil {
		return clierr.UsageError("--to-public: %s %w", f.publicKeyFile, err)
	}
	for _, spec := range exportSpecs {
		_, err = crypto.ParsePublicKey(crypto.AlgorithmOf(spec), der)
		if err != nil {
			continue
		}
		schemes := crypto.SchemeNames(crypto.UsageEncrypt, spec)
		scheme, err := cli.ParseAPIName("--algorithm", cmp.Or(f.algorithm, schemes[0]), schemes)
		key.PublicKeyBlob = base64.StdEncoding.EncodeToString(der)
		key.WrappingKeySpec = spec
		key.WrappingAlgorithm = scheme
		return err
	}
	return clierr.UsageError(
		"--to-public: %s does not contain an %s public key (SubjectPublicKeyInfo, PEM or DER)",
		f.publicKeyFile, typo.OrList(exportSpecs),
	)
}

// parsePublicKeyFile converts a public key in PEM or DER, in SubjectPublicKeyInfo or PKCS #1 form, to a DER
// SubjectPublicKeyInfo. Input that is neither PEM nor PKCS #1 is returned unchanged, for the caller to validate.
func parsePublicKeyFile(text []byte) ([]byte, error) {
	block, _ := pem.Decode(text)
	switch {
	case bytes.Count(text, []byte("-----BEGIN ")) > 1:
		return nil, errors.New("contains several PEM blocks; expected only the one public key to export to")
	case block == nil:
		if key, err := x509.ParsePKCS1PublicKey(text); err == nil {
			return x509.MarshalPKIXPublicKey(key)
		}
		return text, nil
	case block.Type == "PUBLIC KEY":
		return block.Bytes, nil
	// PKCS #1, from openssl -RSAPublicKey_out, ssh-keygen -m PEM or Node.js
	case block.Type == "RSA PUBLIC KEY":
		key, err := x509.ParsePKCS1PublicKey(block.Bytes)
		if err != nil {
			return nil, errors.New("contains a corrupt RSA PUBLIC KEY")
		}
		return x509.MarshalPKIXPublicKey(key)
	}
	return nil, fmt.Errorf(
		"contains a %s; expected only the public key, as written by meridian key export-public", block.Type)
}

// newDatakeyExportCommand returns `meridian datakey export`, which has the server re-encrypt an existing ciphertext
// under a public key.
func newDatakeyExportCommand(v *cli.APICommand) *cobra.Command {
	var data dataFlags
	var export exportFlags
	var contexts []string
	var raw, dryRun bool
	c := &cobra.Command{
		Use:   "export [CIPHERTEXT]",
		Short: "Re-encrypt a data key under a public key without revealing it",
		Long: `Decrypts a ciphertext inside the service and encrypts the result under a public
key. Only the holder of the private key can read it, so it is safe in transit.

To export to another region, use the public key of an RSA key in that region.
The exporting region decides which public keys are allowed.`,
		Example: `  meridian key export-public alias/transport --regions regions.yaml --region sh-prod --out sh.pem
  meridian datakey export --in key.enc --to-public sh.pem --out key.sh`,
		Args:              cobra.MaximumNArgs(1),
		ValidArgsFunction: cobra.NoFileCompletions,
		PreRunE:           dataio.FileCheck{DataArg: 1}.Run,
	}
	c.RunE = v.Run(func(ctx context.Context, s *cli.Session, args []string) (err error) {
		request := kms.ExportRequest{DecryptRequest: kms.DecryptRequest{DryRun: dryRun}}
		request.EncryptionContext, err = cli.ContextJSON(contexts)
		if err != nil {
			return err
		}
		if replacesCiphertext(data.Out) {
			return overwriteError("--out", data.Out)
		}
		if err := export.load(&request.WrappingKey); err != nil {
			return err
		}
		blob, err := data.readBlob(s, args)
		if err != nil {
			return err
		}
		request.CiphertextBlob = base64.StdEncoding.EncodeToString(blob)
		result, err := s.ExportDataKey(ctx, request)
		switch {
		case err != nil:
			return err
		case dryRun:
			return printCryptoDryRun(s, "export the data key")
		case !s.IsHuman():
			return data.WriteResult(s, result, nil)
		}
		return writeEncoded(data.Out, s, result.Exported, raw)
	})
	cli.FailOverToPartner(c)
	data.addTo(c)
	addContextFlag(c, &contexts)
	export.addTo(c)
	c.Flags().BoolVar(&raw, "raw", false, "write the result as binary instead of Base64")
	cli.AddDryRun(c, &dryRun)
	return c
}
