package actions

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"meridian/cluster/api/protocol"
	"meridian/cluster/api/wire"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/storepb"
	"meridian/store/typo"
)

func handleCreateKey(ctx context.Context, c *Call) error {
	body, err := c.newKey()
	if err != nil {
		return err
	}
	body.Policy = c.value(paramPolicy)
	if err := c.authorizeTerms(ctx, body); err != nil {
		return err
	}
	if body.Policy != "" {
		body.Principals, err = c.readKeyPolicy(ctx, protocol.CodeInvalidParameter)
		if err != nil {
			return err
		}
	}
	if body.Origin == originOwn {
		if err := c.roomForPair(ctx, body); err != nil {
			return err
		}
		if err := c.addMaterial(ctx, body); err != nil {
			return err
		}
	}
	command := &storepb.Command{Body: &storepb.Command_CreateKey{CreateKey: body}}
	result, err := c.propose(ctx, command, subject{key: crypto.KeyID(body.KeyId)})
	if err != nil {
		return err
	}
	k, ok := store.KeyOf(result)
	if !ok {
		return fmt.Errorf("api: the result of CreateKey holds no key")
	}
	c.keyMetadata(k)
	return nil
}

// authorizeTerms judges tags and policy of a new key as if they were set afterwards, for both give rights. Conditions see the new tags.
func (c *Call) authorizeTerms(ctx context.Context, body *storepb.CreateKey) error {
	tags := map[string]string{}
	for _, tag := range body.Tags {
		tags[tag.Key] = tag.Value
	}
	return c.judging(ctx, func(v *store.View) (err error) {
		if len(tags) > 0 {
			err = c.authorizeTagged(v, "kms:TagResource", c.arn(keyPrefix, "*"), tags)
		}
		if err == nil && body.Policy != "" {
			err = c.authorizeTagged(v, "kms:SetKeyPolicy", c.arn(keyPrefix, "*"), tags)
		}
		return err
	})
}

// newKey reads what kind of key is asked for, and refuses what does not fit together.
func (c *Call) newKey() (*storepb.CreateKey, error) {
	p := c.Params
	body := &storepb.CreateKey{
		KeyId:           idBytes(crypto.NewKeyID()),
		Spec:            c.value("KeySpec"),
		Usage:           p.Value("KeyUsage"),
		Origin:          c.value("Origin"),
		ProtectionLevel: c.value("ProtectionLevel"),
		Description:     p.Value("Description"),
		Creator:         c.Identity.Account,
		Limit:           uint64(c.service.cfg.Limits.Keys),
		VersionLimit:    uint64(c.service.cfg.Limits.KeyVersions),
	}
	if err := checkNewKey(body); err != nil {
		return nil, err
	}
	if isTrue(p.Value("EnableAutomaticRotation")) {
		switch {
		case body.Origin != originOwn:
			return nil, wire.Invalid("EnableAutomaticRotation", "keys of Origin "+originExternal+" are not rotated automatically")
		case !algorithmOf(body.Spec).Symmetric():
			return nil, wire.Invalid("EnableAutomaticRotation", "keys of spec "+body.Spec+" are not rotated automatically")
		}
		interval, _ := parseDuration(p.Value("RotationInterval"))
		body.RotationIntervalMs = interval.Milliseconds()
	}
	var err error
	body.Tags, err = parseTags(p.Value("Tags"))
	if err != nil {
		return nil, err
	}
	return body, nil
}

// checkNewKey refuses what does not fit together, and fills in what keys of the spec are for.
func checkNewKey(body *storepb.CreateKey) error {
	algorithm := algorithmOf(body.Spec)
	possible := usages(algorithm)
	body.Usage = cmp.Or(body.Usage, possible[0])
	switch {
	case body.ProtectionLevel != levelSoftware:
		return wire.NewError(protocol.CodeUnsupportedProtectionLevel, body.ProtectionLevel)
	case algorithm.Available() != nil:
		return wire.Invalid("KeySpec", body.Spec+" is not served in FIPS-only mode")
	case !slices.Contains(possible, body.Usage):
		return wire.Invalid("KeyUsage", body.Spec+" is for "+typo.OrList(possible)+" only")
	case body.Origin != originOwn && !algorithm.Symmetric():
		return wire.Invalid("Origin", "keys of spec "+body.Spec+" cannot be imported")
	}
	return nil
}

// roomForPair refuses early, before a pair is made, what the region would refuse in the end for its limits, as far as this
// node can tell.
func (c *Call) roomForPair(ctx context.Context, body *storepb.CreateKey) error {
	if algorithmOf(body.Spec).Symmetric() {
		return nil
	}
	return c.read(ctx, func(v *store.View) error {
		if total := v.Totals(); total.Keys >= body.Limit {
			return wire.NewError(protocol.CodeRejectedLimitExceeded, body.Limit, "keys")
		}
		return c.roomForVersion(v)
	})
}

// addMaterial makes the first version of a key.
func (c *Call) addMaterial(ctx context.Context, body *storepb.CreateKey) (err error) {
	version := crypto.NewVersionID()
	algorithm := algorithmOf(body.Spec)
	body.VersionId = idBytes(version)
	body.Algorithm = uint32(algorithm)
	body.Wrapped, err = c.newMaterial(ctx, crypto.MaterialOf(c.service.cfg.RegionID, crypto.KeyID(body.KeyId), version, algorithm))
	return err
}
