package protocol

import (
	"fmt"
	"slices"
	"strings"
)

// The environment variables that describe a pair of regions to a client, in addition to those of one region.
const (
	// EnvPair is REGION,PARTNER: the id of the region at MERIDIAN_ENDPOINT, and that of its partner.
	EnvPair = "MERIDIAN_PAIR"
	// EnvPartnerEndpoint lists the partner's endpoints, separated by commas.
	EnvPartnerEndpoint = "MERIDIAN_PARTNER_ENDPOINT"
)

// PairEnv holds the values of EnvPair and EnvPartnerEndpoint.
type PairEnv struct {
	Region, Partner  string
	PartnerEndpoints []string
}

// ReadPairEnv reads the variables of a pair, for a client whose own region is at endpoints. The result is zero if neither
// is set. It is also zero if an endpoint is the partner's, because the variables are then left over from another file.
func ReadPairEnv(getenv func(string) string, endpoints []string) (PairEnv, error) {
	regions := SplitEnvList(getenv(EnvPair))
	partnerEndpoints := SplitEnvList(getenv(EnvPartnerEndpoint))
	switch {
	case len(regions) == 0 && len(partnerEndpoints) == 0:
		return PairEnv{}, nil
	case len(regions) != 2 || regions[0] == regions[1]:
		return PairEnv{}, fmt.Errorf("%s: expected the ids of two regions, as REGION,PARTNER", EnvPair)
	case len(partnerEndpoints) == 0:
		return PairEnv{}, fmt.Errorf("%s is set, but %s is not", EnvPair, EnvPartnerEndpoint)
	case slices.ContainsFunc(endpoints, func(e string) bool { return slices.Contains(partnerEndpoints, e) }):
		return PairEnv{}, nil
	}
	return PairEnv{Region: regions[0], Partner: regions[1], PartnerEndpoints: partnerEndpoints}, nil
}

// SplitEnvList splits the value of a variable at commas and white space.
func SplitEnvList(value string) []string { return strings.Fields(strings.ReplaceAll(value, ",", " ")) }
