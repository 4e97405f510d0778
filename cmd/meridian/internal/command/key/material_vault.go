package key

import (
	"bytes"
	"crypto/ed25519"
	"crypto/x509"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"meridian/cluster/api/client"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/crypto"
	"meridian/store/textfile"
)

// vaultExport is the response of Vault or OpenBao for transit/export/TYPE/KEY, or its field data.
type vaultExport struct {
	Data *vaultExport                `json:"data"`
	Keys map[string]client.Plaintext `json:"keys"` // by version: PEM, or Base64
}

// decodeVaultExport returns one version of an export, as [crypto.Algorithm.NormalizeMaterial] takes it. The caller
// wipes the result.
func decodeVaultExport(input crypto.Secret, version string, a crypto.Algorithm) (crypto.Secret, error) {
	if a.Kind() == crypto.KindCipher {
		return nil, clierr.UsageError(
			"an imported key would not decrypt Vault's ciphertexts; move them with meridian migrate run --from vault:MOUNT/KEY",
		)
	}
	text, errText := textfile.Normalize(input)
	defer clear(text)
	var export vaultExport
	errJSON := json.Unmarshal(text, &export) // its text may quote a key
	if export.Data != nil {
		export = *export.Data
	}
	for _, key := range export.Keys {
		defer key.Wipe()
	}
	key, found := export.Keys[version]
	switch {
	case errText != nil || errJSON != nil || len(export.Keys) == 0:
		return nil, clierr.UsageError(
			"the material is not the output of: vault read -format=json transit/export/signing-key/KEY (or hmac-key)",
		)
	case !found:
		return nil, clierr.UsageError(
			"the export has no version %s, only %.200s", version, strings.Join(slices.Sorted(maps.Keys(export.Keys)), ", "),
		)
	case bytes.HasPrefix(key, []byte(pemStart)) && a.Kind() == crypto.KindKeyPair:
		return decodePEM(key)
	}
	secret, err := key.Decode()
	defer clear(secret)
	isSigningKey := bytes.HasPrefix(key, []byte(pemStart)) || isEd25519(secret)
	switch {
	case isSigningKey && a.Kind() == crypto.KindMAC:
		return nil, clierr.UsageError("the export has a private key; for an HMAC key, read transit/export/hmac-key/KEY")
	case err != nil:
		return nil, clierr.UsageError("version %s of the export is neither PEM nor Base64", version)
	case isSigningKey:
		return x509.MarshalPKCS8PrivateKey(ed25519.PrivateKey(secret))
	case a.Kind() == crypto.KindKeyPair:
		return nil, clierr.UsageError("the export has no private key; read transit/export/signing-key/KEY")
	}
	return bytes.Clone(secret), nil
}

// isEd25519 reports whether secret is the seed of an Ed25519 key followed by its public key, as Vault exports it.
func isEd25519(secret []byte) bool {
	if len(secret) != ed25519.PrivateKeySize {
		return false
	}
	key := crypto.Secret(ed25519.NewKeyFromSeed(secret[:ed25519.SeedSize]))
	defer key.Wipe()
	return key.Equal(secret)
}
