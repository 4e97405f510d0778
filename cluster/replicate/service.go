package replicate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"meridian/cluster/access/oidc"
	"meridian/cluster/keys"
	"meridian/cluster/protocol"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/replica"
	"meridian/store/storepb"
)

// Region is this node's access to its own region.
type Region interface {
	keys.Ring
	oidc.Keyring
	// Read runs f, possibly several times, on a view that has every acknowledged write.
	Read(ctx context.Context, f func(*store.View) error) error
	// Propose returns once no node of the region can serve a state from before the command.
	Propose(ctx context.Context, c *storepb.Command) (*storepb.Result, error)
	SelfCheck(b crypto.Binding, wrapped []byte) error
	TransportKey(v *store.View, version uint32) (*crypto.TransportKey, error)
}

// Transport carries requests to other regions.
type Transport interface {
	// Send delivers an encoded SyncRequest, authenticated with the link's secret, to [Service.Receive] on a node of the
	// peer. It returns a *RejectedError if the peer has definitely not applied it.
	Send(ctx context.Context, peer *storepb.TrustedRegion, secret crypto.Secret, request []byte) (Reply, error)
}

// Reply is an encoded SyncResponse with its MAC.
type Reply struct{ Response, MAC []byte }

// ProposeFunc proposes the command of an operation on behalf of its caller. It may turn a rejection into an error.
type ProposeFunc func(context.Context, *storepb.Command) (*storepb.Result, error)

// Config holds the settings and dependencies of a Service.
type Config struct {
	RegionID, Account string
	Region            Region
	Transport         Transport
	// The region's limits, against which replicas count too.
	MaxKeys, MaxVersions, MaxAliases int
	MaxUsers, MaxPolicies            int
	// MaxPairChanges bounds the changes in one request to the partner. Zero means as many as the partner accepts.
	MaxPairChanges int
	// Sequential makes the Service call one region at a time, so that a simulation is deterministic.
	Sequential bool
	// ExportKeys reports whether this node may send key material to any linked region. ExportToPartner reports whether it
	// may send key material and access keys to the region's partner.
	ExportKeys, ExportToPartner func() bool
	// RecordTransfer writes the audit record for key material that is about to be sent. After an error, none is sent.
	RecordTransfer func(peer string, versions []VersionRef) error
	// PollIssuer waits for the next permitted poll of an issuer that this region polls, and reports whether it
	// succeeded.
	PollIssuer func(ctx context.Context, issuerID string) bool
	// QueryNodes returns the profiles of the region's nodes that respond, and whether those are all.
	QueryNodes func(context.Context) (nodes []NodeProfile, isComplete bool)
	// EvictKey removes a key from the caches of the region's nodes that respond.
	EvictKey func(context.Context, crypto.KeyID)
	Now      func() time.Time
}

// VersionRef names a key version.
type VersionRef struct {
	Key     crypto.KeyID
	Version crypto.VersionID
}

// Service replicates keys on behalf of one node. It is safe for concurrent use.
type Service struct {
	cfg     Config
	partner partnerLink
}

// New returns the Service of a node.
func New(cfg Config) *Service {
	return &Service{cfg: cfg, partner: partnerLink{sending: make(chan struct{}, 1)}}
}

// start runs f as a part of wg.
func (s *Service) start(wg *sync.WaitGroup, f func()) {
	if s.cfg.Sequential {
		f()
		return
	}
	wg.Go(f)
}

// RejectedError means that a request or an operation cannot succeed as things stand. Its text is one line that says why
// and what to do.
type RejectedError struct {
	Text       string
	HomeRegion string          // the partner, if it would accept the rejected change
	Reason     protocol.Reason // set if the remedy depends on the caller's API
}

// NewRejectedError returns the error for a region's rejection. Its parameters are those of [Explain].
func NewRejectedError(rejection storepb.Rejection, region, primary string) *RejectedError {
	e := &RejectedError{Text: Explain(rejection, region, primary)}
	switch rejection {
	case storepb.Rejection_HAS_REPLICAS:
		e.Reason = protocol.ReasonHasReplicas
	case storepb.Rejection_ORDER_IN_FORCE:
		e.Reason = protocol.ReasonDisabledEverywhere
	}
	return e
}

func (e *RejectedError) Error() string { return e.Text }

func reject(format string, args ...any) error {
	return &RejectedError{Text: fmt.Sprintf(format, args...)}
}

func isRejected(err error) bool { return errors.As(err, new(*RejectedError)) }

// Explain returns the reason for a region's rejection, and the remedy. primary is the key's primary region according to
// that region, if known. For the rejections of a pair, it is the partner.
func Explain(rejection storepb.Rejection, region, primary string) string {
	switch rejection {
	case storepb.Rejection_OTHER_PRIMARY:
		return fmt.Sprintf("according to %s, the key's primary region is %s: make the change there, or run meridian key "+
			"promote in the region that should be primary", region, cmp.Or(primary, "another one"))
	case storepb.Rejection_NO_PRIMARY:
		return fmt.Sprintf("the key has had no primary region in %s since that region was restored: run meridian key "+
			"promote in the region that should be primary", region)
	case storepb.Rejection_NOT_LINKED:
		return region + " is not linked with the other region: run meridian region trust --both --replicas --create-user"
	case storepb.Rejection_TOO_MANY_REGIONS:
		return fmt.Sprintf("a key can be in at most %d regions: remove a replica first", replica.MaxRegions)
	case storepb.Rejection_HAS_REPLICAS:
		return "the key has replicas: delete it everywhere (Scope=all), or remove its replicas first"
	case storepb.Rejection_ORDER_IN_FORCE:
		return "the key was disabled or deleted everywhere: undo that in its primary region (Scope=all)"
	case storepb.Rejection_FEWER_REGIONS:
		return "the alias names a replicated key, and the new key is not in all of its regions: replicate the new key first"
	case storepb.Rejection_LINK_IN_USE:
		return "the regions are linked under another transport key: pass --both --replicas to link them again"
	case storepb.Rejection_KEY_DELETED:
		return "the key has been deleted in " + region
	case storepb.Rejection_REVISION_AHEAD:
		return fmt.Sprintf("the key's last change is more than %v ahead of the clock of %s: correct the clocks",
			replica.MaxRevisionLead, region)
	case storepb.Rejection_OTHER_KEY:
		return region + " has a different key with the same id"
	case storepb.Rejection_KEY_LIMIT:
		return region + " has no room for the key: raise limits.keys there"
	case storepb.Rejection_VERSION_LIMIT:
		return region + " has no room for the key's versions: raise limits.key_versions there"
	case storepb.Rejection_ALIAS_LIMIT:
		return region + " has no room for the key's aliases: raise limits.aliases there"
	case storepb.Rejection_IS_PRIMARY:
		return region + " is the key's primary region: promote another region first"
	case storepb.Rejection_OTHER_HOME:
		return fmt.Sprintf("its home region is %s: make the change there, or run meridian region takeover --lost %[1]s if "+
			"that region is lost. See %s", primary, protocol.LostRegionPage)
	case storepb.Rejection_PAIR_SUSPENDED:
		return fmt.Sprintf("%s may lack changes of its partner %s, so it accepts only revocations: compare the regions "+
			"with meridian region rejoin --dry-run in %[2]s or, if that is lost, run meridian region takeover --lost %[2]s "+
			"here. See %s", region, primary, protocol.LostRegionPage)
	case storepb.Rejection_KEY_IS_PAIRED:
		return "the key is paired, so it stays in both regions and keeps its home: use meridian region handover, " +
			"meridian region takeover or meridian region unpair"
	case storepb.Rejection_HANDOVER:
		return new(HandoverError).Error()
	case storepb.Rejection_PAIR_STATE:
		return "the state of the pair of " + region + " does not allow that: see meridian status, and meridian region " +
			"rejoin or meridian region unpair"
	case storepb.Rejection_POLICY_IS_LOCAL:
		return "the policy is local, but the user follows to " + primary + ": attach a policy that follows too"
	case storepb.Rejection_PAIR_REVOKED:
		return "the key is disabled for the pair, or its policy has no equivalent in " + region + ": enable it, or " +
			"correct its policy, in its home region and without --here (Scope=region)"
	case storepb.Rejection_ALREADY_PAIRED:
		return "an object that should be left out is paired already, or does not exist"
	}
	return fmt.Sprintf("%s rejects the change for a reason that this build does not know (%d)", region, rejection)
}

// propose proposes a command, and turns a rejection into an error.
func (s *Service) propose(ctx context.Context, propose ProposeFunc, c *storepb.Command) (*storepb.Result, error) {
	result, err := propose(ctx, c)
	switch {
	case err != nil:
		return nil, err
	case result.Code == storepb.Code_REJECTED:
		return nil, NewRejectedError(result.Rejection, s.cfg.RegionID, result.Home)
	case result.Code != storepb.Code_OK:
		return nil, fmt.Errorf("replicate: a command was rejected: %s %s", result.Code, result.What)
	}
	return result, nil
}
