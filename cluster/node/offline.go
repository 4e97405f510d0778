package node

import (
	"context"
	"crypto"

	"meridian/cluster/backup"
	"meridian/cluster/membership/join"
	"meridian/cluster/membership/roster"
	"meridian/cluster/node/internal/datadir"
	"meridian/cluster/node/internal/peers"
	"meridian/cluster/node/internal/provision"
	"meridian/cluster/node/internal/recovery"
	"meridian/cluster/protocol"
)

// Bootstrap creates the CAs of a new region and prepares this host for the first node, whose certificates are issued
// for nodeKey and apiKey. cfg needs a Seal, or a RecoveryKey and a NodeKey. Bootstrap fails if a node has ever started
// on the data directory.
func Bootstrap(ctx context.Context, cfg Config, nodeKey, apiKey crypto.PublicKey) error {
	cfg.setDefaults()
	return provision.Bootstrap(ctx, cfg.hostConfig(), nodeKey, apiKey, nil)
}

// BootstrapUnattended is Bootstrap for a region that forms without an operator. The region accepts the join secret,
// gets a first key, and is formed once all its peers have joined. The caller must not serve from any node before
// Membership().WaitUntilFormed has returned.
func BootstrapUnattended(
	ctx context.Context, cfg Config, nodeKey, apiKey crypto.PublicKey, founding join.Founding,
) error {
	cfg.setDefaults()
	return provision.Bootstrap(ctx, cfg.hostConfig(), nodeKey, apiKey, &founding)
}

// PrepareJoin prepares this host for the first start of a node that a member has admitted with the given response. It
// fails if a node has ever started on the data directory.
func PrepareJoin(cfg Config, response *join.Response) error {
	cfg.setDefaults()
	return provision.Join(cfg.hostConfig(), response)
}

// PlanRestore checks that a backup can be restored on this host and returns the plan, without writing anything. It
// dials the former members and fails if one still responds. apiKey is nil if the API has an externally issued
// certificate.
func PlanRestore(
	ctx context.Context, cfg Config, b *backup.Checked, nodeKey, apiKey crypto.PublicKey,
) (*Restore, error) {
	cfg.setDefaults()
	return recovery.PlanRestore(ctx, cfg.recoveryConfig(), b, nodeKey, apiKey)
}

// PlanDrill is PlanRestore for a trial. The node knows none of the region's members and has no certificate that they
// would accept.
func PlanDrill(cfg Config, b *backup.Checked, nodeKey crypto.PublicKey) (*Restore, error) {
	cfg.setDefaults()
	return recovery.PlanDrill(cfg.recoveryConfig(), b, nodeKey)
}

// OpenRecoverySource opens the data directory of a stopped node for recovery from the loss of quorum. It first installs
// any staged files. With withoutLog it uses only the state file. It returns raftlog.ErrInUse, or an error with which Open
// rejects a directory.
func OpenRecoverySource(cfg Config, withoutLog bool) (*RecoverySource, error) {
	cfg.setDefaults()
	return recovery.OpenSource(cfg.recoveryConfig(), withoutLog)
}

// NewRecoveryPreflight builds the recovery preflight from the statuses that the node of cfg has collected. It probes the
// addresses of the members that did not respond.
func NewRecoveryPreflight(ctx context.Context, cfg *Config, statuses []protocol.MemberStatus) *RecoveryPreflight {
	return recovery.NewPreflight(ctx, cfg.dialer(), statuses)
}

// Probe probes addresses concurrently and returns the nodes there that claim to belong to a region of this name.
func (c *Config) Probe(ctx context.Context, addresses []string) []ProbedNode {
	return c.dialer().Probe(ctx, addresses)
}

// ProbedNode is a node that [Config.Probe] found at an address.
type ProbedNode = peers.ProbedNode

// Restore is a plan to start a new one-node region from a backup. Nothing is written before its Do method is called.
type Restore = recovery.Restore

// RecoverySource is the locked data directory of a stopped node, opened to recover a region that has lost its quorum.
type RecoverySource = recovery.Source

// RecoveryPreflight is the recovery preflight: the log position of each member, and whether this node may continue alone.
type RecoveryPreflight = recovery.Preflight

// MemberLog is the log position and condition of one member in a [RecoveryPreflight].
type MemberLog = recovery.MemberLog

// RecoveryReport is the report of a restore or a recovery.
type RecoveryReport = recovery.Report

// FormerPrefix begins the name of the subdirectory that keeps a node's files from before a recovery.
const FormerPrefix = datadir.FormerPrefix

// RestoredName returns the id for the node on which a backup is restored, chosen as for a joining node.
func RestoredName(b *backup.Checked, a roster.Application) (string, error) {
	return recovery.RestoredName(b, a)
}

// InstallStaged moves the files of a finished restore or recovery into place, as the node's next start would.
func InstallStaged(dir string) error { return datadir.InstallStaged(dir) }

// PendingRecoveryReport returns the report of a restore or recovery in dir that has not been shown to the operator yet, because its
// command was interrupted or is still running. It returns nil if there is none.
func PendingRecoveryReport(dir string) (*RecoveryReport, error) { return recovery.PendingReport(dir) }

// RemoveRecoveryReport records that the report has been shown. Call it after InstallStaged.
func RemoveRecoveryReport(dir string) error { return recovery.RemoveReport(dir) }

// CheckUnused returns an error if a node has ever started on a data directory, so that a new node must not use it.
func CheckUnused(dir string) error { return datadir.CheckUnused(dir) }

// InUse reports whether a node is running on a data directory. It returns false if the Raft log cannot be opened.
func InUse(dir string) bool { return datadir.InUse(dir) }

// RequireLog returns ErrNoLog if a data directory has neither a Raft log nor a pending restore or recovery. Only a node
// that is to form a region may start on such a directory.
func RequireLog(dir string) error { return datadir.RequireLog(dir) }

// QueryMemberStatuses asks the other members for their status, using the certificate of a node that is down and the
// member list that the node left in its data directory. That node appears in the result with an error.
func QueryMemberStatuses(ctx context.Context, cfg Config) ([]protocol.MemberStatus, error) {
	cfg.setDefaults()
	memberStore, err := datadir.ReadMembersFile(cfg.DataDir)
	if err != nil {
		return nil, err
	}
	return cfg.dialer().Statuses(ctx, memberStore, memberStore.All())
}

// KnownMembers returns the members of the region according to the list that a node left in its data directory. It
// returns none if no node has run there.
func KnownMembers(dir string) ([]protocol.Peer, error) {
	if datadir.CheckUnused(dir) == nil {
		return nil, nil
	}
	memberStore, err := datadir.ReadMembersFile(dir)
	if err != nil {
		return nil, err
	}
	return memberStore.All(), nil
}
