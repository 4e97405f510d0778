package replicate

import (
	"context"

	"meridian/crypto"
	"meridian/store"
	"meridian/store/storepb"
)

// This file keeps a key from being offered to a region below the feature level of its spec. Such a region rejects the
// key, and many rejected keys hold back the changes of all others.

// raiseAdvice says how to raise the level of another region.
const raiseAdvice = "upgrade its nodes, and run meridian cluster upgrade there"

// CheckLevel returns a *RejectedError if a region's feature level is too low for one of the keys, which must be well
// formed.
func CheckLevel(region string, level uint32, keys ...*storepb.KeyShare) error {
	for _, k := range keys {
		if a := store.ShareAlgorithm(k); a.FeatureLevel() > level {
			return reject("key %s of spec %s needs feature level %d, but %s has level %d: %s",
				crypto.KeyID(k.KeyId), a.Spec(), a.FeatureLevel(), region, level, raiseAdvice)
		}
	}
	return nil
}

// checkPeerLevel is CheckLevel for a linked region. It asks for that region's level, unless every region knows the spec.
func (s *Service) checkPeerLevel(ctx context.Context, k *snapshot, peer string) error {
	if k.Algorithm().FeatureLevel() <= store.FloorLevel {
		return nil
	}
	own, _, err := s.ownProfile(ctx, peer)
	if err != nil {
		return err
	}
	asking, cancel := context.WithTimeout(ctx, pairTimeout)
	defer cancel()
	theirs, err := s.askForProfile(asking, peer, own)
	if err != nil {
		return reject("cannot ask %s for its feature level: %s", peer, oneLine(err))
	}
	return CheckLevel(peer, theirs.FeatureLevel, k.share)
}

// CheckPartnerLevel returns a *RejectedError unless the partner, if any, is known to accept a new key of an algorithm.
// It calls the partner only if the stored level is too low, so keys can be created while the partner is down.
func (s *Service) CheckPartnerLevel(ctx context.Context, a crypto.Algorithm) error {
	needed := a.FeatureLevel()
	if needed <= store.FloorLevel {
		return nil
	}
	p, isTooLow, err := s.readPartnerLevel(ctx, needed)
	if isTooLow && p.State == storepb.Pair_ACTIVE { // the partner may have raised its level a moment ago
		asking, cancel := context.WithTimeout(ctx, ReplyTimeout)
		defer cancel()
		if err := s.compareProfiles(asking, p.Partner); err != nil {
			return err
		}
		p, isTooLow, err = s.readPartnerLevel(ctx, needed)
	}
	if !isTooLow {
		return err
	}
	advice := raiseAdvice
	if p.State != storepb.Pair_ACTIVE {
		advice += ", then finish meridian region rejoin"
	}
	return reject("a paired key of spec %s needs feature level %d, which the partner %s is not known to have: %s; or "+
		"create the key with --local", a.Spec(), needed, p.Partner, advice)
}

// readPartnerLevel returns the pair, and whether the partner's stored level is unknown or below needed. It reports false
// while this region is below that level too, because the write then fails with the advice for this region.
func (s *Service) readPartnerLevel(ctx context.Context, needed uint32) (p *storepb.Pair, isTooLow bool, _ error) {
	err := s.cfg.Region.Read(ctx, func(v *store.View) (err error) {
		region, _ := v.Region()
		p, err = v.Pair()
		isTooLow = p.Exists() && p.PartnerFacts.GetFeatureLevel() < needed && needed <= region.FeatureLevel
		return err
	})
	return p, isTooLow && err == nil, err
}
