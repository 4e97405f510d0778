package actions

import (
	"time"

	"meridian/cluster/audit/usage"
)

// UsageCoverageFields documents the fields that WriteUsageCoverage writes.
var UsageCoverageFields = []ResponseField{
	{
		Path: "KnownSince",
		Type: "timestamp",
		Note: "usage data is complete from this time, except for unreachable nodes; " +
			"empty if it has always been complete",
	},
	{Path: "SilentNodes.NodeId[]", Type: "string", Note: "nodes that did not respond, or whose build is too old"},
	{
		Path: "UsesTruncated",
		Type: "boolean",
		Note: "true if the result is limited to the " + Decimal(usage.MaxRows) + " most recent pairs of caller and key",
	},
}

// WriteUsageCoverage writes the fields that say how complete a usage report is.
func (c *Call) WriteUsageCoverage(r *usage.Report) {
	c.Response.Time("KnownSince", r.Since)
	c.WriteNodeIDs("SilentNodes", r.Unreachable)
	c.Response.Bool("UsesTruncated", r.Truncated)
}

// WriteLastUse writes when a key or version was last used. NeverUsed is true only if usage has been counted without a
// gap since its creation.
func (c *Call) WriteLastUse(r *usage.Report, last, created time.Time) {
	c.Response.Time("LastUsedDate", last)
	c.Response.Bool("NeverUsed", last.IsZero() && r.IsCompleteSince(created))
}
