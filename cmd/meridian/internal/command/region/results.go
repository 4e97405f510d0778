package region

import "meridian/cmd/meridian/internal/cli"

// Results is what each verb prints under --output json, for the schema.
func Results() map[string]any {
	return map[string]any{
		"status":         statusView{},
		"cluster status": cli.Members{},
		"cluster revoke": roleView{},
		"cluster token":  tokenView{},
		"cluster promote, demote, remove, transfer-leader": roleView{},
		"cluster renew, authority import":                  certifiedView{},
		"cluster upgrade":                                  levelView{},
		"region describe":                                  descriptionView{},
		"region trust":                                     trustView{},
		"region list":                                      regionsView{},
		"region untrust":                                   untrustView{},
		"region transport-key":                             transportKeyView{},
	}
}
