package key

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"meridian/cmd/meridian/internal/cli"
	"meridian/crypto"
	"meridian/store/typo"
)

// pairUse is one of the two things that asymmetric keys do.
type pairUse struct {
	usage   string                            // of the API
	does    string                            // in a sentence about a key
	schemes func(a crypto.Algorithm) []string // of a spec; the first is the default
}

var (
	signing = pairUse{"SIGN/VERIFY", "sign", func(a crypto.Algorithm) (all []string) {
		for _, s := range a.SignatureSchemes() {
			all = append(all, string(s))
		}
		return all
	}}
	encrypting = pairUse{"ENCRYPT/DECRYPT", "encrypt", func(a crypto.Algorithm) (all []string) {
		for _, s := range a.EncryptionSchemes() {
			all = append(all, string(s))
		}
		return all
	}}
)

// allSchemes are the algorithms of all specs, in the order of the API's documents.
func (u pairUse) allSchemes() (all []string) {
	for _, spec := range cli.KeySpecs {
		for _, scheme := range u.schemes(spec.Algorithm) {
			if !slices.Contains(all, scheme) {
				all = append(all, scheme)
			}
		}
	}
	return all
}

// addAlgorithmFlag declares --algorithm, or a flag of another name.
func (u pairUse) addAlgorithmFlag(c *cobra.Command, name string, to *string) {
	c.Flags().StringVar(to, name, "", "`ALGORITHM`: "+typo.OrList(u.allSchemes())+" (default: the first one that the key has)")
	cli.CompleteFlag(c, name, u.allSchemes())
}

// pairKey finds an asymmetric key and its algorithm: the one that was named, else
// the first one of its spec.
func pairKey(ctx context.Context, s *cli.Session, text, algorithm string, use pairUse) (key, scheme string, err error) {
	scheme, err = chooseName("--algorithm", algorithm, use.allSchemes())
	if err != nil {
		return "", "", err
	}
	key, err = s.KeyRef(ctx, text)
	if err != nil || scheme != "" {
		return key, scheme, err
	}
	k, err := s.Describe(ctx, key)
	if err != nil {
		return "", "", orName(err, "the key's algorithm")
	}
	if s.Explain {
		return k.ID, cli.Told("Algorithm", "the key's KeySpec"), nil
	}
	scheme, err = use.defaultFor(k)
	return k.ID, scheme, err
}

// orName tells a caller who may not ask for something that naming it spares the question.
func orName(err error, what string) error {
	if cli.Forbidden(err) {
		return cli.FailAfter(err, "%s can't be looked up, so name it by its flag (--help): ", what)
	}
	return err
}

// defaultFor is the algorithm of a key if none is named; a key that cannot do what
// is wanted is refused.
func (u pairUse) defaultFor(k cli.Key) (string, error) {
	schemes := u.schemes(cli.AlgorithmOf(k.Spec))
	if len(schemes) > 0 && k.Usage == u.usage {
		return schemes[0], nil
	}
	what := "symmetric"
	if !cli.AlgorithmOf(k.Spec).Symmetric() {
		what = "for " + strings.ToLower(k.Usage)
	}
	return "", cli.Fail(cli.ExitFailed, fmt.Errorf("key %s (%s) is %s and cannot %s; one that can: meridian key create --spec RSA_2048 --usage %s",
		k.ID, k.Spec, what, u.does, u.does))

}
