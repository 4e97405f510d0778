package replicas

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/kms"
)

// This file promotes paired keys that have a third region. Their primary region must be in the pair, so the operator
// cannot simply promote a third region that is ahead.

// promotePaired is like promote, but first gets the changes that the lost region had delivered only to a third one.
func (p *Promotion) promotePaired(ctx context.Context, s *cli.Session, others *Sessions, k kms.Key) (*PromotedKey, error) {
	ahead, removed, err := p.findAhead(ctx, s, others, k)
	switch {
	case err != nil:
		return nil, err
	case len(ahead)+len(removed) == 0:
		return p.promote(ctx, s, others, k)
	}
	extended := &Promotion{Lost: slices.Concat(p.Lost, removed), IsTakeover: p.IsTakeover}
	extended.isStalled.Store(p.isStalled.Load())
	defer func() { p.isStalled.CompareAndSwap(false, extended.isStalled.Load()) }()
	var source string
	for _, there := range ahead { // only the region that is furthest ahead can be promoted
		source = there.Region
		if err = extended.updateFrom(ctx, s, others, there, k.Region); err == nil {
			break
		}
	}
	if err != nil {
		return nil, clierr.Wrap(err, "%s is ahead, and could not send its changes: ", source)
	}
	k, err = s.Describe(ctx, k.ID)
	if err != nil {
		return nil, err
	}
	result, err := extended.promote(ctx, s, others, k)
	if result != nil {
		result.UpdatedFrom = source
		result.PendingDeletion = k.State == "PendingDeletion"
	}
	return result, err
}

// findAhead returns the copies that have a later change than k. If that change has removed a copy's own region, it
// returns that region in removed instead.
func (p *Promotion) findAhead(
	ctx context.Context, s *cli.Session, others *Sessions, k kms.Key,
) (ahead []kms.Key, removed []string, _ error) {
	// The comparison waits for the lost region too, so it is made only if the promotion would be rejected, or if the key
	// has been promoted without its third regions.
	if !Follows(&k, k.Region) {
		if err := p.promoteHere(ctx, s, k, true); !kms.HasErrorCode(err, protocol.CodeRejectedReplication) {
			return nil, nil, err
		}
	}
	compared, _, err := s.DescribeReplicas(ctx, k.ID)
	if err != nil {
		return nil, nil, err
	}
	for _, r := range compared.Replicas {
		isAhead := r.Ahead || r.Problem == protocol.ReplicaExtraVersion
		if !isAhead || slices.Contains(p.Lost, r.RegionId) {
			continue
		}
		other, err := others.get(ctx, r.RegionId)
		if err != nil {
			return nil, nil, err
		}
		there, err := other.Describe(ctx, k.ID)
		switch {
		case err != nil:
			return nil, nil, err
		case there.MultiRegion.Has(r.RegionId):
			ahead = append(ahead, there)
		default:
			removed = append(removed, r.RegionId)
		}
	}
	return ahead, removed, nil
}

// updateFrom makes the region of a copy the key's primary region, because only that sends key material. It returns
// once the survivor, which is the session's region, has all versions.
func (p *Promotion) updateFrom(ctx context.Context, s *cli.Session, others *Sessions, there kms.Key, survivor string) error {
	source, err := others.get(ctx, there.Region)
	if err != nil {
		return err
	}
	trust, err := source.Trust(ctx)
	if err := cmp.Or(err, p.promoteHere(ctx, source, there, true)); err != nil {
		return err
	}
	if !trust.ExportKeys {
		return errors.New("set export.keys to on there, on all nodes, and repeat the command")
	}
	// The survivor comes first, because it rejects this unless it has taken over.
	if err := s.UpdatePrimaryRegion(ctx, kms.ReplicaChange{KeyID: there.ID, Region: there.Region}); err != nil {
		return err
	}
	followers, _ := p.splitRegions(there)
	for _, region := range slices.DeleteFunc(followers, func(region string) bool { return region == survivor }) {
		if _, err := others.Follow(ctx, region, there, false); err != nil {
			return err
		}
	}
	if err := p.promoteHere(ctx, source, there, false); err != nil {
		return err
	}
	// This also adds the survivor again, if the lost region had taken over before.
	_, _, err = source.ReplicateKey(ctx, kms.ReplicaAddition{
		ReplicaChange:      kms.ReplicaChange{KeyID: there.ID, Region: survivor},
		KeepAliasConflicts: true,
	})
	return err
}
