package cli

import (
	"context"
	"slices"
	"strings"

	"meridian/cluster/api/client"
	"meridian/cluster/api/protocol"
)

// Member is a member of a region in the form in which commands print it. See client.ClusterNode for the
// meaning of the fields.
type Member struct {
	ID                 string `json:"id"`
	Role               string `json:"role"` // leader, voter, non-voter
	Address            string `json:"address"`
	Endpoint           string `json:"endpoint,omitempty"`
	Reachable          bool   `json:"answers"`
	Problem            string `json:"trouble,omitempty"` // why the region cannot rely on the member
	Pending            string `json:"pending,omitempty"` // the membership change that the member is waiting for
	CertificateEnd     string `json:"certificate_end,omitempty"`
	APICertificateEnd  string `json:"api_certificate_end,omitempty"`
	CertificateError   string `json:"certificate_error,omitempty"`
	RenewsCertificates bool   `json:"renews_certificates"`
}

// Members lists the current members of a region and the ids of removed ones.
type Members struct {
	Nodes   []Member `json:"nodes"`
	Removed []string `json:"removed"`
	// JoinSecretID identifies the join secret that the region accepts, if any.
	JoinSecretID string `json:"join_secret_id,omitempty"`
	ResponseInfo
}

// Find returns the member with this id, or the zero Member if there is none.
func (m *Members) Find(id string) Member {
	if i := slices.IndexFunc(m.Nodes, func(n Member) bool { return n.ID == id }); i >= 0 {
		return m.Nodes[i]
	}
	return Member{}
}

// Members fetches the members of the session's region. The result is not nil even after an error.
func (s *Session) Members(ctx context.Context) (*Members, error) {
	var cluster client.DescribeClusterResponse
	resp, err := s.CallMeridian(ctx, protocol.ActionDescribeCluster, nil, &cluster)
	all := &Members{Removed: cluster.RemovedNodes, JoinSecretID: cluster.JoinSecretID, ResponseInfo: NewResponseInfo(resp)}
	for _, n := range cluster.Nodes {
		all.Nodes = append(all.Nodes, Member{
			ID:                 n.ID,
			Role:               n.Role,
			Address:            n.Address,
			Endpoint:           n.Endpoint,
			Reachable:          n.Reachable,
			Problem:            n.Problem,
			Pending:            n.PendingChange,
			CertificateEnd:     n.CertificateExpiry,
			APICertificateEnd:  n.APICertificateExpiry,
			CertificateError:   n.CertificateError,
			RenewsCertificates: n.RenewsCertificates,
		})
	}
	return all, err
}

// WithEndpoints returns a copy of s that calls other endpoints of the same region. The caller closes the copy's client.
func (s *Session) WithEndpoints(endpoints ...string) (*Session, error) {
	t := *s.Target
	t.Endpoints = endpoints
	return s.WithTarget(&t)
}

// WithMemberEndpoints returns a copy of s that also knows the HTTPS endpoints of the members, so that it keeps working
// after a node has stopped. It leaves out the member with the id except. The caller closes the copy's client.
func (s *Session) WithMemberEndpoints(members *Members, except string) (*Session, error) {
	endpoints := slices.Clone(s.Target.Endpoints)
	for _, m := range members.Nodes {
		if m.ID != except && strings.HasPrefix(m.Endpoint, "https:") {
			endpoints = append(endpoints, m.Endpoint)
		}
	}
	return s.WithEndpoints(endpoints...)
}
