package cli

import (
	"context"
	"slices"

	"meridian/cluster/api/protocol"
)

// Member is a node as DescribeCluster tells of it.
type Member struct {
	ID                 string `json:"id"`
	Role               string `json:"role"` // leader, voter, non-voter
	Address            string `json:"address"`
	Endpoint           string `json:"endpoint,omitempty"`
	Answers            bool   `json:"answers"`
	Trouble            string `json:"trouble,omitempty"` // why the region can't count on it
	Pending            string `json:"pending,omitempty"` // the change that it waits for
	CertificateEnd     string `json:"certificate_end,omitempty"`
	APICertificateEnd  string `json:"api_certificate_end,omitempty"`
	CertificateError   string `json:"certificate_error,omitempty"`
	RenewsCertificates bool   `json:"renews_certificates"`
}

// Members are the nodes of a region.
type Members struct {
	Nodes   []Member `json:"nodes"`
	Removed []string `json:"removed"`
	Answered
}

// Find returns a member, the zero one for another node.
func (m *Members) Find(id string) Member {
	if i := slices.IndexFunc(m.Nodes, func(n Member) bool { return n.ID == id }); i >= 0 {
		return m.Nodes[i]
	}
	return Member{}
}

// Members asks for the nodes of the region.
func (s *Session) Members(ctx context.Context) (*Members, error) {
	var answer struct {
		Nodes struct {
			Node []struct {
				ID                                                                    string `json:"NodeId"`
				Role, Address, Endpoint                                               string
				Answers                                                               bool
				Trouble, Pending, CertificateEnd, APICertificateEnd, CertificateError string
				RenewsCertificates                                                    bool
			}
		}
		RemovedNodes struct{ NodeId []string }
	}
	resp, err := s.CallOwn(ctx, protocol.ActionDescribeCluster, nil, &answer)
	all := &Members{Removed: answer.RemovedNodes.NodeId, Answered: AnsweredBy(resp)}
	for _, n := range answer.Nodes.Node {
		all.Nodes = append(all.Nodes, Member(n))
	}
	return all, err
}

// At is the same session with other nodes of its region.
func (s *Session) At(endpoints ...string) (*Session, error) {
	t := *s.Target
	t.Endpoints = endpoints
	return s.With(&t)
}
