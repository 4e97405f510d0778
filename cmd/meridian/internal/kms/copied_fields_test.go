package kms

import (
	"testing"

	"meridian/cluster/api/client"
	"meridian/store/storetest/fields"
)

func TestResponseInfoHasEveryField(t *testing.T) {
	response := fields.Filled[client.Response]()
	fields.WantSame(t, response, infoOf(*response))
}

// Operators delete a key that looks unused, so the sum of a pair must show all that the partner reports.
func TestUsageOfAPairHasEveryFieldOfThePartner(t *testing.T) {
	partner := fields.Filled[KeyUsage]()
	sum := &KeyUsage{LastUse: LastUse{Never: true}, Versions: []VersionUsage{{ID: partner.Versions[0].ID, LastUse: LastUse{Never: true}}}}
	sum.add(partner)
	fields.WantSame(t, partner, sum,
		"Versions.Number",                        // each region numbers the versions itself
		"UsageCoverage.OtherRegions",             // the caller lists the regions that are not in the sum
		"Unknown",                                // such a report is not added
		"KeyPolicyUsers", "Policies", "Patterns", // a paired key has the same permissions in both regions
	)
}
