package target

import (
	"bytes"
	"errors"
	"slices"

	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/config"
)

// PartnerRegion describes the region that another one is paired with. It takes the other region's access key.
type PartnerRegion struct {
	ID        string   `json:"id"`
	Endpoints []string `json:"endpoints"`
	CA        string   `json:"ca,omitempty"` // PEM
}

// validate checks the partner of a region in a regions file. p may be nil.
func (p *PartnerRegion) validate(region string) error {
	switch {
	case p == nil:
		return nil
	case p.ID == "" || p.ID == region:
		return errors.New("partner: id must name another region")
	case len(p.Endpoints) == 0:
		return errors.New("partner: endpoints are missing")
	case p.CA != "" && len(config.PEMCertificates([]byte(p.CA))) == 0:
		return errors.New("partner: ca contains no PEM certificate")
	}
	return nil
}

// JoinCAs returns the PEM certificates of two regions, each once.
func JoinCAs(own, partner string) string {
	joined := []byte(own)
	for _, certificate := range config.PEMCertificates([]byte(partner)) {
		if bytes.Contains(joined, certificate) {
			continue
		}
		if len(joined) > 0 && !bytes.HasSuffix(joined, []byte("\n")) {
			joined = append(joined, '\n')
		}
		joined = append(joined, certificate...)
	}
	return string(joined)
}

// usePairEnv takes the partner from the environment, for a target whose endpoints come from there too. If region is the
// partner's id, the two regions change places. found reports that region is one of the two.
func (t *Target) usePairEnv(region string) (found bool, _ error) {
	pair, err := protocol.ReadPairEnv(Getenv, t.Endpoints)
	if err != nil {
		return false, clierr.UsageError("%w", err)
	}
	if pair.Partner == "" {
		return false, nil
	}
	if err := normalizeEndpoints(pair.PartnerEndpoints); err != nil {
		return false, clierr.Wrap(err, "%s: ", protocol.EnvPartnerEndpoint)
	}
	t.Region = pair.Region
	t.Partner = &PartnerRegion{ID: pair.Partner, Endpoints: pair.PartnerEndpoints}
	if region == pair.Partner {
		t.Region = pair.Partner
		t.Partner = &PartnerRegion{ID: pair.Region, Endpoints: t.Endpoints}
		t.Endpoints = pair.PartnerEndpoints
		t.EndpointSource = protocol.EnvPartnerEndpoint
	}
	return region == t.Region, nil
}

// IsInPair reports whether the target has a partner, and region is either of the two.
func (t *Target) IsInPair(region string) bool {
	return t.Partner != nil && (region == t.Region || region == t.Partner.ID)
}

// PartnerTarget returns a target in which t and its partner have changed places. It keeps t's credentials.
func (t *Target) PartnerTarget() *Target {
	other := &Target{Config: t.Config, EndpointSource: t.EndpointSource, locatedBy: t.locatedBy}
	other.CopyCredentials(t)
	other.Partner = &PartnerRegion{ID: t.Region, Endpoints: t.Endpoints}
	other.Region = t.Partner.ID
	other.Endpoints = t.Partner.Endpoints
	other.CA = []byte(JoinCAs(string(t.CA), t.Partner.CA))
	other.MinIndex = 0
	return other
}

// UnusedRegions returns the other regions of the target's file, to which its session never fails over.
func (t *Target) UnusedRegions() (ids []string) {
	if t.File == nil {
		return nil
	}
	for _, r := range t.File.Regions {
		ids = append(ids, r.ID)
	}
	return slices.DeleteFunc(ids, func(id string) bool { return id == t.Known.ID || t.IsInPair(id) })
}
