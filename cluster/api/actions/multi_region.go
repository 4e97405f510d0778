package actions

import (
	"strings"

	"meridian/store"
	"meridian/store/storepb"
)

// MultiRegionFields documents the fields that WriteMultiRegion writes. prefix is the path of the enclosing object.
func MultiRegionFields(prefix string) []ResponseField {
	prefix += "MultiRegion."
	return []ResponseField{
		{Path: prefix + "PrimaryRegion", Type: "string", Note: "MultiRegion is Meridian's own, and present only " +
			"if the key has ever been replicated. PrimaryRegion is empty after that region has been restored"},
		{
			Path: prefix + "Regions.RegionId[]", Type: "string",
			Note: "lacks this region if its copy was removed from the key",
		},
		{
			Path: prefix + "Order", Type: "string",
			Note: "the last change with Scope=all: enable, disable, delete or empty",
		},
		{
			Path: prefix + "PendingKeyVersion", Type: "string",
			Note: "the version that waits for other regions, or empty",
		},
	}
}

// WriteMultiRegion writes the object MultiRegion, if the key has ever been replicated.
func (c *Call) WriteMultiRegion(k *store.Key) {
	r := k.Replication
	if r == nil {
		return
	}
	order := ""
	if r.Order != nil {
		order = strings.ToLower(r.Order.Kind.String())
	}
	pending := ""
	if !k.NextVersion.IsZero() {
		pending = k.NextVersion.String()
	}
	c.Response.Object("MultiRegion")
	c.Response.Text("PrimaryRegion", r.PrimaryRegion)
	c.WriteStrings("Regions", "RegionId", r.Regions)
	c.Response.Text("Order", order)
	c.Response.Text("PendingKeyVersion", pending)
	c.Response.End()
}

// ReportedState returns the API's name for the state in another region's report, or "" if there is none.
func ReportedState(report *storepb.KeyReport) string {
	if report.GetState() == storepb.KeyState_KEY_STATE_UNSPECIFIED {
		return ""
	}
	return store.KeyState(report.State).String()
}
