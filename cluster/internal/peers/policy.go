package peers

import (
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"meridian/cluster/internal/clusterpb"
	"meridian/cluster/internal/lifecycle"
	"meridian/cluster/members"
)

type CallerPolicy struct {
	NodeID     string
	Region     string
	Members    *members.Book
	Life       *lifecycle.State
	IsServer   func(id string) bool
	ExtraCheck func(sender, method string) error
}

// rule says whose calls of a method are answered.
type rule func(p *CallerPolicy, sender string) error

// admitted has a rule for every method of the service. Methods without one are
// refused.
var admitted = map[string]rule{
	clusterpb.Internode_Greet_FullMethodName:    configuredVoter,
	clusterpb.Internode_Enter_FullMethodName:    anybody, // one that was removed is told so
	clusterpb.Internode_Identify_FullMethodName: notRemoved,

	clusterpb.Internode_Propose_FullMethodName:      member,
	clusterpb.Internode_ReadIndex_FullMethodName:    member,
	clusterpb.Internode_Confirm_FullMethodName:      member,
	clusterpb.Internode_Renew_FullMethodName:        member,
	clusterpb.Internode_Ack_FullMethodName:          member,
	clusterpb.Internode_Left_FullMethodName:         member,
	clusterpb.Internode_CompareState_FullMethodName: member,
	// A node that lost everything but its log is a member all the same.
	clusterpb.Internode_FetchState_FullMethodName: member,
	clusterpb.Internode_Describe_FullMethodName:   member,
	clusterpb.Internode_HandOver_FullMethodName:   member,
	clusterpb.Internode_Certify_FullMethodName:    member,
	clusterpb.Internode_Recall_FullMethodName:     member,
}

func (p *CallerPolicy) Admit(sender, method string) error {
	if own := p.ExtraCheck; own != nil {
		if err := own(sender, method); err != nil {
			return err
		}
	}
	holds, ok := admitted[method]
	if !ok {
		return status.Errorf(codes.PermissionDenied, "%s is open to nobody, %s included", method, sender)
	}
	return holds(p, sender)
}

// configuredVoter admits the voters of bootstrap.voters, for what is said before
// there are members. One that comes to a region that was formed without it is
// told so: it has nothing to wait for.
func configuredVoter(p *CallerPolicy, sender string) error {
	switch {
	case p.Members.Removed(sender), p.Life.Running.Load() && !p.IsServer(sender):
		return status.Errorf(codes.FailedPrecondition, "region %s is already formed, %s is not a member", p.Region, sender)
	case !p.Members.Has(sender):
		return status.Errorf(codes.PermissionDenied, "node %q is not among the voters of node %q", sender, p.NodeID)
	}
	return nil
}

func anybody(*CallerPolicy, string) error { return nil }

// member admits those of the Book, and the servers of Raft's latest configuration. A node that catches up has older ones for a while.
func member(p *CallerPolicy, sender string) error {
	if p.Members.Removed(sender) || !p.Members.Has(sender) && (!p.Life.Running.Load() || !p.IsServer(sender)) {
		return status.Errorf(codes.PermissionDenied, "%s is not a member of region %s", sender, p.Region)
	}
	return nil
}

// notRemoved admits also those that may have joined while this node was away.
func notRemoved(p *CallerPolicy, sender string) error {
	if p.Members.Removed(sender) {
		return status.Errorf(codes.PermissionDenied, "%s is not a member of region %s any more", sender, p.Region)
	}
	return nil
}
