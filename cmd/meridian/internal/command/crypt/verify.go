package crypt

import (
	"context"
	"encoding/base64"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/dataio"
	"meridian/cmd/meridian/internal/kms"
)

// verifyView is the result of `meridian verify`.
type verifyView struct {
	Valid     bool   `json:"valid"`
	KeyID     string `json:"key_id"`
	Version   string `json:"key_version_id,omitempty"` // the version that made the signature
	Algorithm string `json:"algorithm"`
	Tried     int    `json:"versions_tried"`
	kms.ResponseInfo
}

// NewVerifyCommand returns `meridian verify`.
func NewVerifyCommand() *cobra.Command {
	v := &cli.APICommand{}
	var message messageFlags
	var signatureFile, algorithm, version string
	c := &cobra.Command{
		Use:   "verify KEY",
		Short: "Verify the signature of a message",
		Long: `Verifies a signature (Base64, hex or binary). An ECDSA or SM2 signature may be
ASN.1 DER, or r and s side by side as in JWS. Pass the message or digest in the
same way as for "meridian sign". Without --version, every key version is tried,
newest first, and the result shows which version matched.

The exit code is 0 if the signature is valid and 6 if it is not.`,
		Example: `  meridian verify alias/releases --in app.tar.gz --signature-file app.tar.gz.sig`,
	}
	// The global flag --signature selects how requests are signed, and is easily mistaken for --signature-file.
	c.PreRunE = func(c *cobra.Command, args []string) error {
		if _, ok := v.Flags.Scheme(); !ok {
			return clierr.UsageError(
				"--signature %q: this flag selects how requests are signed; to pass the signature to verify, use "+
					"--signature-file %s",
				v.Flags.Signature, v.Flags.Signature,
			)
		}
		return dataio.FileCheck{}.Run(c, args)
	}
	v.RunWithKey(c, func(ctx context.Context, s *cli.Session, keyArg string) error {
		value, err := signatureFlag.read(s.In, signatureFile)
		if err != nil {
			return err
		}
		digest, err := message.explicitDigest(s.In)
		if err != nil {
			return err
		}
		key, scheme, err := resolveAsymmetricKey(ctx, s, keyArg, algorithm, signUsage)
		if err != nil {
			return err
		}
		versions, err := versionsToTry(ctx, s, key, version)
		if err != nil {
			return err
		}
		inputs, err := message.inputs(ctx, s, digest, key, scheme, versions)
		if err != nil {
			return err
		}
		return verifySignature(ctx, s, verifyRequest{key, scheme, value, versions, inputs})
	})
	v.AddTo(c)
	cli.FailOverToPartner(c)
	message.addTo(c)
	c.Flags().StringVar(&signatureFile, "signature-file", "", "`FILE` with the signature (- for stdin)")
	cli.OnlyOnce(c, "signature-file")
	signUsage.addAlgorithmFlag(c, "algorithm", &algorithm)
	addVersionFlag(c, v, &version, "try all, newest first")
	return c
}

// verifyRequest is a signature to check against several key versions. inputs[i] belongs to versions[i].
type verifyRequest struct {
	key, scheme string
	signature   []byte
	versions    []string
	inputs      [][]byte
}

// verifySignature calls AsymmetricVerify for each version until one accepts the signature, and prints the result. If no
// version accepts it, the error carries the exit code for a failed verification. A failed call ends the search at once.
func verifySignature(ctx context.Context, s *cli.Session, v verifyRequest) error {
	signature, err := signatureForAPI(v.signature, v.scheme)
	if err != nil {
		return err
	}
	encoded := base64.StdEncoding.EncodeToString(signature)
	result := verifyView{KeyID: v.key, Algorithm: v.scheme}
	for i, version := range v.versions {
		use := kms.KeyPairUse{KeyID: v.key, KeyVersionID: version, Algorithm: v.scheme}
		body, info, err := s.AsymmetricVerify(ctx, use, inputParam(v.inputs[i]), encoded)
		if err != nil {
			return err
		}
		result.Tried++
		result.ResponseInfo = info
		if body.KeyID != "" {
			result.KeyID = body.KeyID
		}
		if body.Valid {
			result.Valid = true
			result.Version = version
			break
		}
	}
	err = s.Value(result, func(w io.Writer) {
		if result.Valid && s.Quiet {
			fmt.Fprintln(w, result.Version)
		} else if result.Valid {
			fmt.Fprintf(w,
				"the signature is valid: %s by key %s, version %s\n", result.Algorithm, result.KeyID, result.Version,
			)
		}
	})
	if err != nil || result.Valid {
		return err
	}
	return signatureFlag.rejectedError(v.signature, fmt.Sprintf(
		"key %s did not sign this message using %s with %s",
		result.KeyID, result.Algorithm, describeVersions(v.versions),
	))
}

// describeVersions names the versions that were tried, for an error message.
func describeVersions(versions []string) string {
	if len(versions) == 1 {
		return "version " + versions[0]
	}
	return fmt.Sprintf("any of its %d versions", len(versions))
}
