package cli

import (
	"slices"
	"strings"

	"meridian/cmd/meridian/internal/kms"
)

// WithEndpoints returns a copy of s that calls other endpoints of the same region. The caller closes the copy's client.
func (s *Session) WithEndpoints(endpoints ...string) (*Session, error) {
	t := *s.Target
	t.Endpoints = endpoints
	return s.WithTarget(&t)
}

// WithMemberEndpoints returns a copy of s that also knows the HTTPS endpoints of the members, so that it keeps working
// after a node has stopped. It leaves out the member with the id except. The caller closes the copy's client.
func (s *Session) WithMemberEndpoints(members *kms.Members, except string) (*Session, error) {
	endpoints := slices.Clone(s.Target.Endpoints)
	for _, m := range members.Nodes {
		if m.ID != except && strings.HasPrefix(m.Endpoint, "https:") {
			endpoints = append(endpoints, m.Endpoint)
		}
	}
	return s.WithEndpoints(endpoints...)
}
