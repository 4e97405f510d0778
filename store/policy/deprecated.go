package policy

// Offers is the former name of [Policy.AllowsAction].
//
// Deprecated: Use [Policy.AllowsAction].
func (p *Policy) Offers(action string) bool {
	return p.AllowsAction(action)
}
