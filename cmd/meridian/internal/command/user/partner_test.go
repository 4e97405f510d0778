package user

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli/clitest"
)

const (
	pairedUser = `{"User":{"UserName":"app","Pairing":{"Local":false,"HomeRegion":"east"}}}`
	localUser  = `{"User":{"UserName":"app","Pairing":{"Local":true}}}`
	plainUser  = `{"User":{"UserName":"app"}}`
	denied     = `{"Code":"NoPermission"}`
)

var partnerCA = pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: []byte("the partner's CA")})

// scriptedRegion is a paired region that responds to each action with a fixed body.
type scriptedRegion struct {
	id      string
	bodies  map[string]string
	actions []string
	ca      []byte
}

// newScriptedRegion starts a fake region named "east", whose partner is "west". It sets the environment variables that
// make commands call the fake. The map bodies adds or overrides responses, by action.
func newScriptedRegion(t *testing.T, bodies map[string]string) *scriptedRegion {
	ca, _ := json.Marshal(string(partnerCA)) // a string always encodes
	r := &scriptedRegion{id: "east", bodies: map[string]string{
		protocol.ActionGetUser:           `{"Code":"EntityNotExist.User"}`,
		protocol.ActionGetCallerIdentity: `{"AccountId":"1","Arn":"acs:ram::1:user/app"}`,
		protocol.ActionCreateAccessKey:   `{"AccessKey":{"AccessKeyId":"id","AccessKeySecret":"secret"}}`,
		protocol.ActionListTrustedRegions: `{"Regions":{"Region":[{"RegionId":"north","Endpoints":"https://n:1"},` +
			`{"RegionId":"west","Paired":true,"Endpoints":"https://w:1,https://w:2","CA":` + string(ca) + `}]}}`,
	}}
	for action, body := range bodies {
		r.bodies[action] = body
	}
	node := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
		action := cmp.Or(request.Header.Get("x-acs-action"), request.FormValue("Action"))
		r.actions = append(r.actions, action)
		w.Header().Set("X-Meridian-Region", r.id)
		body, found := r.bodies[action]
		switch {
		case !found:
			body = "{}"
		case body == denied:
			w.WriteHeader(http.StatusForbidden)
		case strings.HasPrefix(body, `{"Code"`):
			w.WriteHeader(http.StatusNotFound)
		}
		fmt.Fprint(w, body)
	}))
	t.Cleanup(node.Close)
	r.ca = pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: node.Certificate().Raw})
	clitest.Isolate(t)
	t.Setenv("MERIDIAN_ENDPOINT", node.URL)
	t.Setenv("MERIDIAN_CA", base64.StdEncoding.EncodeToString(r.ca))
	t.Setenv("ALIBABA_CLOUD_ACCESS_KEY_ID", "id")
	t.Setenv("ALIBABA_CLOUD_ACCESS_KEY_SECRET", "secret")
	return r
}

func runLine(line string) (stdout, stderr string, _ error) {
	root := &cobra.Command{SilenceErrors: true, SilenceUsage: true}
	root.AddCommand(NewCommand(), NewAccessKeyCommand(), NewPolicyCommand())
	var out, errOut strings.Builder
	root.SetArgs(strings.Fields(line))
	root.SetOut(&out)
	root.SetErr(&errOut)
	err := root.Execute()
	return out.String(), errOut.String(), err
}

// Commands that create an access key print an env file. If the user exists in both regions of the pair, the file also
// has the partner region's endpoints and CA. If the caller is not allowed to look up the partner, a warning names the
// missing permission. In each case, the field "bodies" has the fake region's responses, by action.
func TestEnvFileNamesThePartnerOfAPairedUser(t *testing.T) {
	for _, test := range []struct {
		line       string
		bodies     map[string]string
		hasPartner bool
		warning    string
	}{
		{line: "user create app", bodies: map[string]string{"CreateUser": pairedUser}, hasPartner: true},
		{line: "user create app", bodies: map[string]string{"CreateUser": plainUser}},
		{line: "user create app --local", bodies: map[string]string{"CreateUser": localUser}},
		{line: "ak create app", bodies: map[string]string{"GetUser": pairedUser}, hasPartner: true},
		{line: "ak create", bodies: map[string]string{"GetUser": pairedUser}, hasPartner: true},
		{line: "ak create app", bodies: map[string]string{"GetUser": localUser}},
		{line: "ak create", bodies: map[string]string{"GetUser": denied}},
		{
			line:    "ak create app",
			bodies:  map[string]string{"GetUser": pairedUser, "ListTrustedRegions": denied},
			warning: "kms:ListTrustedRegions",
		},
	} {
		r := newScriptedRegion(t, test.bodies)
		stdout, stderr, err := runLine(test.line)
		want := "\nMERIDIAN_CA=" + base64.StdEncoding.EncodeToString(r.ca) + "\n"
		if test.hasPartner {
			want = "\nMERIDIAN_PAIR=east,west\nMERIDIAN_PARTNER_ENDPOINT=https://w:1,https://w:2\nMERIDIAN_CA=" +
				base64.StdEncoding.EncodeToString(slices.Concat(r.ca, partnerCA)) + "\n"
		}
		if err != nil || !strings.Contains(stdout, want) || strings.Contains(stdout, "west") != test.hasPartner {
			t.Errorf("%s with %v: got %v and\n%s\nwant%s", test.line, test.bodies, err, stdout, want)
		}
		stderr = strings.TrimSuffix(stderr, "Region: east\n")
		if !strings.Contains(stderr, test.warning) || (stderr == "") != (test.warning == "") {
			t.Errorf("%s with %v: stderr is %q, want %q", test.line, test.bodies, stderr, test.warning)
		}
	}
}

// The CA file on this host has only the local region's CA. For a user that exists only in this region, the generated
// env file points SDKs to that file. For a user that exists in both regions of the pair it must not, because that
// user's clients must also trust the partner region's CA.
func TestEnvFileNamesNoCAFileThatLacksThePartner(t *testing.T) {
	for line, variable := range map[string]string{
		"user create app":       "\nNODE_EXTRA_CA_CERTS=",
		"user create classic":   "\nALIBABA_CLOUD_CA_BUNDLE=",
		"user create app --aws": "\nAWS_CA_BUNDLE=",
	} {
		for user, want := range map[string]bool{plainUser: true, pairedUser: false} {
			r := newScriptedRegion(t, map[string]string{"CreateUser": user})
			file := filepath.Join(t.TempDir(), "ca.crt")
			if err := os.WriteFile(file, r.ca, 0o600); err != nil {
				t.Fatal(err)
			}
			t.Setenv("MERIDIAN_CA_FILE", file)
			if stdout, _, err := runLine(line); err != nil || strings.Contains(stdout, variable) != want {
				t.Errorf("%s for %s: got %v and\n%s\nwant %q: %t", line, user, err, stdout, variable, want)
			}
		}
	}
}

// A user creates a new access key for itself, but lacks the permission to look up the region's partner. The env file
// that is written for the new access key must copy the partner's settings from the user's current environment.
func TestUserThatReplacesItsOwnAccessKeyKeepsItsPartner(t *testing.T) {
	newScriptedRegion(t, map[string]string{"GetUser": denied, "ListTrustedRegions": denied})
	t.Setenv(protocol.EnvPair, "east,west")
	t.Setenv(protocol.EnvPartnerEndpoint, "https://w:1")
	stdout, _, err := runLine("ak create")
	if want := "\nMERIDIAN_PAIR=east,west\nMERIDIAN_PARTNER_ENDPOINT=https://w:1\n"; !strings.Contains(stdout, want) {
		t.Errorf("got %v and\n%s\nwant%s", err, stdout, want)
	}
}

// With --yes, `user disable` shows no preview, so it must not query when each access key was last used.
func TestDisableWithoutAPreviewAsksForNoLastUse(t *testing.T) {
	r := newScriptedRegion(t, map[string]string{
		"GetUser":        plainUser,
		"ListAccessKeys": `{"AccessKeys":{"AccessKey":[{"AccessKeyId":"id"}]}}`,
	})
	_, _, err := runLine("user disable app --yes --reason test")
	if err != nil || slices.Contains(r.actions, "GetAccessKeyLastUsed") {
		t.Errorf("got %v after %v, want no GetAccessKeyLastUsed", err, r.actions)
	}
}

// A policy is updated through the region "east", but belongs to the region "west" (its home region). The ARNs in the
// policy must therefore be checked against west: a Deny for east's keys is refused, and a Deny for west's keys
// is not.
func TestPolicyARNsAreCheckedAgainstThePolicysHomeRegion(t *testing.T) {
	const stored = `{"Policy":{"PolicyName":"p","Pairing":{"HomeRegion":"west"}}}`
	for region, wantWarning := range map[string]bool{"east": true, "west": false} {
		west := newScriptedRegion(t, map[string]string{"GetPolicy": stored})
		west.id = "west"
		westEndpoint := os.Getenv("MERIDIAN_ENDPOINT")
		newScriptedRegion(t, map[string]string{
			"GetPolicy":       stored,
			"DescribeRegions": `{"Partner":{"RegionId":"west","AccountId":"1"}}`,
		})
		t.Setenv(protocol.EnvPair, "east,west")
		t.Setenv(protocol.EnvPartnerEndpoint, westEndpoint)
		file := filepath.Join(t.TempDir(), "policy.json")
		document := `{"Version":"1","Statement":[{"Effect":"Deny","Action":"kms:Decrypt","Resource":"acs:kms:` +
			region + `:1:key/*"}]}`
		if err := os.WriteFile(file, []byte(document), 0o600); err != nil {
			t.Fatal(err)
		}
		_, stderr, err := runLine("policy put p --yes --reason test --in " + file)
		hasWarning := strings.Contains(stderr, "this region is west")
		if (err != nil) != wantWarning || hasWarning != wantWarning || strings.Contains(stderr, "names the partner") {
			t.Errorf("a Deny for %s: got %v and %q, want a finding: %t", region, err, stderr, wantWarning)
		}
	}
}

// `policy check --judge` previews key policies that are stored but not yet enforced, and then starts enforcing them.
// Here it runs in the region "east", which rejects the second step because the key belongs to the region "west". The
// command must fail. It must not repeat the call in west, because it has shown no preview for that region.
func TestKeyPolicyIsActivatedOnlyWhereItWasPreviewed(t *testing.T) {
	west := newScriptedRegion(t, nil)
	west.id = "west"
	westEndpoint := os.Getenv("MERIDIAN_ENDPOINT")
	east := newScriptedRegion(t, map[string]string{
		"CheckPolicy":    `{"KeysToJudge":{"Key":[{"KeyId":"k"}]}}`,
		"JudgeKeyPolicy": `{"Code":"Rejected.Replication","Details":{"HomeRegion":"west"}}`,
	})
	t.Setenv(protocol.EnvPair, "east,west")
	t.Setenv(protocol.EnvPartnerEndpoint, westEndpoint)
	_, _, err := runLine("policy check --judge --all --yes --reason test")
	if err == nil || !slices.Contains(east.actions, "JudgeKeyPolicy") || len(west.actions) > 0 {
		t.Errorf("got %v after %v in east and %v in west, want east's rejection", err, east.actions, west.actions)
	}
}

// `user describe` shows which region of the pair owns the user, or "local" for a user that exists in only one of them.
// Without a pair, it shows no such line.
func TestDescribeShowsTheHomeRegion(t *testing.T) {
	for user, want := range map[string]string{pairedUser: "home east", localUser: "home local", plainUser: ""} {
		newScriptedRegion(t, map[string]string{"GetUser": user})
		stdout, _, err := runLine("user describe app")
		words := strings.Join(strings.Fields(stdout), " ")
		if err != nil || !strings.Contains(words, want) || strings.Contains(words, "home") != (want != "") {
			t.Errorf("got %v and %q, want %q", err, stdout, want)
		}
	}
}
