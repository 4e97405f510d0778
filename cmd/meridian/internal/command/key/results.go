package key

import (
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/kms"
)

// Results maps command names to the types that they print under --output json. The JSON schema is generated from it.
func Results() map[string]any {
	return map[string]any{
		"key create, key describe":     kms.Key{},
		"key create --like":            likeResults{},
		"key list":                     keyList{},
		"key versions":                 versionList{},
		"key deleted":                  deletedKeyList{},
		"key replica add":              addedReplicas{},
		"key replica remove":           removedReplica{},
		"key replica list":             replicaList{},
		"key promote":                  promotedKeys{},
		"key tag KEY":                  tagList{},
		"key policy get":               policyView{},
		"key import --parameters-only": importParametersView{},
		"key enable, disable, delete, undelete, rotate, protect, update, tag, policy put, import, delete-material; " +
			"alias create, retarget, delete; every --dry-run": changeResult{},
		"key enable, disable, retire with several keys or --tag":  cli.KeySet{},
		"key delete, undelete, rotate, protect with several keys": cli.KeySet{},
		"alias list": aliasList{},
	}
}
