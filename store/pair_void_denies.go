package store

import (
	"cmp"
	"math"
	"strings"

	"meridian/crypto"
	"meridian/store/internal/record"
	"meridian/store/policy"
	"meridian/store/storepb"
)

// VoidDenies returns up to limit paired policies and keys that have a Deny which names the partner, and so has no
// effect. Such a policy was put before the pairing, or by a release that did not rewrite it. VoidDenies scans all
// policies.
func (v *View) VoidDenies(limit int) (found []*storepb.PairItem, _ error) {
	p, err := v.Pair()
	if !p.Exists() {
		return nil, err
	}
	own := policy.Naming{Region: v.region.Region, Account: v.region.Account}
	partner := policy.Naming{Region: p.Partner, Account: p.PartnerAccount}
	mayBeVoid := func(document string) bool { // much cheaper than parsing
		namesAccount := partner.Account != own.Account && strings.Contains(document, partner.Account)
		return len(found) < limit && (namesAccount || strings.Contains(document, partner.Region))
	}
	policies, errNamed := v.NamedPolicies("", math.MaxInt)
	for _, named := range policies {
		if !named.Pairing.IsPaired() || !mayBeVoid(named.Default().GetDocument()) {
			continue
		}
		parsed, err := policy.Parse(named.Name, named.Default().Document)
		if err == nil && parsed.RestrictsOnlyIn(partner, own) { // a policy that does not parse denies everything
			found = append(found, policyItem(named.Name))
		}
	}
	var r storepb.PolicyRecord
	var errKey error
	errScan := v.forEachKeyRecord(record.Policies, &r, func(id crypto.KeyID) {
		if r.Principals == nil || !mayBeVoid(r.Policy) {
			return
		}
		parsed, err := policy.ParseKey(r.Policy)
		if err != nil || !parsed.RestrictsOnlyIn(partner, own) {
			return
		}
		k, err := v.Key(id)
		errKey = cmp.Or(errKey, err)
		if err == nil && k.Pairing.IsPaired() {
			found = append(found, KeyItem(id))
		}
	})
	return found, cmp.Or(errNamed, errScan, errKey)
}
