package replicate

import (
	"bytes"
	"context"
	"slices"
	"testing"
	"time"

	"meridian/cluster/node/nodeerr"
	"meridian/cluster/protocol"
	"meridian/store/storepb"
)

// In region b, every write to one particular key fails with a corruption error. Another key must still replicate to
// that region, and region a must report the problem. Once the writes succeed again, the first key must arrive too.
func TestCorruptionInTheReceiverFailsOnlyTheAffectedKey(t *testing.T) {
	schedule(t, []keyKind{symmetric}, func(s *scene) {
		intact := s.a.createKey(symmetric)
		failure := &nodeerr.UnavailableError{Reason: "the write has failed", Corrupt: true}
		propose := func(ctx context.Context, c *storepb.Command) (*storepb.Result, error) {
			isAffected := func(share *storepb.KeyShare) bool { return bytes.Equal(share.KeyId, s.k.id[:]) }
			if slices.ContainsFunc(c.GetSyncReplicas().GetKeys(), isAffected) {
				return nil, failure
			}
			return s.b.Propose(ctx, c)
		}
		s.setIntercept(func(m message) (Reply, error) {
			return s.b.Receive(s.b.ctx, m.from, m.secret, m.request, propose)
		})
		s.requireIncomplete(s.a.addReplica(s.k, s.b), "corrupt in b")
		s.ok(s.a.addReplica(intact, s.b))
		time.Sleep(retryTime)
		s.requireProblem(s.a, "b", protocol.ReplicaRefused, "corrupt in b")
		s.setIntercept(nil)
		s.converge(s.a)
	})
}
