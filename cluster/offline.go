package cluster

import (
	"context"
	"crypto"

	"meridian/cluster/api/protocol"
	"meridian/cluster/backup"
	"meridian/cluster/join"
)

// Found bootstraps a new region: it creates the CAs and prepares this host for the first node, whose certificates are issued for nodeKey and apiKey.
func Found(ctx context.Context, cfg Config, nodeKey, apiKey crypto.PublicKey) error {
	cfg.setDefaults()
	return bootstrapRegion(ctx, cfg.hostConfig(), nodeKey, apiKey)
}

// Joined prepares this host for the first start of a node that a member has admitted with the given response.
func Joined(cfg Config, response *join.Answer) error {
	cfg.setDefaults()
	return provisionJoiner(cfg.hostConfig(), response)
}

// PlanRestore checks that a backup can be restored on this host and returns the plan, without writing anything. apiKey is nil if the API has an externally issued certificate.
func PlanRestore(ctx context.Context, cfg Config, b *backup.Checked, nodeKey, apiKey crypto.PublicKey) (*Restore, error) {
	cfg.setDefaults()
	return prepareRestore(ctx, cfg.recoveryConfig(), b, nodeKey, apiKey)
}

// PlanDrill is PlanRestore for a trial. The node knows none of the region's members and has no certificate that they would accept.
func PlanDrill(cfg Config, b *backup.Checked, nodeKey crypto.PublicKey) (*Restore, error) {
	cfg.setDefaults()
	return prepareDrill(cfg.recoveryConfig(), b, nodeKey)
}

// OpenSurvivor opens the data directory of a stopped node for recovery from the loss of quorum. With withoutLog it uses only the state file. It returns ErrInUse, or an error with which Open rejects a directory.
func OpenSurvivor(cfg Config, withoutLog bool) (*Survivor, error) {
	cfg.setDefaults()
	return openSurvivor(cfg.recoveryConfig(), withoutLog)
}

// NewRollCall builds the recovery preflight from the statuses that the node of cfg has collected. It probes the addresses of the members that did not respond.
func NewRollCall(ctx context.Context, cfg *Config, statuses []protocol.MemberStatus) *RollCall {
	return newRollCall(ctx, cfg.dialer(), statuses)
}

// Sight probes addresses concurrently and returns the nodes there that claim to belong to a region of this name.
func (c *Config) Sight(ctx context.Context, addresses []string) []Sighting {
	return c.dialer().Sight(ctx, addresses)
}
