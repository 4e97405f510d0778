package peers

import (
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"meridian/cluster/internal/clusterpb"
	"meridian/cluster/internal/lifecycle"
	"meridian/cluster/members"
)

type Policy struct {
	NodeID     string
	Region     string
	Members    *members.Book
	Life       *lifecycle.State
	IsServer   func(id string) bool
	ExtraCheck func(sender, method string) error
}

// rule says whose calls of a method are answered.
type rule func(p *Policy, sender string) error

// methodRules has a rule for every method of the service. Methods without one are
// refused.
var methodRules = map[string]rule{
	clusterpb.Internode_Greet_FullMethodName:    allowInitialVoter,
	clusterpb.Internode_Enter_FullMethodName:    allowAll, // one that was removed is told so
	clusterpb.Internode_Identify_FullMethodName: allowUnlessRemoved,

	clusterpb.Internode_Propose_FullMethodName:      allowMember,
	clusterpb.Internode_ReadIndex_FullMethodName:    allowMember,
	clusterpb.Internode_Confirm_FullMethodName:      allowMember,
	clusterpb.Internode_Renew_FullMethodName:        allowMember,
	clusterpb.Internode_Ack_FullMethodName:          allowMember,
	clusterpb.Internode_Left_FullMethodName:         allowMember,
	clusterpb.Internode_CompareState_FullMethodName: allowMember,
	// A node that lost everything but its log is a member all the same.
	clusterpb.Internode_FetchState_FullMethodName: allowMember,
	clusterpb.Internode_Describe_FullMethodName:   allowMember,
	clusterpb.Internode_HandOver_FullMethodName:   allowMember,
	clusterpb.Internode_Certify_FullMethodName:    allowMember,
	clusterpb.Internode_Recall_FullMethodName:     allowMember,
}

func (p *Policy) Authorize(sender, method string) error {
	if extra := p.ExtraCheck; extra != nil {
		if err := extra(sender, method); err != nil {
			return err
		}
	}
	check, ok := methodRules[method]
	if !ok {
		return status.Errorf(codes.PermissionDenied, "%s is open to nobody, %s included", method, sender)
	}
	return check(p, sender)
}

// allowInitialVoter admits the voters of bootstrap.voters, for what is said before
// there are members. One that comes to a region that was formed without it is
// told so: it has nothing to wait for.
func allowInitialVoter(p *Policy, sender string) error {
	switch {
	case p.Members.Removed(sender), p.Life.Running.Load() && !p.IsServer(sender):
		return status.Errorf(codes.FailedPrecondition, "region %s is already formed, %s is not a member", p.Region, sender)
	case !p.Members.Has(sender):
		return status.Errorf(codes.PermissionDenied, "node %q is not among the voters of node %q", sender, p.NodeID)
	}
	return nil
}

func allowAll(*Policy, string) error { return nil }

// allowMember admits those of the Book, and the servers of Raft's latest configuration. A node that catches up has older ones for a while.
func allowMember(p *Policy, sender string) error {
	if p.Members.Removed(sender) || !p.Members.Has(sender) && (!p.Life.Running.Load() || !p.IsServer(sender)) {
		return status.Errorf(codes.PermissionDenied, "%s is not a member of region %s", sender, p.Region)
	}
	return nil
}

// allowUnlessRemoved admits also those that may have joined while this node was away.
func allowUnlessRemoved(p *Policy, sender string) error {
	if p.Members.Removed(sender) {
		return status.Errorf(codes.PermissionDenied, "%s is not a member of region %s any more", sender, p.Region)
	}
	return nil
}
