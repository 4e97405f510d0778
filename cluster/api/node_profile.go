package api

import (
	"context"
	"crypto/fips140"
	"encoding/json"
	"errors"

	"meridian/cluster/node"
	"meridian/cluster/replicate"
	"meridian/crypto"
	"meridian/store"
)

// profileTopic is the peer query with which a node collects its region's settings for the partner.
const profileTopic node.Topic = "profile"

// handleProfileQuery responds with this node's settings, and with its part in the pair.
func (s *Server) handleProfileQuery(ctx context.Context, _ []byte) ([]byte, error) {
	limits := s.cfg.Limits
	profile := replicate.NodeProfile{
		ID:        s.cfg.NodeID,
		Endpoint:  s.cfg.Endpoint,
		HostNames: s.cfg.HostNames,
		AWS:       s.cfg.AWS,
		FIPSOnly:  fips140.Enforced(),
		Limits: map[string]int64{
			"limits.keys":         int64(limits.Keys),
			"limits.key_versions": int64(limits.KeyVersions),
			"limits.aliases":      int64(limits.Aliases),
			"limits.users":        int64(limits.Users),
			"limits.policies":     int64(limits.Policies),
			"limits.plaintext":    int64(limits.Plaintext),
		},
	}
	profile.MissingSpecs = crypto.MissingSpecs()
	profile.Waiting, profile.ServesFrom = s.describeStartupWait()
	// A node that cannot read its state reports that in its status, and still has settings.
	err := s.cfg.Backend.ReadWith(ctx, node.ReadOptions{Stale: true}, func(v *store.View) (err error) {
		profile.Rejected, err = s.replication.service.RejectedChanges(v)
		return err
	})
	profile.LacksState = errors.Is(err, node.ErrUnavailable) || s.cfg.Backend.Status().Disk.Corruption != ""
	return json.Marshal(profile)
}

// queryProfiles implements replicate.Config.QueryNodes. A node that is down has no profile.
func (s *Server) queryProfiles(ctx context.Context) (nodes []replicate.NodeProfile, isComplete bool) {
	responses := s.cfg.Backend.QueryPeers(ctx, profileTopic, nil)
	for _, response := range responses {
		var node replicate.NodeProfile
		if response.Err == nil && json.Unmarshal(response.Answer, &node) == nil {
			nodes = append(nodes, node)
		}
	}
	return nodes, len(nodes) == len(responses)
}
