package key

import "meridian/cmd/meridian/internal/cli"

// Results is what each verb prints under --output json, for the schema.
func Results() map[string]any {
	return map[string]any{
		"key create, key describe":      cli.Key{},
		"key list":                      keyList{},
		"key versions":                  versionList{},
		"key deleted":                   deletedList{},
		"key tag KEY":                   tagList{},
		"key policy get":                policyView{},
		"key import --parameters-only":  importParametersView{},
		"key export-public, public-key": publicKeyView{},
		"key enable, disable, delete, undelete, rotate, protect, update, tag, policy put, import, delete-material; alias create, retarget, delete; every --dry-run": change{},
		"alias list":                           aliasList{},
		"encrypt, decrypt, datakey, reencrypt": cryptView{},
		"sign":                                 signatureView{},
		"verify":                               verifyView{},
	}
}
