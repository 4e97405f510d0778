package region

import "meridian/cmd/meridian/internal/cli"

// Results maps command names to the types that they print under --output json. The JSON schema is generated from it.
func Results() map[string]any {
	return map[string]any{
		"status":         statusView{},
		"cluster status": cli.Members{},
		"cluster revoke": roleView{},
		"cluster secret generate, secret set, secret revoke": secretView{},
		"cluster token": tokenView{},
		"cluster promote, demote, remove, transfer-leader": roleView{},
		"cluster renew, authority import":                  certificatesView{},
		"cluster upgrade":                                  featureLevelView{},
		"region describe":                                  descriptionView{},
		"region trust":                                     trustView{},
		"region list":                                      regionsView{},
		"region untrust":                                   untrustView{},
		"region transport-key":                             transportKeyView{},
	}
}
