package actions

import (
	"slices"

	"meridian/cluster/api/protocol"
	"meridian/crypto"
)

// Parameters of the batch actions.
var (
	fromParam = ParamSpec{Name: paramFrom, Required: true, Max: crypto.MaxRegionBytes, Note: "region that the data keys come from"}
	toParam   = ParamSpec{Name: paramTo, Required: true, Max: crypto.MaxRegionBytes, Note: "region that the data keys go to"}
	// transportVersionParam is a version of the destination region's transport key.
	transportVersionParam = ParamSpec{Name: paramTransportVersion, Type: TypeInteger, Required: true, Min: 1, Note: "of the transport key of the region that they go to"}
	carriesParam          = ParamSpec{Name: paramCarries, Default: carriesDataKeys, Enum: []string{carriesDataKeys, carriesTags}, Note: "tags: only what tells whether both regions have the same data keys"}
)

const (
	paramFrom             = "From"
	paramTo               = "To"
	paramTransportVersion = "TransportKeyVersion"
	paramCarries          = "Carries"

	carriesDataKeys = "data-keys"
	carriesTags     = "tags"
)

// levelFields documents the response of the feature level actions.
var levelFields = []ResponseField{
	{"FeatureLevel", "integer", "that the region has"},
	{"KnownLevel", "integer", "the highest that all nodes know which answered"},
	{"OlderNodes.NodeId[]", "string", "nodes that have to be upgraded before the region gets the newest level"},
	{"SilentNodes.NodeId[]", "string", "nodes that did not answer"},
}

// meridianActions is the table of the actions that no other service has: data keys in batches between two regions, and
// what a region's builds may do.
var meridianActions = slices.Concat([]Action{
	{
		Name: protocol.ActionGetTransportKey, Handle: handleGetTransportKey,
		Summary: "Returns the public half of the key pair under which data keys come in from other regions.",
		ResponseFields: []ResponseField{
			{"RegionId", "string", "of the region that answers"},
			{"TransportKeyVersion", "integer", "the newest"},
			{"PublicKey", "base64", "of HPKE (RFC 9180) with MLKEM768-P256"},
			{"Fingerprint", "string", "sha256: and 64 hex digits, as peers pin it"},
			{"CreationDate", "timestamp", ""},
		},
	},
	{
		Name: protocol.ActionRotateTransportKey, Handle: handleRotateTransportKey,
		Summary:        "Makes a new transport key. The one before it still opens what is on its way; peers that pin have to pin the new one.",
		ResponseFields: []ResponseField{{"TransportKeyVersion", "integer", "the new one"}},
	},
	{
		Name: protocol.ActionExportDataKeys, TakesRows: true, DryRun: true, Handle: handleExportDataKeys,
		Summary: "Opens blobs and answers their data keys sealed to the transport key of another region.",
		Params:  []ParamSpec{toParam, transportVersionParam, carriesParam, dryRunParam},
		States:  cryptoStates,
		Errors: slices.Concat([]string{protocol.CodeForbiddenKeyNotFound, protocol.CodeInvalidParameterWrongRegion, protocol.CodeUnsupportedOperation, protocol.CodeParseRequestParameterException},
			exportErrors),
	},
	{
		Name: protocol.ActionImportDataKeys, TakesRows: true, DryRun: true, Handle: handleImportDataKeys,
		Summary: "Seals data keys that another region exported, and proves by tags of the opened blobs that they are the same.",
		Params:  []ParamSpec{fromParam, transportVersionParam, dryRunParam},
		States:  cryptoStates,
		Errors: slices.Concat([]string{protocol.CodeForbiddenKeyNotFound, protocol.CodeUnsupportedOperation, protocol.CodeParseRequestParameterException, protocol.CodeInvalidParameter},
			cryptoStateErrors, dryRunErrors),
	},
	{
		Name: protocol.ActionTagDataKeys, TakesRows: true, DryRun: true, Handle: handleTagDataKeys,
		Summary: "Tags data keys with the key that another region sent along, to be compared with the tags that it made.",
		Params:  []ParamSpec{fromParam, transportVersionParam, dryRunParam},
		States:  cryptoStates,
		Errors: slices.Concat([]string{protocol.CodeForbiddenKeyNotFound, protocol.CodeInvalidParameterWrongRegion, protocol.CodeUnsupportedOperation, protocol.CodeParseRequestParameterException, protocol.CodeInvalidParameter},
			cryptoStateErrors, dryRunErrors),
	},
	{
		Name: protocol.ActionDescribeKeys, Handle: handleDescribeKeys,
		Summary:        "Lists the keys as ListKeys does, each with its metadata.",
		Params:         []ParamSpec{pageNumberParam, pageSizeParam, {Name: "Filters", Type: TypeJSON, Note: "as for ListKeys"}},
		ResponseFields: slices.Concat([]ResponseField{{"Keys.Key[].KeyMetadata", "object", "as DescribeKey answers it; without that permission KeyId and Arn alone"}}, pageFields),
		Errors:         []string{protocol.CodeInvalidParameter},
	},
	{
		Name: protocol.ActionDescribeFeatureLevel, Handle: handleDescribeFeatureLevel,
		Summary:        "Returns the region's feature level, and which its nodes know.",
		ResponseFields: levelFields,
	},
	{
		Name: protocol.ActionRaiseFeatureLevel, Handle: handleRaiseFeatureLevel,
		Summary:        "Gives the region the highest feature level that its nodes know, so that what is new in their builds comes into use. Older builds can't take part any more.",
		ResponseFields: levelFields,
		Errors:         []string{protocol.CodeUnsupportedOperation},
	},
}, regionActions, clusterActions, deletedActions, accessActions, travelActions, checkActions, usageActions, auditActions)
