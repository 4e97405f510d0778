package replicas

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/kms"
)

// redirection makes the third regions of paired keys follow the keys' home.
type redirection struct {
	home      *cli.Session
	others    *Sessions
	check     *CopyCheck
	promotion Promotion
	down      sync.Map // the ids of the regions that have not responded, for which no further key waits
}

// Redirect makes the third regions of paired keys follow the session's region, which is their home. It returns a result
// for each key whose regions agree afterwards, and the errors as ForEach does.
func Redirect(ctx context.Context, s *cli.Session, others *Sessions, keys []kms.Key) ([]*PromotedKey, error) {
	d := &redirection{home: s, others: others, check: NewCopyCheck(ctx, s, others, false)}
	return ForEach(ctx, s, keys, func(k kms.Key) (*PromotedKey, error) {
		if err := d.redirect(ctx, k); err != nil {
			return nil, err
		}
		return &PromotedKey{Key: k.ID}, nil
	})
}

func (d *redirection) redirect(ctx context.Context, k kms.Key) error {
	problems, err := d.findProblems(ctx, k)
	if len(problems) == 0 {
		return err
	}
	awaited := &PromotedKey{Key: k.ID}
	for _, r := range problems {
		switch r.Problem {
		case protocol.ReplicaOtherPrimary:
			err = errors.Join(err, d.follow(ctx, k, r.RegionId))
		case protocol.ReplicaLacksKey, protocol.ReplicaLacksVersion:
		default:
			err = errors.Join(err, errors.New(r.Reason))
		}
		awaited.Regions = append(awaited.Regions, kms.RegionResult{Region: r.RegionId, Result: protocol.OrderDone})
	}
	if err != nil {
		return err
	}
	if err := d.promotion.awaitVersions(ctx, d.home, awaited); err != nil {
		return err
	}
	problems, err = d.findProblems(ctx, k)
	if len(problems) > 0 {
		return errors.New(problems[0].Reason)
	}
	return err
}

// findProblems returns the regions that disagree with the home about a key, apart from their regional properties.
func (d *redirection) findProblems(ctx context.Context, k kms.Key) (problems []kms.Replica, _ error) {
	for _, region := range k.MultiRegion.Regions {
		if _, isDown := d.down.Load(region); isDown {
			return nil, fmt.Errorf("cannot reach %s", region)
		}
	}
	compared, _, err := d.home.DescribeReplicas(ctx, k.ID)
	for _, r := range compared.Replicas {
		switch r.Problem {
		case "", protocol.ReplicaAliasConflict, protocol.ReplicaUnusable:
			continue
		case protocol.ReplicaUnreachable:
			d.down.Store(r.RegionId, true)
		}
		problems = append(problems, r)
	}
	return problems, err
}

// follow makes a region follow the home. If the region knows that the former home has removed it, follow repeats that
// removal instead, so that the region gets no new version.
func (d *redirection) follow(ctx context.Context, k kms.Key, region string) error {
	there, err := d.others.Follow(ctx, region, k, true)
	if err != nil {
		return err
	}
	if there != nil && there.MultiRegion != nil && !there.MultiRegion.Has(region) {
		d.home.WarnAlways("%s had been removed from key %s, so the command removes it again", region, k.ID)
		_, _, err := d.home.RemoveKeyReplica(ctx, kms.ReplicaChange{KeyID: k.ID, Region: region})
		return err
	}
	if err := d.check.restoredCopy(ctx, k, region); err != nil {
		return err
	}
	_, err = d.others.Follow(ctx, region, k, false)
	return err
}
