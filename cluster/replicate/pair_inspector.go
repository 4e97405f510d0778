package replicate

import (
	"context"
	"errors"
	"time"

	"meridian/store"
	"meridian/store/storepb"
)

// scanPauseFactor is how many times longer than a scan of all policies the pause after it is. The scans thus take half
// a percent of a core at most.
const scanPauseFactor = 200

// PairInspector looks for the faults of a pair that only a failover would reveal, on the leader and during one term. It
// runs beside the PairSyncer, because it may wait for a node that is down. Step must not be called concurrently.
type PairInspector struct {
	service      *Service
	scannedIndex uint64
	nextScan     time.Time
}

// NewPairInspector returns the PairInspector for a new term.
func (s *Service) NewPairInspector() *PairInspector { return &PairInspector{service: s} }

// Step is like [PairSyncer.Step].
func (i *PairInspector) Step(ctx context.Context) (pause time.Duration, _ error) {
	p, err := i.service.readPair(ctx)
	if !p.Exists() || p.ConvertFrom != nil {
		return pairPollInterval, err
	}
	if p.State == storepb.Pair_ACTIVE {
		asking, cancel := context.WithTimeout(ctx, pairTimeout)
		defer cancel()
		err = i.service.compareProfiles(asking, p.Partner)
	}
	return CheckInterval, errors.Join(err, i.scanPolicies(ctx, p), i.service.cfg.Region.Read(ctx, i.service.countHomes))
}

// scanPolicies finds the policies with a void Deny, unless nothing has changed or the last scan is too recent.
func (i *PairInspector) scanPolicies(ctx context.Context, p *storepb.Pair) error {
	s := i.service
	return s.cfg.Region.Read(ctx, func(v *store.View) error {
		start := s.cfg.Now()
		if v.Index() == i.scannedIndex || start.Before(i.nextScan) {
			return nil
		}
		found, err := v.VoidDenies(maxExamples)
		if err != nil {
			return err
		}
		s.partner.update(p, func(m *partnerMemory) { m.voidDenies = found })
		i.scannedIndex = v.Index()
		i.nextScan = start.Add(scanPauseFactor * s.cfg.Now().Sub(start))
		return nil
	})
}
