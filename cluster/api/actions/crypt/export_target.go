package crypt

import (
	"crypto/sha256"
	"slices"
	"strings"

	"meridian/cluster/api/actions"
	"meridian/cluster/api/internal/wire"
	"meridian/cluster/protocol"
	"meridian/crypto"
	"meridian/store"
)

// Parameters that name the public key to export to.
var (
	publicKeyParam = actions.ParamSpec{
		Name: paramPublicKey, Type: actions.TypeBase64, Required: true, Note: "SubjectPublicKeyInfo in DER, Base64",
	}
	wrappingSchemeParam = actions.ParamSpec{
		Name: "WrappingAlgorithm", Required: true, Enum: encryptionSchemes, Note: "must match the public key",
	}
	wrappingKeySpecParam = actions.ParamSpec{
		Name:     "WrappingKeySpec",
		Required: true,
		Enum:     []string{crypto.AlgorithmRSA2048.Spec(), crypto.AlgorithmSM2.Spec()},
		Note:     "type of the public key",
	}
	exportErrors = slices.Concat(
		actions.CryptoStateErrors, []string{protocol.CodeInvalidParameter}, actions.DryRunErrors,
		[]string{protocol.CodeForbiddenExportNotAllowed},
	)
)

// paramPublicKey is the parameter with the public key to export to.
const paramPublicKey = "PublicKeyBlob"

// exportTarget is the public key and scheme under which a data key is exported.
type exportTarget struct {
	public *crypto.PublicKey
	scheme crypto.EncryptionScheme
}

// parseExportTarget parses the request's public key and wrapping scheme. The holder of the private key can read the
// exported data key, so the caller must also call checkExportAllowed.
func parseExportTarget(c *actions.Call) (*exportTarget, error) {
	der, err := c.ReadBase64(paramPublicKey)
	if err != nil {
		return nil, err
	}
	spec := c.Params.Value("WrappingKeySpec")
	algorithm := crypto.AlgorithmOf(spec)
	if algorithm.Available() != nil {
		return nil, actions.ErrUnavailableSpec("WrappingKeySpec", algorithm)
	}
	t := &exportTarget{scheme: crypto.EncryptionScheme(c.Params.Value("WrappingAlgorithm"))}
	if err := checkScheme("WrappingAlgorithm", t.scheme, crypto.UsageEncrypt, algorithm); err != nil {
		return nil, err
	}
	t.public, err = crypto.ParsePublicKey(algorithm, der)
	if err != nil {
		return nil, wire.InvalidQuoting(paramPublicKey, strings.TrimPrefix(err.Error(), "crypto: "),
			"it is not a valid public key of the given spec")
	}
	return t, nil
}

// checkExportAllowed rejects a public key that neither the configuration nor a trusted region pins, unless the node
// allows exports to any key.
func checkExportAllowed(c *actions.Call, v *store.View, t *exportTarget) error {
	return checkExportAllowedTo(c, v, sha256.Sum256(t.public.DER()))
}

// checkExportAllowedTo is like checkExportAllowed, given the SHA-256 hash of the public key.
func checkExportAllowedTo(c *actions.Call, v *store.View, hash [sha256.Size]byte) error {
	peers := c.Peers()
	if peers.ExportToAny || slices.Contains(peers.Pinned, hash) {
		return nil
	}
	trusted, err := v.TrustedRegions()
	if err != nil {
		return err
	}
	for _, r := range trusted {
		if slices.Equal(r.TransportKey, hash[:]) {
			return nil
		}
	}
	return wire.NewError(protocol.CodeForbiddenExportNotAllowed)
}

// checkLength rejects a data key that is too long to encrypt under the target.
func (t *exportTarget) checkLength(param string, bytes int) error {
	if limit := t.public.Algorithm().MaxPlaintext(t.scheme); bytes > limit {
		return wire.Invalid(
			param, "this public key and algorithm can wrap data keys of at most "+actions.Decimal(int64(limit))+" bytes",
		)
	}
	return nil
}
