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
	body, err := c.buildCreateKey()
	if err != nil {
		return err
	}
	body.Policy = c.param(paramPolicy)
	if err := c.authorizeTagsAndPolicy(ctx, body); err != nil {
		return err
	}
	if body.Policy != "" {
		body.Principals, err = c.readKeyPolicy(ctx, protocol.CodeInvalidParameter)
		if err != nil {
			return err
		}
	}
	if body.Origin == originKMS {
		if err := c.checkLimitsForPair(ctx, body); err != nil {
			return err
		}
		if err := c.addMaterial(ctx, body); err != nil {
			return err
		}
	}
	command := &storepb.Command{Body: &storepb.Command_CreateKey{CreateKey: body}}
	result, err := c.propose(ctx, command, writeSubject{key: crypto.KeyID(body.KeyId)})
	if err != nil {
		return err
	}
	k, ok := store.KeyOf(result)
	if !ok {
		return fmt.Errorf("api: the result of CreateKey holds no key")
	}
	c.writeKeyMetadata(k)
	return nil
}

// authorizeTagsAndPolicy authorizes a new key's tags and policy as if the caller set them afterwards, because both can
// grant access. Policy conditions see the new tags.
func (c *Call) authorizeTagsAndPolicy(ctx context.Context, body *storepb.CreateKey) error {
	tags := map[string]string{}
	for _, tag := range body.Tags {
		tags[tag.Key] = tag.Value
	}
	return c.withAuthView(ctx, func(v *store.View) (err error) {
		if len(tags) > 0 {
			err = c.authorizeTagged(v, "kms:TagResource", c.ARN(keyPrefix, "*"), tags)
		}
		if err == nil && body.Policy != "" {
			err = c.authorizeTagged(v, "kms:SetKeyPolicy", c.ARN(keyPrefix, "*"), tags)
		}
		return err
	})
}

// buildCreateKey builds the command from the parameters, still without key material, and rejects invalid combinations.
func (c *Call) buildCreateKey() (*storepb.CreateKey, error) {
	p := c.Params
	body := &storepb.CreateKey{
		KeyId:           idBytes(crypto.NewKeyID()),
		Spec:            c.param("KeySpec"),
		Usage:           p.Value("KeyUsage"),
		Origin:          c.param("Origin"),
		ProtectionLevel: c.param("ProtectionLevel"),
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
		case body.Origin != originKMS:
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

// checkNewKey rejects invalid combinations of spec, usage, origin and protection level. It also fills in the spec's
// default usage.
func checkNewKey(body *storepb.CreateKey) error {
	algorithm := algorithmOf(body.Spec)
	possible := keyUsages(algorithm)
	body.Usage = cmp.Or(body.Usage, possible[0])
	switch {
	case body.ProtectionLevel != protectionSoftware:
		return wire.NewError(protocol.CodeUnsupportedProtectionLevel, body.ProtectionLevel)
	case algorithm.Available() != nil:
		return wire.Invalid("KeySpec", body.Spec+" is not served in FIPS-only mode")
	case !slices.Contains(possible, body.Usage):
		return wire.Invalid("KeyUsage", body.Spec+" is for "+typo.OrList(possible)+" only")
	case body.Origin != originKMS && !algorithm.Symmetric():
		return wire.Invalid("Origin", "keys of spec "+body.Spec+" cannot be imported")
	}
	return nil
}

// checkLimitsForPair fails early if this node's state shows that an asymmetric key would exceed the region's limits, so
// that no key pair is generated in vain. The limits are enforced when the command is applied.
func (c *Call) checkLimitsForPair(ctx context.Context, body *storepb.CreateKey) error {
	if algorithmOf(body.Spec).Symmetric() {
		return nil
	}
	return c.read(ctx, func(v *store.View) error {
		if total := v.Totals(); total.Keys >= body.Limit {
			return wire.NewError(protocol.CodeRejectedLimitExceeded, body.Limit, "keys")
		}
		return c.checkRegionVersionLimit(v)
	})
}

// addMaterial generates the key's first version and adds it to the command.
func (c *Call) addMaterial(ctx context.Context, body *storepb.CreateKey) (err error) {
	version := crypto.NewVersionID()
	algorithm := algorithmOf(body.Spec)
	body.VersionId = idBytes(version)
	body.Algorithm = uint32(algorithm)
	body.Wrapped, err = c.newMaterial(ctx, crypto.MaterialOf(c.service.cfg.RegionID, crypto.KeyID(body.KeyId), version, algorithm))
	return err
}
