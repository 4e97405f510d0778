package actions

import (
	"context"

	"meridian/cluster/protocol"
	"meridian/store"
	"meridian/store/policy"
	"meridian/store/storepb"
)

// This file converts between the ARNs of the two regions of a pair. The state and the evaluation of policies use only
// this region's. A response uses those that its request used, so that a client sees no change when the other region
// serves it.

// NamesPartner reports whether the request names the region's partner, by the ARN of its key or else by its signature.
func (c *Call) NamesPartner() bool { return c.namedPartner != nil }

// NamingOf returns the region and the account with which the response names an object.
func (c *Call) NamingOf(object *storepb.Pairing) policy.Naming {
	if c.namedPartner != nil && c.namedPartner.Covers(object) {
		return PartnerNaming(c.namedPartner)
	}
	return c.ownNaming()
}

func (c *Call) ownNaming() policy.Naming {
	return policy.Naming{Region: c.Config().RegionID, Account: c.Config().Account}
}

// PartnerNaming returns the region and the account of a pair's partner.
func PartnerNaming(pair *storepb.Pair) policy.Naming {
	return policy.Naming{Region: pair.Partner, Account: pair.PartnerAccount}
}

// ShownKeyARN is like KeyARN for a response.
func (c *Call) ShownKeyARN(k *store.Key) string { return c.keyARNIn(c.NamingOf(k.Pairing), k.ID) }

// ShownAliasARN returns an alias's ARN for a response.
func (c *Call) ShownAliasARN(v *store.View, alias store.Alias) (string, error) {
	if c.namedPartner == nil || alias.Name == protocol.FirstAlias { // the partner has its own alias/default
		return c.ARN("", alias.Name), nil
	}
	k, err := v.Key(alias.KeyID)
	if err != nil {
		return "", err
	}
	naming := c.NamingOf(k.Pairing)
	return ARNPrefix + naming.Region + ":" + naming.Account + ":" + alias.Name, nil
}

// ShownPolicy returns a stored policy for a response. object is the pairing of the named policy or of the key. A policy
// that has no equivalent in the partner is shown as it is, as it would be there.
func (c *Call) ShownPolicy(document string, object *storepb.Pairing) string {
	naming := c.NamingOf(object)
	if naming == c.ownNaming() {
		return document
	}
	translated, err := policy.Translate(document, c.ownNaming(), naming)
	if err != nil {
		return document
	}
	return translated
}

// AdoptPolicy replaces the partner's region and account by this region's in the policy that a parameter holds, unless
// the policy is local. Requests accept the partner's ARNs, so a policy's author expects them to match.
func (c *Call) AdoptPolicy(v *store.View, param string, isLocal bool) error {
	pair, err := pairWithName(v)
	if pair == nil || isLocal {
		return err
	}
	for i := range c.Params {
		if p := &c.Params[i]; p.Name == param {
			p.Value = policy.Adopt(p.Value, PartnerNaming(pair), c.ownNaming())
		}
	}
	return nil
}

// AdoptKeyPolicy is AdoptPolicy for the policy of the key that the request names or, if isNew is set, creates. Like
// Read, it clears the response.
func (c *Call) AdoptKeyPolicy(ctx context.Context, isNew bool) error {
	return c.Read(ctx, func(v *store.View) error {
		if isNew {
			return c.AdoptPolicy(v, ParamPolicy, c.IsLocal())
		}
		name := c.KeyRefParam(ParamKeyID)
		id := name.ID
		if name.Kind == RefAlias {
			id, _ = v.Alias(name.Alias) // the handler reports an alias that it cannot resolve
		}
		attributes, err := v.KeyAttributes(id)
		if err != nil {
			return err
		}
		return c.AdoptPolicy(v, ParamPolicy, attributes.Local)
	})
}
