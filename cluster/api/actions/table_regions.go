package actions

import (
	"slices"

	"meridian/cluster/api/protocol"
	"meridian/crypto"
)

// Limits of the trusted regions, which are all stored in one record.
const (
	maxTrustedRegions   = 32
	maxTrustedEndpoints = 4096     // characters of one region's list
	maxTrustedCA        = 16 << 10 // characters
)

var otherRegionParam = ParamSpec{Name: "Region", Required: true, Max: crypto.MaxRegionBytes, Note: "id of the other region"}

// regionActions is the table of the actions by which regions know each other.
var regionActions = []Action{
	{
		Name: protocol.ActionTrustRegion, DryRun: true, Handle: handleTrustRegion,
		Summary: "Lets data keys be exported to another region and notes where it is, in place of what was noted before. At most " + decimal(maxTrustedRegions) + " regions are trusted.",
		Params: []ParamSpec{
			otherRegionParam,
			{Name: "Fingerprint", Required: true, Note: "of its transport key, as GetTransportKey answers it"},
			{Name: "Endpoints", Required: true, Max: maxTrustedEndpoints, Note: "https://HOST:PORT of its nodes, with commas between"},
			{Name: "CA", Max: maxTrustedCA, Note: "PEM certificates that vouch for them; without: the system's authorities"},
			dryRunParam,
		},
		Errors: slices.Concat([]string{protocol.CodeRejectedLimitExceeded, protocol.CodeUnsupportedOperation}, dryRunErrors),
	},
	{
		Name: protocol.ActionUntrustRegion, Handle: handleUntrustRegion,
		Summary: "Takes TrustRegion back, on every node by the time of the answer. It may be repeated. What the configuration allows stays.",
		Params:  []ParamSpec{otherRegionParam},
		Errors:  []string{protocol.CodeUnsupportedOperation},
	},
	{
		Name: protocol.ActionListTrustedRegions, Handle: handleListTrustedRegions,
		Summary: "Lists the trusted regions, and what the configuration of the node that answers adds to them.",
		ResponseFields: []ResponseField{
			{"Regions.Region[].RegionId", "string", ""},
			{"Regions.Region[].Fingerprint", "string", "of the transport key that is pinned"},
			{"Regions.Region[].Endpoints", "string", "with commas between"},
			{"Regions.Region[].CA", "string", "PEM, or empty"},
			{"Peers.RegionId[]", "string", "the setting peers"},
			{"ExportToAny", "boolean", "export.allow is any"},
		},
	},
}
