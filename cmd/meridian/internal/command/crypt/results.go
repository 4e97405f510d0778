package crypt

import "meridian/cmd/meridian/internal/kms"

// Results maps command names to the types that they print under --output json. The JSON schema is generated from it.
func Results() map[string]any {
	return map[string]any{
		"key export-public, public-key":        kms.PublicKey{},
		"encrypt, decrypt, datakey, reencrypt": kms.CryptoResult{},
		"file encrypt, file decrypt":           fileResult{},
		"datakey export":                       kms.CryptoResult{},
		"file reencrypt":                       movedFiles{},
		"file recipient":                       recipientView{},
		"file identity":                        identityView{},
		"sign":                                 signatureView{},
		"verify":                               verifyView{},
		"mac generate":                         kms.MAC{},
		"mac verify":                           kms.MACVerification{},
	}
}

// dryRunResult is the result of a dry run. It has the required fields of the schema's entry for "every --dry-run",
// which package key declares.
type dryRunResult struct {
	Done string `json:"done"` // "would ..."
	kms.ResponseInfo
}
