package node

import (
	"cmp"

	"meridian/cluster/membership/roster"
	"meridian/cluster/protocol"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/workload"
)

// addTotals adds the limits of the region that are nearly reached, by this node's state and settings, and the numbers
// of unsafe trusts and unusable keys.
func (r statusReporter) addTotals(s *protocol.NodeStatus) error {
	n := r.node
	stateBytes, errSize := n.store.Size()
	v, err := n.store.View()
	if err != nil {
		return err
	}
	defer v.Close()
	totals := v.Totals()
	access, errAccess := v.AccessTotals()
	trusted, errTrusted := v.TrustedRegions()
	for _, limit := range []protocol.LimitUsage{
		{Resource: "keys", Setting: "limits.keys", Used: totals.Keys, Max: uint64(n.cfg.Keys)},
		{Resource: "key versions", Setting: "limits.key_versions", Used: totals.Versions, Max: uint64(n.cfg.KeyVersions)},
		{Resource: "aliases", Setting: "limits.aliases", Used: totals.Aliases, Max: uint64(n.cfg.Aliases)},
		{Resource: "users", Setting: "limits.users", Used: access.Users, Max: uint64(n.cfg.Users)},
		{Resource: "custom policies", Setting: "limits.policies", Used: access.Policies, Max: uint64(n.cfg.Policies)},
		{Resource: "bytes of state", Setting: "disk.max_state", Used: uint64(stateBytes), Max: uint64(n.cfg.Disk.MaxStateSize)},
		{Resource: "import tokens", Used: totals.ImportTokens, Max: protocol.MaxImportTokens},
		{Resource: "issuers", Used: access.Issuers, Max: workload.MaxIssuers},
		{Resource: "trusted regions", Used: uint64(len(trusted)), Max: protocol.MaxTrustedRegions},
		{Resource: "members", Used: uint64(len(n.raft.Servers())), Max: roster.MaxMembers},
	} {
		if limit.IsNear() {
			s.NearLimits = append(s.NearLimits, limit)
		}
	}
	s.UnsafeTrusts = access.UnsafeTrusts
	var errKeys error
	if specs := crypto.MissingSpecs(); len(specs) > 0 { // the store caches the count, so only the first call reads keys
		_, s.UnusableKeys, errKeys = v.Keys(0, 0, &store.KeyFilter{Specs: specs})
	}
	return cmp.Or(errSize, errAccess, errTrusted, errKeys)
}
