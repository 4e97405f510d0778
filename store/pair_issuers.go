package store

import (
	"google.golang.org/protobuf/proto"

	"meridian/store/internal/record"
	"meridian/store/pair"
	"meridian/store/storepb"
	"meridian/store/workload"
)

// An issuer has no home region. Either region of a pair may change or remove it, and both send their whole record. The
// same holds for each of its lock-outs.

func issuerItem(id string) *storepb.PairItem {
	return &storepb.PairItem{Kind: storepb.PairItem_ISSUER, Name: []byte(id)}
}

func (a *applier) offerIssuer(id []byte) {
	a.offer(issuerItem(string(id)), &storepb.Pairing{Follows: true})
}

func (d *describer) describeIssuer(c *storepb.PairChange) error {
	i, err := d.Issuer(string(c.Item.Name))
	if i != nil {
		c.Issuer = proto.CloneOf(i)
		c.Issuer.Revision = 0
	}
	return err
}

func lockOutItem(id string) *storepb.PairItem {
	return &storepb.PairItem{Kind: storepb.PairItem_LOCK_OUT, Name: []byte(id)}
}

// convertLockOut makes a returning region forget the lifts, because the survivor may not have received them.
func (a *applier) convertLockOut(id []byte) {
	if a.pair().State == storepb.Pair_RETURNING {
		l := a.findLockOut(string(id))
		l.Revocations = pair.Active(l.Revocations)
		a.put(record.Region, record.LockOutKey(string(id)), l)
		a.state.AccessIndex = a.index
	}
	a.offer(lockOutItem(string(id)), &storepb.Pairing{Follows: true})
}

func (s *pairSync) followLockOut(theirs *storepb.LockOut) {
	revocations := theirs.Revocations
	if s.mode == pair.ModeMerge {
		revocations = pair.Active(revocations)
	}
	s.result.Revoked = s.mergeLockOut(theirs, revocations)
	s.result.Accepted = true
}

func (s *pairSync) mergeIssuer(theirs *storepb.Issuer) {
	merge := workload.MergeIssuers
	if s.mode == pair.ModeMerge {
		merge = workload.RestrictIssuer
	}
	old := s.findIssuer(theirs.Id)
	merged := merge(old, theirs)
	s.result.Revoked = workload.LosesKeys(old, merged)
	s.result.Accepted = true
	s.putIssuer(old, merged)
}
