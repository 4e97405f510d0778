package region

import "meridian/cmd/meridian/internal/kms"

// Results maps command names to the types that they print under --output json. The JSON schema is generated from it.
func Results() map[string]any {
	return map[string]any{
		"status":         statusView{},
		"cluster status": kms.Members{},
		"cluster revoke": roleView{},
		"cluster secret generate, secret set, secret revoke": secretView{},
		"cluster token": kms.JoinToken{},
		"cluster promote, demote, remove, transfer-leader": roleView{},
		"cluster renew, authority import":                  kms.Reissued{},
		"cluster upgrade":                                  kms.FeatureLevels{},
		"region describe":                                  descriptionView{},
		"region trust":                                     trustView{},
		"region pair":                                      pairView{},
		"region handover":                                  handoverView{},
		"region takeover":                                  takeoverView{},
		"region rejoin":                                    rejoinView{},
		"region unpair":                                    unpairView{},
		"region list":                                      regionsView{},
		"region untrust":                                   untrustView{},
		"region transport-key":                             transportKeyView{},
	}
}
