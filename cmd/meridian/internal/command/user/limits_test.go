package user

import (
	"fmt"
	"strings"
	"testing"

	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/cmd/meridian/internal/kms"
	"meridian/cmd/meridian/internal/target"
)

func TestEveryActionGroupNamesKnownPermissions(t *testing.T) {
	for _, w := range actionGroups {
		for name := range strings.FieldsSeq(w.symmetric + " " + w.asymmetric + " " + w.added) {
			if n, known := lookupPermission(name); !known || n.onAlias {
				t.Errorf("%s: kms:%s is no permission that a grant can give", w.name, name)
			}
		}
	}
}

// An access key's lifetime (--for) must be from one second to 90 days. Each expected result is in seconds, and 0 means
// a rejection. The case of 213504 days would overflow a time.Duration to a short, positive one.
func TestAccessKeyLifetimeLimits(t *testing.T) {
	for lasts, want := range map[string]int64{
		"1s": 1, "1h": 3600, "90d": 7776000, "2160h": 7776000,
		"999ms": 0, "0d": 0, "-1h": 0, "2160h1s": 0, "91d": 0, "213504d": 0, "1": 0, "d": 0,
	} {
		request, err := (&accessKeyFlags{lifetime: lasts, minSignature: "v1"}).request("")
		if got := request.DurationSeconds; got != want || (err != nil) != (want == 0) {
			t.Errorf("--for %s: %d seconds, %v; want %d", lasts, got, err, want)
		}
	}
}

// A policy file and the policy in it have separate size limits. Whitespace counts only toward the limit of the file.
func TestPolicySizeLimits(t *testing.T) {
	const form = `{"Version":"1","Statement":[{"Effect":"Allow","Action":"kms:Encrypt","Resource":"acs:%s"}]%s}`
	const limit = protocol.MaxPolicyBytes
	for _, tc := range []struct {
		bytes, blanks int
		fits          bool
	}{
		{bytes: limit, fits: true},
		{bytes: limit + 1, fits: false},
		{bytes: limit, blanks: maxPolicyFile - limit, fits: true},
		{bytes: limit, blanks: maxPolicyFile - limit + 1, fits: false},
	} {
		text := fmt.Sprintf(form, strings.Repeat("x", tc.bytes-len(fmt.Sprintf(form, "", ""))), strings.Repeat(" ", tc.blanks))
		got, err := readDocument(&cli.Session{In: strings.NewReader(text)}, "")
		if tc.fits && len(got) != limit || !tc.fits && clierr.ExitCode(err) != clierr.ExitUsage {
			t.Errorf("%d bytes and %d blanks: got %d bytes, %v; want accepted: %t", tc.bytes, tc.blanks, len(got), err, tc.fits)
		}
	}
}

// A value from a region or a file path cannot inject shell commands into the env file.
func TestEnvFileHasOnlyPlainValues(t *testing.T) {
	region := &target.ReadyRegion{
		ID: "r\nreboot", Account: "$(reboot)", Endpoints: []string{"https://[::1]:9410"}, CAFile: "/my files/ca.pem",
	}
	k := issuedAccessKey{clientSettings: newClientSettings(region, false, target.Environ, target.AWSEnviron)}
	var file strings.Builder
	k.writeEnvFile(&file)
	for line := range strings.Lines(file.String()) {
		if line[0] != '#' && (strings.Contains(line, "reboot") || strings.Contains(line, " ")) {
			t.Errorf("the line %q is not safe for a shell", line)
		}
	}
	for _, want := range []string{"\nMERIDIAN_ENDPOINT=https://[::1]:9410\n", "\n# Set MERIDIAN_CA_FILE yourself"} {
		if !strings.Contains(file.String(), want) {
			t.Errorf("no %q in:\n%s", want, &file)
		}
	}
}

// An access key was imported from region a and exported to region b. Disabling it in this region does not affect those
// copies, so the warning must give the command to run in each. Separately, node n2 did not report when the access key
// was last used, so the text about its last use must name n2.
func TestOtherRegionsAndUnreachableNodesAreNamed(t *testing.T) {
	k := kms.AccessKey{
		ImportedFrom: "a", ExportedTo: []string{"b"},
		Created: "2027-01-01T00:00:00Z", KnownSince: "2027-01-02T00:00:00Z", UnreachableNodes: []string{"n2"},
	}
	var stderr strings.Builder
	warnOtherRegions(&cli.Session{Printer: &cliout.Printer{Err: &stderr}}, k.OtherRegions(), "access key", "ak disable ID")
	for _, region := range []string{"a", "b"} {
		if !strings.Contains(stderr.String(), "meridian ak disable ID --region "+region+"\n") {
			t.Errorf("region %s is not named in %q", region, &stderr)
		}
	}
	if got, want := k.LastUseText(), "not since 2027-01-02T00:00:00Z (no response from n2)"; got != want {
		t.Errorf("last used: %q, want %q", got, want)
	}
}
