package api

import (
	"crypto/sha256"
	"fmt"
	"strings"
	"testing"

	"meridian/cluster/api/actions"
	"meridian/cluster/membership/transport"
	"meridian/cluster/node"
	"meridian/cluster/protocol"
)

// newTrusting returns a region that trusts no other region yet. It also returns the parameters of a TrustRegion call
// for a region named "other". For simplicity, both regions have the same transport key (the public key to which data
// keys are exported). The configuration file lists one more region, named "configured".
func newTrusting(t *testing.T) (*batches, params) {
	b := newBatches(t)
	b.server.SetPeers(actions.Peers{Regions: []string{"configured"}})
	p := params{
		"Region":      "other",
		"Fingerprint": fmt.Sprintf("sha256:%x", sha256.Sum256(b.public)),
		"Endpoints":   "https://a:1,https://b",
	}
	return b, p
}

// noRejection is the result of errorCode for a nil error.
const noRejection = "<nil>"

// own calls one of Meridian's own actions through the Go client, and requires the given error code.
func (b *batches) own(t *testing.T, code, action string, p params) {
	t.Helper()
	if _, err := b.client.CallMeridian(t.Context(), action, p, nil); errorCode(err) != code {
		t.Errorf("%s %.80v: %v; want %s", action, p, err, code)
	}
}

func TestDataKeysAreExportedOnlyToATrustedTransportKey(t *testing.T) {
	b, p := newTrusting(t)
	body := b.exportBody(t, sealed{b.encrypt(t, b.newKey(t), "x"), ``})
	// The function "want" checks the result of an export. It also checks which other regions DescribeRegions lists.
	want := func(code, others string) {
		t.Helper()
		if _, err := b.rows(t, "ExportDataKeys", body); errorCode(err) != code {
			t.Errorf("export: %v; want %s", err, code)
		}
		listed := b.ok(t, "DescribeRegions", nil).list("Regions", "Region", "RegionId")
		if strings.Join(listed[1:], " ") != others {
			t.Errorf("got the regions %v, want this one and %s", listed, others)
		}
	}

	// A dry run of TrustRegion changes nothing, so the export stays forbidden. After the real call, it is allowed.
	b.own(t, protocol.CodeDryRunOperationError, "TrustRegion", with(p, "DryRun", "true"))
	want(protocol.CodeForbiddenExportNotAllowed, "configured")
	b.own(t, noRejection, "TrustRegion", p)
	want(noRejection, "configured other")

	// While the node cannot read its state, it exports nothing, and lists only the region from its configuration.
	b.readErr = node.ErrUnavailable
	want(protocol.CodeServiceUnavailableTemporary, "configured")
	b.readErr = nil

	// UntrustRegion forbids the export again.
	b.own(t, noRejection, "UntrustRegion", p)
	want(protocol.CodeForbiddenExportNotAllowed, "configured")

	// The region named "configured" is already listed in the configuration file, but can be trusted too. A second
	// TrustRegion with another fingerprint replaces the public key that the first call trusted. Exports to the first
	// key are then forbidden.
	b.own(t, noRejection, "TrustRegion", with(p, "Region", "configured"))
	want(noRejection, "configured")
	otherKey := "sha256:" + strings.Repeat("0", 64)
	b.own(t, noRejection, "TrustRegion", with(p, "Region", "configured", "Fingerprint", otherKey))
	want(protocol.CodeForbiddenExportNotAllowed, "configured")

	// A user without permissions can neither change nor list the trusted regions.
	b = b.as(t, b.newUser(t))
	for _, name := range []string{"TrustRegion", "UntrustRegion", "ListTrustedRegions"} {
		a, _ := actionTable.Lookup(protocol.MeridianVersion, name)
		b.own(t, protocol.CodeForbiddenNoPermission, a.Name, p)
	}
}

// TrustRegion accepts each parameter at its maximum length, and rejects longer or malformed values. It also limits the
// number of trusted regions.
func TestTrustAtItsLimits(t *testing.T) {
	b, p := newTrusting(t)
	ca, err := transport.NewCA("other")
	if err != nil {
		t.Fatal(err)
	}
	cert, key, err := ca.Issue("n1", []string{"a"})
	if err != nil {
		t.Fatal(err)
	}
	fill := func(text string, n int) string { return text + strings.Repeat("x", n-len(text)) }
	p = with(p,
		"Region", fill("", 63),
		"Endpoints", fill("https://", maxTrustedEndpoints),
		"CA", fill(string(cert), maxTrustedCA))
	for name, values := range map[string][]string{
		"Region":      {p["Region"] + "x", testRegionID, "../a"},
		"Fingerprint": {p["Fingerprint"] + "0", p["Fingerprint"] + "00", p["Fingerprint"][7:], "sha256:zz"},
		"Endpoints":   {p["Endpoints"] + "x", "http://a", "https://a,", "https://u:p@a", "https://a/path"},
		"CA":          {p["CA"] + "x", "no PEM", string(cert) + string(key)},
	} {
		for _, value := range values {
			b.own(t, protocol.CodeInvalidParameter, "TrustRegion", with(p, name, value))
		}
	}
	b.own(t, noRejection, "TrustRegion", p)
	for i := range maxTrustedRegions - 1 {
		b.own(t, noRejection, "TrustRegion", with(p, "Region", fmt.Sprint("r", i)))
	}
	// The number of trusted regions is now at its limit. Trusting one more is rejected, but repeating the call for a
	// region that is already trusted succeeds.
	for dryRun, success := range map[string]string{"true": protocol.CodeDryRunOperationError, "false": noRejection} {
		b.own(t, protocol.CodeRejectedLimitExceeded, "TrustRegion", with(p, "Region", "one-more", "DryRun", dryRun))
		b.own(t, success, "TrustRegion", with(p, "DryRun", dryRun))
	}
}
