package api

import (
	"crypto/sha256"
	"fmt"
	"strings"
	"testing"

	"meridian/cluster"
	"meridian/cluster/api/actions"
	"meridian/cluster/api/protocol"
	"meridian/cluster/transport"
	"meridian/store"
)

// newTrusting is a region that exports to nobody, and the parameters that pin its transport key as another's.
func newTrusting(t *testing.T) (*batches, params) {
	b := newBatches(t)
	b.server.SetPeers(actions.Peers{Regions: []string{"configured"}})
	p := params{"Region": "other", "Fingerprint": fmt.Sprintf("sha256:%x", sha256.Sum256(b.public)), "Endpoints": "https://a:1,https://b"}
	b.own(t, protocol.CodeUnsupportedOperation, "TrustRegion", with(p, "DryRun", "true"))
	b.levels = cluster.Levels{Region: 1, Common: store.TrustLevel}
	b.own(t, noRejection, "RaiseFeatureLevel", nil)
	return b, p
}

const noRejection = "<nil>"

// own calls an action of Meridian's own and wants a code.
func (b *batches) own(t *testing.T, code, action string, p params) {
	t.Helper()
	if _, err := b.client.CallMeridian(t.Context(), action, p, nil); errorCode(err) != code {
		t.Errorf("%s %.80v: %v; want %s", action, p, err, code)
	}
}

func TestTrustDecidesAboutExports(t *testing.T) {
	b, p := newTrusting(t)
	body := b.exportBody(t, sealed{b.encrypt(t, b.newKey(t), "x"), ``})
	want := func(code, others string) {
		t.Helper()
		if _, err := b.rows(t, "ExportDataKeys", body); errorCode(err) != code {
			t.Errorf("export: %v; want %s", err, code)
		}
		if got := b.ok(t, "DescribeRegions", nil).list("Regions", "Region", "RegionId"); strings.Join(got[1:], " ") != others {
			t.Errorf("regions %v; want its own and %s", got, others)
		}
	}
	b.own(t, protocol.CodeDryRunOperationError, "TrustRegion", with(p, "DryRun", "true"))
	want(protocol.CodeForbiddenExportNotAllowed, "configured")
	b.own(t, noRejection, "TrustRegion", p)
	want(noRejection, "configured other")
	b.readErr = cluster.ErrUnavailable
	want(protocol.CodeServiceUnavailableTemporary, "configured")
	b.readErr = nil
	b.own(t, noRejection, "UntrustRegion", p)
	want(protocol.CodeForbiddenExportNotAllowed, "configured")
	b.own(t, noRejection, "TrustRegion", with(p, "Region", "configured"))
	want(noRejection, "configured")
	b.own(t, noRejection, "TrustRegion", with(p, "Region", "configured", "Fingerprint", "sha256:"+strings.Repeat("0", 64)))
	want(protocol.CodeForbiddenExportNotAllowed, "configured")

	b = b.as(t, b.newUser(t))
	for _, name := range []string{"TrustRegion", "UntrustRegion", "ListTrustedRegions"} {
		a, _ := actionTable.Lookup(protocol.MeridianVersion, name)
		b.own(t, protocol.CodeForbiddenNoPermission, a.Name, p)
	}
}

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
	p = with(p, "Region", fill("", 63), "Endpoints", fill("https://", maxTrustedEndpoints), "CA", fill(string(cert), maxTrustedCA))
	for name, values := range map[string][]string{
		"Region":      {p["Region"] + "x", testRegionID, "../a"},
		"Fingerprint": {p["Fingerprint"] + "00", p["Fingerprint"][7:], "sha256:zz"},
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
	for dry, again := range map[string]string{"true": protocol.CodeDryRunOperationError, "false": noRejection} {
		b.own(t, protocol.CodeRejectedLimitExceeded, "TrustRegion", with(p, "Region", "one-more", "DryRun", dry))
		b.own(t, again, "TrustRegion", with(p, "DryRun", dry))
	}
}
