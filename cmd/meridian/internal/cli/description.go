package cli

import (
	"bytes"
	"context"
	"slices"
	"strings"

	"meridian/cluster/api/protocol"
	"meridian/crypto"
)

// Description is what one region has to know of another. Its names are those of a regions file.
type Description struct {
	ID           string   `json:"id"`
	Endpoints    []string `json:"endpoints"`
	TransportKey string   `json:"transport_key"` // sha256:HEX
	CA           string   `json:"ca,omitempty"`  // PEM; empty: the system's authorities
	AccessKey
}

// Description is as much of one as a file has.
func (r *ReadyRegion) Description() (*Description, error) {
	var t Target
	t.take(r, "")
	ca, err := t.authority()
	return &Description{r.ID, t.Endpoints, r.TransportKey, ca, AccessKey{r.AccessKeyID, r.AccessKeySecret}}, err
}

// Description asks the region for its own, which has no access key.
func (s *Session) Description(ctx context.Context) (*Description, error) {
	var key struct{ RegionId, Fingerprint string }
	if _, err := s.CallOwn(ctx, protocol.ActionGetTransportKey, nil, &key); err != nil {
		return nil, err
	}
	endpoints, err := s.currentEndpoints(ctx)
	if err != nil {
		return nil, err
	}
	ca, err := s.Target.authority()
	return &Description{ID: key.RegionId, Endpoints: slices.DeleteFunc(endpoints, WithoutTLS), TransportKey: key.Fingerprint, CA: ca}, err
}

// WithoutTLS says that nobody vouches for an endpoint.
func WithoutTLS(endpoint string) bool { return !strings.HasPrefix(endpoint, "https://") }

// authority is the certificates that vouch for the target; those of a file that was named go before the host's.
func (t Target) authority() (string, error) {
	if err := t.readCA(); err != nil {
		return "", err
	}
	found := certificates(t.CA)
	if len(found) == 0 && (t.caFile != "" || len(t.CA) > 0) {
		return "", UsageError("the CA holds no PEM certificate")
	}
	return string(bytes.Join(found, nil)), nil
}

// currentEndpoints are those of the region's nodes, behind the one that answered, which may be a balancer. The other
// known ones are gone, unless a node is silent.
func (s *Session) currentEndpoints(ctx context.Context) ([]string, error) {
	members, err := s.Members(ctx)
	if err != nil {
		return nil, err
	}
	endpoints := []string{s.Client.Endpoint()}
	if slices.ContainsFunc(members.Nodes, func(m Member) bool { return m.Endpoint == "" }) {
		endpoints = slices.Clone(s.Target.Endpoints)
	}
	for _, m := range members.Nodes {
		if !WithoutTLS(m.Endpoint) && !slices.Contains(endpoints, m.Endpoint) {
			endpoints = append(endpoints, m.Endpoint)
		}
	}
	return endpoints, nil
}

// Described is another region, called in the manner of this one.
func (t *Target) Described(d *Description, keySource string) *Target {
	other := &Target{Config: t.Config, KeySource: keySource, home: t}
	other.Endpoints, other.CA, other.OnlyCA = d.Endpoints, []byte(d.CA), d.CA != ""
	other.AccessKeyID = d.AccessKeyID
	other.Secret = crypto.Secret(d.AccessKeySecret)
	other.MinIndex = 0
	return other
}
