package key

import (
	"context"
	"errors"

	"github.com/spf13/cobra"

	"meridian/cluster/api/client"
	"meridian/cluster/api/protocol"
	"meridian/cmd/meridian/internal/cli"
)

// pairFlags say which asymmetric key a crypto verb uses, and how.
type pairFlags struct{ key, algorithm, version string }

func (f *pairFlags) addTo(c *cobra.Command, v *cli.Verb, absent string) {
	encrypting.addAlgorithmFlag(c, "algorithm", &f.algorithm)
	addVersionFlag(c, v, &f.version, absent)
}

func (f *pairFlags) addKeyTo(c *cobra.Command, v *cli.Verb) {
	c.Flags().StringVar(&f.key, "key", "", "the asymmetric `KEY` that it was encrypted under")
	_ = c.RegisterFlagCompletionFunc("key", v.CompleteKeyFlag) // the flag is there
}

// given says that the flags speak of an asymmetric key.
func (f *pairFlags) given() bool { return f.algorithm != "" || f.version != "" }

// otherKindOfKey says that a key is not symmetric, as the action wants it.
func otherKindOfKey(err error) bool {
	var refused *client.Error
	return errors.As(err, &refused) && refused.Code == protocol.CodeUnsupportedOperation
}

// errContext says that only symmetric keys bind a context.
var errContext = cli.UsageError("an asymmetric key takes no --context")

// encrypt encrypts what Encrypt was to, under an asymmetric key.
func (f *pairFlags) encrypt(ctx context.Context, s *cli.Session, params map[string]string, dryRun bool) (cryptView, error) {
	key, scheme, err := pairKey(ctx, s, params["KeyId"], f.algorithm, encrypting)
	if err != nil {
		return cryptView{}, err
	}
	return f.encryptUnder(ctx, s, key, scheme, params, dryRun)
}

// encryptInstead encrypts what Encrypt refused for its key, unless that is a
// symmetric one after all: then the refusal stands.
func (f *pairFlags) encryptInstead(ctx context.Context, s *cli.Session, params map[string]string, dryRun bool, refused error) (cryptView, error) {
	k, err := s.Describe(ctx, params["KeyId"])
	if err != nil || cli.AlgorithmOf(k.Spec) == 0 || cli.AlgorithmOf(k.Spec).Symmetric() {
		return cryptView{}, refused
	}
	scheme, err := encrypting.defaultFor(k)
	if err != nil {
		return cryptView{}, err
	}
	return f.encryptUnder(ctx, s, k.ID, scheme, params, dryRun)
}

func (f *pairFlags) encryptUnder(ctx context.Context, s *cli.Session, key, scheme string, params map[string]string, dryRun bool) (cryptView, error) {
	if params["EncryptionContext"] != "" {
		return cryptView{}, errContext
	}
	version, err := chosenVersion(ctx, s, key, f.version)
	if err != nil {
		return cryptView{}, err
	}
	params = map[string]string{"KeyId": key, "KeyVersionId": version, "Algorithm": scheme, "Plaintext": params["Plaintext"]}
	return crypt(ctx, s, protocol.ActionAsymmetricEncrypt, params, dryRun)
}

// decrypt decrypts what Decrypt was to, under an asymmetric key.
func (f *pairFlags) decrypt(ctx context.Context, s *cli.Session, params map[string]string, dryRun bool) (cryptView, error) {
	if params["EncryptionContext"] != "" {
		return cryptView{}, errContext
	}
	return f.open(ctx, s, func(key, version, scheme string) (cryptView, error) {
		params := map[string]string{"KeyId": key, "KeyVersionId": version, "Algorithm": scheme, "CiphertextBlob": params["CiphertextBlob"]}
		return crypt(ctx, s, protocol.ActionAsymmetricDecrypt, params, dryRun)
	})
}

// open calls with the version that is named, else with one after the other until
// one opens the ciphertext.
func (f *pairFlags) open(ctx context.Context, s *cli.Session, call func(key, version, scheme string) (cryptView, error)) (cryptView, error) {
	key, scheme, err := pairKey(ctx, s, f.key, f.algorithm, encrypting)
	if err != nil {
		return cryptView{}, err
	}
	versions, err := versionsToTry(ctx, s, key, f.version)
	if err != nil {
		return cryptView{}, err
	}
	err = cli.Fail(cli.ExitNotFound, errors.New("the key has no version"))
	for _, version := range versions {
		var answer cryptView
		answer, err = call(key, version, scheme)
		if refused, ok := errors.AsType[*client.Error](err); !ok || !cli.PairRefused(refused) {
			return answer, err
		}
	}
	return cryptView{}, err
}
