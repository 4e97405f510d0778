package crypt

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"meridian/cluster/api/client"
	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/kms"
	"meridian/crypto"
)

// asymmetricFlags select the key, algorithm and key version for asymmetric encryption or decryption.
type asymmetricFlags struct{ key, algorithm, version string }

// addTo declares --algorithm and --version. addKeyFlag declares --key.
func (f *asymmetricFlags) addTo(c *cobra.Command, v *cli.APICommand, defaultVersionHelp string) {
	encryptUsage.addAlgorithmFlag(c, "algorithm", &f.algorithm)
	addVersionFlag(c, v, &f.version, defaultVersionHelp)
}

func (f *asymmetricFlags) addKeyFlag(c *cobra.Command, v *cli.APICommand) {
	c.Flags().StringVar(&f.key, "key", "",
		"`KEY` that the ciphertext was encrypted under; required if it is asymmetric")
	_ = c.RegisterFlagCompletionFunc("key", v.CompleteKeyFlag) // fails only for an unknown flag
}

// hasAlgorithmOrVersion reports whether an algorithm or a version was given. Both apply only to asymmetric keys.
func (f *asymmetricFlags) hasAlgorithmOrVersion() bool { return f.algorithm != "" || f.version != "" }

// isUnsupportedOperation reports whether the server rejected an action as unsupported for the key, as Encrypt does for
// an asymmetric key.
func isUnsupportedOperation(err error) bool {
	var apiErr *client.Error
	return errors.As(err, &apiErr) && apiErr.Code == protocol.CodeUnsupportedOperation
}

// errAsymmetricContext rejects --context with an asymmetric key: only symmetric keys bind an encryption context.
var errAsymmetricContext = clierr.UsageError("--context cannot be used with an asymmetric key")

// encrypt serves an Encrypt request with AsymmetricEncrypt.
func (f *asymmetricFlags) encrypt(ctx context.Context, s *cli.Session, r kms.EncryptRequest) (kms.CryptoResult, error) {
	key, scheme, err := resolveAsymmetricKey(ctx, s, r.KeyID, f.algorithm, encryptUsage)
	if err != nil {
		return kms.CryptoResult{}, err
	}
	return f.encryptWithKey(ctx, s, key, scheme, r)
}

// retryEncrypt falls back to AsymmetricEncrypt after Encrypt failed with encryptErr. It returns encryptErr if the key
// cannot be described, has an unknown spec, or is symmetric after all.
func (f *asymmetricFlags) retryEncrypt(
	ctx context.Context, s *cli.Session, r kms.EncryptRequest, encryptErr error,
) (kms.CryptoResult, error) {
	k, err := s.Describe(ctx, r.KeyID)
	if err != nil || crypto.AlgorithmOf(k.Spec).Kind() != crypto.KindKeyPair {
		return kms.CryptoResult{}, encryptErr
	}
	scheme, err := encryptUsage.defaultScheme(k)
	if err != nil {
		return kms.CryptoResult{}, err
	}
	return f.encryptWithKey(ctx, s, k.ID, scheme, r)
}

// encryptWithKey calls AsymmetricEncrypt with the plaintext of r, using the key version of --version or else the newest
// one. It fails if r has an encryption context.
func (f *asymmetricFlags) encryptWithKey(
	ctx context.Context, s *cli.Session, key, scheme string, r kms.EncryptRequest,
) (kms.CryptoResult, error) {
	if r.EncryptionContext != "" {
		return kms.CryptoResult{}, errAsymmetricContext
	}
	version, err := resolveVersion(ctx, s, key, f.version)
	if err != nil {
		return kms.CryptoResult{}, err
	}
	use := kms.KeyPairUse{KeyID: key, KeyVersionID: version, Algorithm: scheme, DryRun: r.DryRun}
	return s.AsymmetricEncrypt(ctx, use, r.Plaintext)
}

// decrypt serves a Decrypt request with AsymmetricDecrypt, trying key versions with tryVersions. It fails if r has an
// encryption context.
func (f *asymmetricFlags) decrypt(ctx context.Context, s *cli.Session, r kms.DecryptRequest) (kms.CryptoResult, error) {
	if r.EncryptionContext != "" {
		return kms.CryptoResult{}, clierr.UsageError("--context cannot be used with this ciphertext: it is corrupt, or " +
			"is that of an asymmetric key")
	}
	return f.tryVersions(ctx, s, func(key, version, scheme string) (kms.CryptoResult, error) {
		use := kms.KeyPairUse{KeyID: key, KeyVersionID: version, Algorithm: scheme, DryRun: r.DryRun}
		return s.AsymmetricDecrypt(ctx, use, r.CiphertextBlob)
	})
}

// tryVersions invokes call with the key version that the flags select, or else with each version, newest first, because
// an asymmetric ciphertext does not identify its version. It moves on to the next version only when the server reports
// that the ciphertext cannot be decrypted.
func (f *asymmetricFlags) tryVersions(
	ctx context.Context,
	s *cli.Session,
	call func(key, version, scheme string) (kms.CryptoResult, error),
) (kms.CryptoResult, error) {
	key, scheme, err := resolveAsymmetricKey(ctx, s, f.key, f.algorithm, encryptUsage)
	if errors.Is(err, errSymmetricKey) {
		err = clierr.Fail(clierr.ExitFailed, fmt.Errorf(
			"%s is symmetric, but the ciphertext is corrupt or is not that of a symmetric key", f.key))
	}
	if err != nil {
		return kms.CryptoResult{}, err
	}
	versions, err := versionsToTry(ctx, s, key, f.version)
	if err != nil {
		return kms.CryptoResult{}, err
	}
	err = clierr.Fail(clierr.ExitNotFound, errors.New("the key has no version"))
	for _, version := range versions {
		var result kms.CryptoResult
		result, err = call(key, version, scheme)
		if apiErr, ok := errors.AsType[*client.Error](err); !ok || !cli.IsAsymmetricDecryptFailure(apiErr) {
			return result, err
		}
	}
	return kms.CryptoResult{}, err
}
