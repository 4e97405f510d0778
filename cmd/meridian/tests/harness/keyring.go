package harness

import (
	"context"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"fmt"

	"meridian/cluster/api/client"
	"meridian/cluster/protocol"
)

// DescribeKeyring returns a region's keyring and, if keyID is not empty, the status of that key's deletion and erasure.
func DescribeKeyring(
	ctx context.Context, c *client.Client, keyID string,
) (k protocol.Keyring, fate protocol.KeyFate, err error) {
	var response struct{ Keyring, Key string }
	params := map[string]string{}
	if keyID != "" {
		params["KeyId"] = keyID
	}
	if _, err = c.CallMeridian(ctx, protocol.ActionDescribeKeyring, params, &response); err != nil {
		return k, fate, err
	}
	if err = json.Unmarshal([]byte(response.Keyring), &k); err == nil && keyID != "" {
		err = json.Unmarshal([]byte(response.Key), &fate)
	}
	return k, fate, err
}

// ImportToken is the permission to import material into a key.
type ImportToken struct {
	KeyID       string
	PublicKey   []byte
	ImportToken string
}

// GetImportToken starts an import into a key whose origin is EXTERNAL.
func GetImportToken(ctx context.Context, c *client.Client, keyID string) (token ImportToken, err error) {
	params := map[string]string{"KeyId": keyID, "WrappingAlgorithm": "RSAES_OAEP_SHA_256", "WrappingKeySpec": "RSA_2048"}
	_, err = c.Call(ctx, protocol.ActionGetParametersForImport, params, &token)
	return token, err
}

// Import uses the token to import material.
func (token ImportToken) Import(ctx context.Context, c *client.Client, material []byte) error {
	public, err := x509.ParsePKIXPublicKey(token.PublicKey)
	rsaPublic, ok := public.(*rsa.PublicKey)
	if !ok {
		return fmt.Errorf("the import token has no RSA key: %v", err)
	}
	encrypted, err := rsa.EncryptOAEP(sha256.New(), rand.Reader, rsaPublic, material, nil)
	if err != nil {
		return err
	}
	_, err = c.Call(ctx, protocol.ActionImportKeyMaterial, map[string]string{
		"KeyId":                 token.KeyID,
		"ImportToken":           token.ImportToken,
		"EncryptedKeyMaterial":  base64.StdEncoding.EncodeToString(encrypted),
		"KeyMaterialExpireUnix": "0",
	}, nil)
	return err
}
