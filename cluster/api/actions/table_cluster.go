package actions

import (
	"slices"

	"meridian/cluster/api/protocol"
	"meridian/cluster/roster"
)

// maxPEM bounds the certificates, and the private key, of an imported CA.
const maxPEM = 16 << 10

var (
	nodeParam = ParamSpec{Name: "NodeId", Max: 64}

	clusterErrors = slices.Concat([]string{protocol.CodeUnsupportedOperation}, dryRunErrors)
	nodeErrors    = slices.Concat([]string{protocol.CodeForbiddenResourceNotFound}, clusterErrors)

	certificateFields = []ResponseField{
		{"Nodes.Node[].NodeId", "string", ""},
		{"Nodes.Node[].CertificateEnd", "timestamp", "of the one between the nodes; empty: not known"},
		{"Nodes.Node[].ApiCertificateEnd", "timestamp", ""},
		{"Nodes.Node[].CertificateError", "string", "why they may not have been renewed"},
	}
)

// clusterActions is the table of the actions on a region's nodes.
var clusterActions = []Action{
	{
		Name: protocol.ActionDescribeCluster, Handle: handleDescribeCluster,
		Summary: "Returns the members of the region, as they answer this node now; also while it has no leader.",
		ResponseFields: slices.Concat(certificateFields, []ResponseField{
			{"Nodes.Node[].RenewsCertificates", "boolean", "false: the operator does, at least one"},
			{"Nodes.Node[].Role", "string", "leader, voter or non-voter"},
			{"Nodes.Node[].Address", "string", "for the other nodes"},
			{"Nodes.Node[].Endpoint", "string", "URL of its API"},
			{"Nodes.Node[].Answers", "boolean", ""},
			{"Nodes.Node[].Trouble", "string", "why the region can't count on it; empty: it keeps up"},
			{"Nodes.Node[].Pending", "string", "the change that it waits for"},
			{"RemovedNodes.NodeId[]", "string", "ids that are never used again"},
		}),
	},
	{
		Name: protocol.ActionSaveBackup, AuditAsChange: true, Handle: handleSaveBackup,
		Summary: "Answers with a backup of the region, as `" + BackupContentType + "`: it has all that any node has answered before. A node sends two at a time, and breaks one off that is not read for a minute.",
		Params:  []ParamSpec{{Name: "AllowStale", Type: TypeBoolean, Default: "false", Note: "without a leader, send what this node has; the manifest says so"}},
	},
	{
		Name: protocol.ActionCreateJoinToken, DryRun: true, Handle: membershipHandler(createJoinToken),
		Summary:        "Makes a token with which hosts join for 15 minutes. Its holder gets the root key and the root's access key.",
		Params:         []ParamSpec{{Name: "Uses", Type: TypeInteger, Default: "1", Min: 1, Max: roster.MaxVoters - 1, Note: "how many may"}, dryRunParam},
		ResponseFields: []ResponseField{{"Token", "string", "for meridian join"}, {"ExpireTime", "timestamp", ""}},
		Errors:         clusterErrors,
	},
	{
		Name: protocol.ActionSetNodeRole, DryRun: true, Handle: membershipHandler(setNodeRole),
		Summary: "Decides that a node is promoted, demoted or removed, unless that would cost the majority. DescribeCluster tells when the leader has done it.",
		Params:  []ParamSpec{required(nodeParam), {Name: "Role", Required: true, Enum: []string{"voter", "non-voter", "removed"}}, dryRunParam},
		Errors:  nodeErrors,
	},
	{
		Name: protocol.ActionRevokeNode, DryRun: true, Handle: membershipHandler(revokeNode),
		Summary: "Ends all certificates and connections of a node, and all join tokens; then the leader removes it. The node itself answers 503.",
		Params:  []ParamSpec{required(nodeParam), {Name: "NeverJoined", Type: TypeBoolean, Default: "false", Note: "take an id that the region does not know"}, dryRunParam},
		Errors:  nodeErrors,
	},
	{
		Name: protocol.ActionTransferLeadership, DryRun: true, Handle: membershipHandler(transferLeadership),
		Summary:        "Has a voter lead the region; without NodeId, any other than the present one.",
		Params:         []ParamSpec{nodeParam, dryRunParam},
		ResponseFields: []ResponseField{{"NodeId", "string", "that leads now"}},
		Errors:         nodeErrors,
	},
	{
		Name: protocol.ActionRenewCertificates, DryRun: true, Handle: membershipHandler(renewCertificates),
		Summary:        "Has a node make new certificates now; without NodeId, all of them.",
		Params:         []ParamSpec{nodeParam, dryRunParam},
		ResponseFields: certificateFields,
		Errors:         nodeErrors,
	},
	{
		Name: protocol.ActionImportAuthority, DryRun: true, Handle: membershipHandler(importCA),
		Summary: "Makes a certificate authority the region's. The nodes take their certificates from it at once.",
		Params: []ParamSpec{
			{Name: "Certificates", Required: true, Max: maxPEM, Note: "PEM: its own, then those above it up to the root"},
			{Name: "PrivateKey", Required: true, Max: maxPEM, Note: "PEM, without a password"},
			{Name: "For", Default: "both", Enum: []string{"both", "nodes", "api"}},
			{Name: "ClientsTrustIt", Type: TypeBoolean, Default: "false", Note: "go on although the API's present authority can't vouch for it"},
			dryRunParam,
		},
		ResponseFields: certificateFields,
		Errors:         clusterErrors,
	},
}
