package protocol

import "slices"

// ParamProbe marks a request whose caller expects that it may fail, and continues without its result. With the value
// "true", the response stays the same, but the audit record has an outcome that does not raise alarms.
const ParamProbe = "Probe"

// probeActions read the metadata that commands use for checks, previews and warnings. Other actions ignore ParamProbe,
// so a caller cannot disguise a denied write, key use, backup or audit search.
var probeActions = []string{
	ActionDescribeKey, ActionDescribeKeys, ActionDescribeKeyReplicas, ActionDescribeKeyUse, ActionListAliases,
	ActionListAliasesByKeyId, ActionDescribeRegions, ActionDescribeCluster, ActionGetUser, ActionListUsers,
	ActionListAccessKeys, ActionGetAccessKeyLastUsed, ActionGetPolicy, ActionCheckPolicy, ActionGetTransportKey,
	ActionListTrustedRegions, ActionDescribeStatus, ActionScanKeys,
}

// AcceptsProbe reports whether the named action takes the parameter ParamProbe.
func AcceptsProbe(name string) bool { return slices.Contains(probeActions, name) }
