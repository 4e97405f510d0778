package key

import (
	"bytes"
	"cmp"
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
	Type string                      `json:"type"` // of the key, not of the export
	Keys map[string]client.Plaintext `json:"keys"` // by version: PEM, or Base64
}

// decodeVaultExport returns one version of an export, as [crypto.Algorithm.NormalizeMaterial] takes it. It warns if
// the imported key may not match Vault's signatures or MACs. The caller wipes the result.
func decodeVaultExport(
	input crypto.Secret, version string, a crypto.Algorithm, warn func(format string, args ...any),
) (crypto.Secret, error) {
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
		return nil, clierr.UsageError("the export has no version %s, only %s", version, export.versionsExcept(version))
	}
	material, err := decodeVaultKey(key, version, a)
	if err == nil {
		export.warnOfMismatch(version, a, warn)
	}
	return material, err
}

// versionsExcept lists the export's other versions in numerical order.
func (e *vaultExport) versionsExcept(version string) string {
	versions := slices.SortedFunc(maps.Keys(e.Keys), func(a, b string) int {
		return cmp.Or(cmp.Compare(len(a), len(b)), cmp.Compare(a, b))
	})
	return strings.Join(slices.DeleteFunc(versions, func(v string) bool { return v == version }), ", ")
}

// warnOfMismatch names the versions that an import leaves behind, and the mistakes that an export does not reveal.
func (e *vaultExport) warnOfMismatch(version string, a crypto.Algorithm, warn func(format string, args ...any)) {
	if len(e.Keys) > 1 {
		warn("Importing version %s leaves the export's other versions behind: %s. Vault uses the latest by default. "+
			"Import each version that you need into a key of its own.", version, e.versionsExcept(version))
	}
	switch {
	case a == crypto.AlgorithmEd25519:
		warn("The export does not show whether Vault's key is derived. If it is, the imported key rejects Vault's " +
			"signatures. Check one with meridian verify.")
	case a.Kind() == crypto.KindMAC && e.Type != "hmac":
		warn("The export does not show whether it is from transit/export/hmac-key. If it is not, the imported key " +
			"rejects Vault's MACs. Check one with meridian mac verify.")
	}
}

// decodeVaultKey decodes the PEM or Base64 of one version. The caller wipes the result.
func decodeVaultKey(key client.Plaintext, version string, a crypto.Algorithm) (crypto.Secret, error) {
	if bytes.HasPrefix(key, []byte(pemStart)) && a.Kind() == crypto.KindKeyPair {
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
