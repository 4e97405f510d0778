package signin

import (
	"encoding/pem"
	"fmt"
	"slices"
	"strings"
)

// IsSameDeployment reports whether two settings share a region. Its id does not prove that, and a region reveals no
// unique id to a caller without permissions. So two of these must match too: an endpoint, a CA, and the user's id.
// One is not enough, because deployments can share a tunnel's address, a company's CA, or the users of a backup.
func (s *Settings) IsSameDeployment(other *Settings) bool {
	sharesUser := s.UserID != "" && s.UserID == other.UserID
	return slices.ContainsFunc(s.Regions, func(a Region) bool {
		return slices.ContainsFunc(other.Regions, func(b Region) bool {
			sharesEndpoint := overlap(a.Endpoints, b.Endpoints)
			sharesCA := a.CA == b.CA || overlap(certificates(a.CA), certificates(b.CA))
			return a.ID == b.ID && (sharesEndpoint && sharesCA || sharesUser && (sharesEndpoint || sharesCA))
		})
	})
}

func overlap(a, b []string) bool {
	return slices.ContainsFunc(a, func(item string) bool { return slices.Contains(b, item) })
}

// certificates returns the content of each PEM block.
func certificates(text string) (all []string) {
	for block, rest := pem.Decode([]byte(text)); block != nil; block, rest = pem.Decode(rest) {
		all = append(all, string(block.Bytes))
	}
	return all
}

// newLoginName returns REGION@HOST:PORT, with a number if another login has that name. The address keeps a name from
// passing to another deployment after the directory was deleted.
func (s *Settings) newLoginName(others []*Login) string {
	base := s.Regions[0].ID + "@" + strings.TrimPrefix(s.Regions[0].Endpoints[0], "https://")
	name := base
	for n := 2; FindLogin(others, name) != nil; n++ {
		name = fmt.Sprintf("%s-%d", base, n)
	}
	return name
}
