package cluster

import (
	"context"
	"crypto"
	"errors"
	"fmt"

	"meridian/cluster/api/protocol"
	"meridian/cluster/disk"
	"meridian/cluster/join"
	"meridian/cluster/keys"
	"meridian/cluster/settings"
	meridiancrypto "meridian/crypto"
	"meridian/store"
	"meridian/store/storepb"
)

// CertificateStatus is the former name of [protocol.CertificateStatus].
//
// Deprecated: Use [protocol.CertificateStatus].
type CertificateStatus = protocol.CertificateStatus

// CertificateEnd is the former name of [protocol.CertificateExpiry].
//
// Deprecated: Use [protocol.CertificateExpiry].
type CertificateEnd = protocol.CertificateExpiry

// MemberStatus is the former name of [protocol.MemberStatus].
//
// Deprecated: Use [protocol.MemberStatus].
type MemberStatus = protocol.MemberStatus

// RefusesStarting is the former name of [protocol.NotReadyStarting].
//
// Deprecated: Use [protocol.NotReadyStarting].
const RefusesStarting = protocol.NotReadyStarting

// RefusesStopping is the former name of [protocol.NotReadyStopping].
//
// Deprecated: Use [protocol.NotReadyStopping].
const RefusesStopping = protocol.NotReadyStopping

// RefusesFault is the former name of [protocol.NotReadyFatalError].
//
// Deprecated: Use [protocol.NotReadyFatalError].
const RefusesFault = protocol.NotReadyFatalError

// RefusesRemoved is the former name of [protocol.NotReadyRemoved].
//
// Deprecated: Use [protocol.NotReadyRemoved].
const RefusesRemoved = protocol.NotReadyRemoved

// RefusesNoLease is the former name of [protocol.NotReadyNoLease].
//
// Deprecated: Use [protocol.NotReadyNoLease].
const RefusesNoLease = protocol.NotReadyNoLease

// RefusesBehind is the former name of [protocol.NotReadyBehind].
//
// Deprecated: Use [protocol.NotReadyBehind].
const RefusesBehind = protocol.NotReadyBehind

// RefusesNoRegion is the former name of [protocol.NotReadyNoRegion].
//
// Deprecated: Use [protocol.NotReadyNoRegion].
const RefusesNoRegion = protocol.NotReadyNoRegion

// RefusesSealed is the former name of [protocol.NotReadySealed].
//
// Deprecated: Use [protocol.NotReadySealed].
const RefusesSealed = protocol.NotReadySealed

// RefusesAPI is the former name of [protocol.NotReadyAPI].
//
// Deprecated: Use [protocol.NotReadyAPI].
const RefusesAPI = protocol.NotReadyAPI

// RefusesWaiting is the former name of [protocol.NotReadyWaiting].
//
// Deprecated: Use [protocol.NotReadyWaiting].
const RefusesWaiting = protocol.NotReadyWaiting

// RefusesOldDisk is the former name of [protocol.NotReadyOldDisk].
//
// Deprecated: Use [protocol.NotReadyOldDisk].
const RefusesOldDisk = protocol.NotReadyOldDisk

// RefusesUnreachable is the former name of [protocol.NotReadyUnreachable].
//
// Deprecated: Use [protocol.NotReadyUnreachable].
const RefusesUnreachable = protocol.NotReadyUnreachable

// Status is the former name of [protocol.NodeStatus].
//
// Deprecated: Use [protocol.NodeStatus].
type Status = protocol.NodeStatus

// LeadingStatus is the former name of [protocol.LeaderStatus].
//
// Deprecated: Use [protocol.LeaderStatus].
type LeadingStatus = protocol.LeaderStatus

// DiskStatus is the former name of [protocol.DiskStatus].
//
// Deprecated: Use [protocol.DiskStatus].
type DiskStatus = protocol.DiskStatus

// NewVersion is the former name of [keys.NewVersion].
//
// Deprecated: Use [keys.NewVersion].
type NewVersion = keys.NewVersion

// AddVersion is the former name of [keys.AddVersion].
//
// Deprecated: Use [keys.AddVersion].
func AddVersion(k *store.Key, v NewVersion) *storepb.Command { return keys.AddVersion(k, v) }

// SwitchPrimary is the former name of [keys.SwitchPrimary].
//
// Deprecated: Use [keys.SwitchPrimary].
func SwitchPrimary(place meridiancrypto.Binding) *storepb.Command { return keys.SwitchPrimary(place) }

// Ticket is the result of [Freshness.Admit].
//
// Deprecated: No function of this package takes or returns a Ticket.
type Ticket struct {
	// Index is the index that the view must have reached.
	Index uint64
}

// Freshness was the node's internal strategy for keeping reads up to date.
//
// Deprecated: No function of this package takes or returns a Freshness. Use [ReadOptions].
type Freshness interface {
	// Admit is called before the view is opened. again is true if Check has rejected the previous attempt.
	Admit(ctx context.Context, again bool) (Ticket, error)
	// Check is called after the read with the index of its view. It returns ErrStale if the read must be repeated.
	Check(t Ticket, viewIndex uint64) error
}

// ErrStale is the error of [Freshness.Check] for a view that is too old.
//
// Deprecated: No function of this package returns it. A read that stays outdated fails with [ErrUnavailable].
var ErrStale = errors.New("cluster: the view is stale")

// checkDeprecatedFields rejects values of deprecated settings that the node can no longer honour.
func checkDeprecatedFields(c *Config) error {
	const cacheSize = 10_000
	if c.Ciphers != 0 && c.Ciphers != cacheSize {
		return fmt.Errorf("the cache of key versions has a fixed size of %d: leave Config.Ciphers unset", cacheSize)
	}
	return nil
}

// Found is the former name of [Bootstrap].
//
// Deprecated: Use [Bootstrap].
func Found(ctx context.Context, cfg Config, nodeKey crypto.PublicKey, apiKey crypto.PublicKey) error {
	return Bootstrap(ctx, cfg, nodeKey, apiKey)
}

// Joined is the former name of [PrepareJoin].
//
// Deprecated: Use [PrepareJoin].
func Joined(cfg Config, response *join.Response) error {
	return PrepareJoin(cfg, response)
}

// OpenSurvivor is the former name of [OpenRecoverySource].
//
// Deprecated: Use [OpenRecoverySource].
func OpenSurvivor(cfg Config, withoutLog bool) (*RecoverySource, error) {
	return OpenRecoverySource(cfg, withoutLog)
}

// Survivor is the former name of [RecoverySource].
//
// Deprecated: Use [RecoverySource].
type Survivor = RecoverySource

// NewRollCall is the former name of [NewRecoveryPreflight].
//
// Deprecated: Use [NewRecoveryPreflight].
func NewRollCall(ctx context.Context, cfg *Config, statuses []protocol.MemberStatus) *RecoveryPreflight {
	return NewRecoveryPreflight(ctx, cfg, statuses)
}

// RollCall is the former name of [RecoveryPreflight].
//
// Deprecated: Use [RecoveryPreflight].
type RollCall = RecoveryPreflight

// Holding is the former name of [MemberLog].
//
// Deprecated: Use [MemberLog].
type Holding = MemberLog

// Succession is the former name of [RecoveryReport].
//
// Deprecated: Use [RecoveryReport].
type Succession = RecoveryReport

// Untold is the former name of [PendingRecoveryReport].
//
// Deprecated: Use [PendingRecoveryReport].
func Untold(dir string) (*RecoveryReport, error) {
	return PendingRecoveryReport(dir)
}

// Told is the former name of [RemoveRecoveryReport].
//
// Deprecated: Use [RemoveRecoveryReport].
func Told(dir string) error {
	return RemoveRecoveryReport(dir)
}

// ChangeOver is the former name of [InstallStaged].
//
// Deprecated: Use [InstallStaged].
func ChangeOver(dir string) error {
	return InstallStaged(dir)
}

// Unused is the former name of [CheckUnused].
//
// Deprecated: Use [CheckUnused].
func Unused(dir string) error {
	return CheckUnused(dir)
}

// NeedLog is the former name of [RequireLog].
//
// Deprecated: Use [RequireLog].
func NeedLog(dir string) error {
	return RequireLog(dir)
}

// Sight is the former name of [Config.Probe].
//
// Deprecated: Use [Config.Probe].
func (c *Config) Sight(ctx context.Context, addresses []string) []ProbedNode {
	return c.Probe(ctx, addresses)
}

// Sighting is the former name of [ProbedNode].
//
// Deprecated: Use [ProbedNode].
type Sighting = ProbedNode

// Survey is the former name of [MembershipView].
//
// Deprecated: Use [MembershipView].
type Survey = MembershipView

// Certified is the former name of [CertificateResponse].
//
// Deprecated: Use [CertificateResponse].
type Certified = CertificateResponse

// Import is the former name of [CAImport].
//
// Deprecated: Use [CAImport].
type Import = CAImport

// Memory is the former name of [PeerQueryHandler].
//
// Deprecated: Use [PeerQueryHandler].
type Memory = PeerQueryHandler

// Recalled is the former name of [PeerResponse].
//
// Deprecated: Use [PeerResponse].
type Recalled = PeerResponse

// Recall is the former name of [Node.QueryPeers].
//
// Deprecated: Use [Node.QueryPeers].
func (n *Node) Recall(ctx context.Context, topic Topic, query []byte) []PeerResponse {
	return n.QueryPeers(ctx, topic, query)
}

// RecallAt is the former name of [Node.QueryPeer].
//
// Deprecated: Use [Node.QueryPeer].
func (n *Node) RecallAt(ctx context.Context, id string, topic Topic, query []byte) ([]byte, error) {
	return n.QueryPeer(ctx, id, topic, query)
}

// SetMemory is the former name of [Node.HandlePeerQuery].
//
// Deprecated: Use [Node.HandlePeerQuery].
func (n *Node) SetMemory(topic Topic, handler PeerQueryHandler) {
	n.HandlePeerQuery(topic, handler)
}

// ReloadAuthority is the former name of [Node.ReloadCA].
//
// Deprecated: Use [Node.ReloadCA].
func (n *Node) ReloadAuthority() error {
	return n.ReloadCA()
}

// Watched is the former name of [Node.WithWatchdog].
//
// Deprecated: Use [Node.WithWatchdog].
func (n *Node) Watched(name string, call func() error) error {
	return n.WithWatchdog(name, call)
}

// ErrRefused is the former name of [ErrRejected].
//
// Deprecated: Use [ErrRejected].
var ErrRefused = ErrRejected

// ErrDiffers is the former name of [ErrStateDiffers].
//
// Deprecated: Use [ErrStateDiffers].
var ErrDiffers = ErrStateDiffers

// ErrCopy is the former name of [ErrDuplicateNode].
//
// Deprecated: Use [ErrDuplicateNode].
var ErrCopy = ErrDuplicateNode

// ErrLogDamaged is the former name of [ErrLogCorrupt].
//
// Deprecated: Use [ErrLogCorrupt].
var ErrLogDamaged = ErrLogCorrupt

// Voter is the former name of [settings.Voter].
//
// Deprecated: Use [settings.Voter].
type Voter = settings.Voter

// Timing is the former name of [settings.Timing].
//
// Deprecated: Use [settings.Timing].
type Timing = settings.Timing

// DefaultTiming is the former name of [settings.DefaultTiming].
//
// Deprecated: Use [settings.DefaultTiming].
func DefaultTiming() Timing {
	return settings.DefaultTiming()
}

// CheckVoters is the former name of [settings.CheckVoters].
//
// Deprecated: Use [settings.CheckVoters].
func CheckVoters(node string, voters []Voter) []error {
	return settings.CheckVoters(node, voters)
}

// ValidNodeID is the former name of [settings.ValidNodeID].
//
// Deprecated: Use [settings.ValidNodeID].
func ValidNodeID(id string) bool { return settings.ValidNodeID(id) }

// HasData is the former name of [settings.HasData].
//
// Deprecated: Use [settings.HasData].
func HasData(dir string) bool { return settings.HasData(dir) }

// DefaultDisk is the former name of [disk.DefaultLimits].
//
// Deprecated: Use [disk.DefaultLimits].
func DefaultDisk() Disk { return disk.DefaultLimits() }
