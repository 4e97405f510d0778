package pairs_test

import (
	"fmt"
	"strings"
	"testing"

	"meridian/cluster/api"
	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/membership/transport"
	"meridian/cluster/node"
	"meridian/cluster/protocol"
)

func TestDataKeysAreExportedOnlyToATrustedTransportKey(t *testing.T) {
	b, p := apitest.NewTrusting(t)
	body := b.ExportBody(t, apitest.Sealed{Blob: b.Encrypt(t, b.NewKey(t), "x"), Context: ``})
	// The function "want" checks the result of an export. It also checks which other regions DescribeRegions lists.
	want := func(code, others string) {
		t.Helper()
		if _, err := b.Rows(t, "ExportDataKeys", body); apitest.ErrorCode(err) != code {
			t.Errorf("export: %v; want %s", err, code)
		}
		listed := b.OK(t, "DescribeRegions", nil).List("Regions", "Region", "RegionId")
		if strings.Join(listed[1:], " ") != others {
			t.Errorf("got the regions %v, want this one and %s", listed, others)
		}
	}

	// A dry run of TrustRegion changes nothing, so the export stays forbidden. After the real call, it is allowed.
	b.Own(t, protocol.CodeDryRunOperationError, "TrustRegion", apitest.With(p, "DryRun", "true"))
	want(protocol.CodeForbiddenExportNotAllowed, "configured")
	b.Own(t, apitest.NoRejection, "TrustRegion", p)
	want(apitest.NoRejection, "configured other")

	// While the node cannot read its state, it exports nothing, and lists only the region from its configuration.
	b.ReadErr = node.ErrUnavailable
	want(protocol.CodeServiceUnavailableTemporary, "configured")
	b.ReadErr = nil

	// UntrustRegion forbids the export again.
	b.Own(t, apitest.NoRejection, "UntrustRegion", p)
	want(protocol.CodeForbiddenExportNotAllowed, "configured")

	// The region named "configured" is already listed in the configuration file, but can be trusted too. A second
	// TrustRegion with another fingerprint replaces the public key that the first call trusted. Exports to the first
	// key are then forbidden.
	b.Own(t, apitest.NoRejection, "TrustRegion", apitest.With(p, "Region", "configured"))
	want(apitest.NoRejection, "configured")
	otherKey := "sha256:" + strings.Repeat("0", 64)
	b.Own(t, apitest.NoRejection, "TrustRegion", apitest.With(p, "Region", "configured", "Fingerprint", otherKey))
	want(protocol.CodeForbiddenExportNotAllowed, "configured")

	// A user without permissions can neither change nor list the trusted regions.
	b = b.As(t, b.NewUser(t))
	for _, name := range []string{"TrustRegion", "UntrustRegion", "ListTrustedRegions"} {
		a, _ := api.Actions().Lookup(protocol.MeridianVersion, name)
		b.Own(t, protocol.CodeForbiddenNoPermission, a.Name, p)
	}
}

// TrustRegion accepts each parameter at its maximum length, and rejects longer or malformed values. It also limits the
// number of trusted regions.
func TestTrustAtItsLimits(t *testing.T) {
	b, p := apitest.NewTrusting(t)
	ca, err := transport.NewCA("other")
	if err != nil {
		t.Fatal(err)
	}
	cert, key, err := ca.Issue("n1", []string{"a"})
	if err != nil {
		t.Fatal(err)
	}
	fill := func(text string, n int) string { return text + strings.Repeat("x", n-len(text)) }
	p = apitest.With(p,
		"Region", fill("", 63),
		"Endpoints", fill("https://", apitest.MaxTrustedEndpoints),
		"CA", fill(string(cert), apitest.MaxTrustedCA))
	for name, values := range map[string][]string{
		"Region":      {p["Region"] + "x", apitest.RegionID, "../a"},
		"Fingerprint": {p["Fingerprint"] + "0", p["Fingerprint"] + "00", p["Fingerprint"][7:], "sha256:zz"},
		"Endpoints":   {p["Endpoints"] + "x", "http://a", "https://a,", "https://u:p@a", "https://a/path"},
		"CA":          {p["CA"] + "x", "no PEM", string(cert) + string(key)},
	} {
		for _, value := range values {
			b.Own(t, protocol.CodeInvalidParameter, "TrustRegion", apitest.With(p, name, value))
		}
	}
	b.Own(t, apitest.NoRejection, "TrustRegion", p)
	for i := range apitest.MaxTrustedRegions - 1 {
		b.Own(t, apitest.NoRejection, "TrustRegion", apitest.With(p, "Region", fmt.Sprint("r", i)))
	}
	// The number of trusted regions is now at its limit. Trusting one more is rejected, but repeating the call for a
	// region that is already trusted succeeds.
	for dryRun, success := range map[string]string{"true": protocol.CodeDryRunOperationError,
		"false": apitest.NoRejection} {
		b.Own(t, protocol.CodeRejectedLimitExceeded, "TrustRegion", apitest.With(p, "Region", "one-more", "DryRun", dryRun))
		b.Own(t, success, "TrustRegion", apitest.With(p, "DryRun", dryRun))
	}
}
