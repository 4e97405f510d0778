package peers

import (
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"meridian/cluster/membership/clusterpb"
	"meridian/cluster/node/internal/admission"
	"meridian/cluster/node/internal/lifecycle"
)

// Policy authorizes incoming RPCs. Any holder of a certificate from the region's CA can connect, and certificates
// outlive memberships, so each method also has a rule about the sender.
type Policy struct {
	NodeID     string
	Region     string
	Members    *admission.PeerList
	Life       *lifecycle.State
	IsServer   func(id string) bool              // checks Raft's latest configuration; called only while Raft runs
	ExtraCheck func(sender, method string) error // can reject further calls; may be nil
}

// rule returns an error if sender may not call a method.
type rule func(p *Policy, sender string) error

// methodRules has a rule for every method of the service. A method without a rule is denied.
var methodRules = map[string]rule{
	clusterpb.Internode_Greet_FullMethodName:    allowInitialVoter,
	clusterpb.Internode_Enter_FullMethodName:    allowAll, // a removed node must learn that it was removed
	clusterpb.Internode_Identify_FullMethodName: allowUnlessRemoved,

	clusterpb.Internode_Propose_FullMethodName:      allowMember,
	clusterpb.Internode_ReadIndex_FullMethodName:    allowMember,
	clusterpb.Internode_Confirm_FullMethodName:      allowMember,
	clusterpb.Internode_Renew_FullMethodName:        allowMember,
	clusterpb.Internode_Ack_FullMethodName:          allowMember,
	clusterpb.Internode_Left_FullMethodName:         allowMember,
	clusterpb.Internode_CompareState_FullMethodName: allowMember,
	// A node that has lost everything but its log is still a member.
	clusterpb.Internode_FetchState_FullMethodName: allowMember,
	clusterpb.Internode_Describe_FullMethodName:   allowMember,
	clusterpb.Internode_HandOver_FullMethodName:   allowMember,
	clusterpb.Internode_Probe_FullMethodName:      allowMember,
	clusterpb.Internode_CanLead_FullMethodName:    allowMember,
	clusterpb.Internode_Certify_FullMethodName:    allowMember,
	clusterpb.Internode_Recall_FullMethodName:     allowMember,
}

// Authorize returns a gRPC error if sender may not call method.
func (p *Policy) Authorize(sender, method string) error {
	if extra := p.ExtraCheck; extra != nil {
		if err := extra(sender, method); err != nil {
			return err
		}
	}
	check, ok := methodRules[method]
	if !ok {
		return status.Errorf(codes.PermissionDenied, "no node may call %s, including %s", method, sender)
	}
	return check(p, sender)
}

// allowInitialVoter allows the voters of bootstrap.voters, for the handshake before the region has members. If the
// region was formed without the sender, the error code is FailedPrecondition, so that the sender stops waiting.
func allowInitialVoter(p *Policy, sender string) error {
	switch {
	case p.Members.IsRemoved(sender), p.Life.Running.Load() && !p.IsServer(sender):
		return status.Errorf(
			codes.FailedPrecondition, "region %s is already formed, and %s is not a member", p.Region, sender,
		)
	case !p.Members.Has(sender):
		return status.Errorf(codes.PermissionDenied, "node %q is not among the voters of node %q", sender, p.NodeID)
	}
	return nil
}

func allowAll(*Policy, string) error { return nil }

// allowMember allows the nodes in the peer list and those in Raft's latest configuration, unless they were removed.
// Both count, because a node that is catching up has an outdated configuration for a while.
func allowMember(p *Policy, sender string) error {
	isKnown := func() bool { return p.Members.Has(sender) || p.Life.Running.Load() && p.IsServer(sender) }
	if p.Members.IsRemoved(sender) || !isKnown() {
		return status.Errorf(codes.PermissionDenied, "%s is not a member of region %s", sender, p.Region)
	}
	return nil
}

// allowUnlessRemoved also allows unknown nodes, which may have joined while this node was down.
func allowUnlessRemoved(p *Policy, sender string) error {
	if p.Members.IsRemoved(sender) {
		return status.Errorf(codes.PermissionDenied, "%s is not a member of region %s any more", sender, p.Region)
	}
	return nil
}
