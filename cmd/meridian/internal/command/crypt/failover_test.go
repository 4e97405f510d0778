package crypt

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/spf13/cobra"

	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/clitest"
	"meridian/cmd/meridian/internal/command/key"
)

const pairedKeyID = "00000000-0000-4000-8000-00000000000a"

// fakeRegion is an endpoint that counts its requests. The field failovers counts those in which the client says that it
// has failed over from the region "east".
type fakeRegion struct {
	*httptest.Server
	requests, failovers atomic.Int32
}

// newFakeRegion returns a region that responds to every action with one status and body.
func newFakeRegion(t *testing.T, status int, body string) *fakeRegion {
	r := new(fakeRegion)
	r.start(t, func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(status)
		fmt.Fprint(w, body)
	})
	return r
}

// start starts a server with the given handler, and counts its requests.
func (r *fakeRegion) start(t *testing.T, respond http.HandlerFunc) {
	r.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
		r.requests.Add(1)
		if request.FormValue(protocol.ParamFailoverFrom) == "east" {
			r.failovers.Add(1)
		}
		respond(w, request)
	}))
	t.Cleanup(r.Close)
}

func newUnavailableRegion(t *testing.T) *fakeRegion {
	return newFakeRegion(t, http.StatusServiceUnavailable, `{"Code":"ServiceUnavailableTemporary","Message":"no leader"}`)
}

// newServingRegion returns a region whose response has the fields of every action that the commands call.
func newServingRegion(t *testing.T) *fakeRegion {
	const result = `"KeyId":"` + pairedKeyID + `","CiphertextBlob":"aGk=","Plaintext":"aGk="`
	publicKey, _ := json.Marshal("-----BEGIN PUBLIC KEY-----\naGk=\n-----END PUBLIC KEY-----\n") // a string always encodes
	return newFakeRegion(t, http.StatusOK, `{`+result+`,"Items":{"Item":[{`+result+`}]},"PublicKey":`+string(publicKey)+
		`,"KeyMetadata":{"KeyId":"`+pairedKeyID+`","KeySpec":"EC_P256","KeyUsage":"SIGN/VERIFY"},"TotalCount":1,`+
		`"KeyVersions":{"KeyVersion":[{"KeyVersionId":"`+pairedKeyID+`"}]}}`)
}

// setPairEnv sets environment variables so that the commands call the region "east", with "west" as its partner.
func setPairEnv(t *testing.T, east, west *fakeRegion) {
	clitest.Isolate(t)
	t.Setenv("MERIDIAN_ENDPOINT", east.URL)
	t.Setenv(protocol.EnvPair, "east,west")
	t.Setenv(protocol.EnvPartnerEndpoint, west.URL)
	t.Setenv("ALIBABA_CLOUD_ACCESS_KEY_ID", "id")
	t.Setenv("ALIBABA_CLOUD_ACCESS_KEY_SECRET", "secret")
}

// runLine runs a command line, and returns its stderr.
func runLine(line, stdin string) (string, error) {
	root := &cobra.Command{SilenceErrors: true, SilenceUsage: true}
	root.AddCommand(key.NewCommand(NewExportPublicCommand))
	root.AddCommand(NewEncryptCommand(), NewDecryptCommand(), NewReencryptCommand(), NewDatakeyCommand(),
		NewSignCommand(), NewPublicKeyCommand())
	var stderr strings.Builder
	root.SetArgs(strings.Fields(line))
	root.SetIn(strings.NewReader(stdin))
	root.SetOut(io.Discard)
	root.SetErr(&stderr)
	err := root.Execute()
	return stderr.String(), err
}

// The region "east" is down. Each command must try it once, print one warning, and then succeed in the partner region,
// "west". The map gives the stdin for each command line.
func TestCryptographicCommandsFailOverToThePartner(t *testing.T) {
	ciphertext := base64.StdEncoding.EncodeToString([]byte("a ciphertext"))
	for line, stdin := range map[string]string{
		"encrypt alias/a":           "hi",
		"encrypt alias/a --batch":   `{"plaintext":"aGk="}`,
		"decrypt":                   ciphertext,
		"decrypt --batch":           `{"ciphertext":"` + ciphertext + `"}`,
		"reencrypt alias/a":         ciphertext,
		"reencrypt alias/a --batch": `{"ciphertext":"` + ciphertext + `"}`,
		"datakey alias/a":           "",
		"sign alias/a":              "hi",
		"public-key alias/a":        "",
		"key export-public alias/a": "",
	} {
		east := newUnavailableRegion(t)
		west := newServingRegion(t)
		setPairEnv(t, east, west)
		stderr, err := runLine(line, stdin)
		const warning = "Warning: region east is unreachable, so the command calls its partner west. " +
			"See docs/operations/lost-region.md\n"
		if err != nil || stderr != warning || east.requests.Load() != 1 || west.failovers.Load() != west.requests.Load() {
			t.Errorf("%s: got %v and %q after %d requests to east; want one request and one warning",
				line, err, stderr, east.requests.Load())
		}
	}
}

func TestOtherCommandsAndExplicitEndpointsDoNotFailOver(t *testing.T) {
	east := newUnavailableRegion(t)
	west := newServingRegion(t)
	setPairEnv(t, east, west)
	for _, line := range []string{"key describe alias/a", "key create", "encrypt alias/a hi --endpoint " + east.URL} {
		if _, err := runLine(line, ""); clierr.ExitCode(err) != clierr.ExitUnavailable || west.requests.Load() != 0 {
			t.Errorf("%s: got %v and %d requests to the partner, want only an outage", line, err, west.requests.Load())
		}
	}
}

// The default region, "east", is down. The flag --region or --failover names its partner, "west". The partner must get
// exactly one request, without the parameter that marks an automatic failover.
func TestFlagsSelectThePartner(t *testing.T) {
	for _, line := range []string{"encrypt alias/a hi --region west", "decrypt aGk= --failover west"} {
		west := newServingRegion(t)
		setPairEnv(t, newUnavailableRegion(t), west)
		if _, err := runLine(line, ""); err != nil || west.requests.Load() != 1 || west.failovers.Load() != 0 {
			t.Errorf("%s: got %v, want one request that is meant for west itself", line, err)
		}
	}
}

// The region "east" is unavailable, and its partner rejects the call. The error shows both regions' messages. If the
// partner denies permission, the exit code says so. If the partner does not know the alias, the exit code is that of an
// outage.
func TestErrorOfBothRegions(t *testing.T) {
	for code, want := range map[string]int{
		protocol.CodeForbiddenNoPermission:  clierr.ExitDenied,
		protocol.CodeForbiddenAliasNotFound: clierr.ExitUnavailable,
	} {
		west := newFakeRegion(t, http.StatusForbidden, `{"Code":"`+code+`","Message":"from the partner"}`)
		setPairEnv(t, newUnavailableRegion(t), west)
		_, err := runLine("encrypt alias/a hi", "")
		text := fmt.Sprint(err)
		if clierr.ExitCode(err) != want || !strings.Contains(text, "no leader") || !strings.Contains(text, "from the partner") {
			t.Errorf("%s: got %v, want the exit code %d and both regions' messages", code, err, want)
		}
	}
}

// The region "east" is down. Each case names a different partner for it in the regions file. With a valid partner, the
// command succeeds (exit code 0). An invalid partner is a usage error. Without a partner, the command reports the
// outage.
func TestRegionsFileNamesThePartner(t *testing.T) {
	east := newUnavailableRegion(t)
	west := newServingRegion(t)
	clitest.Isolate(t)
	path := filepath.Join(t.TempDir(), "regions.yaml")
	for partner, want := range map[string]int{
		`{id: west, endpoints: ["` + west.URL + `"]}`:        0,
		`{id: west, endpoints: ["` + west.URL + `"], ca: x}`: clierr.ExitUsage,
		`{id: east, endpoints: ["` + west.URL + `"]}`:        clierr.ExitUsage,
		`{id: west, endpoints: [west]}`:                      clierr.ExitUsage,
		`{id: west}`:                                         clierr.ExitUsage,
		`null`:                                               clierr.ExitUnavailable,
	} {
		text := `regions: [{id: east, endpoints: ["` + east.URL + `"], access_key_id: id, access_key_secret: secret, ` +
			`partner: ` + partner + `}]`
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		_, err := runLine("encrypt alias/a hi --regions "+path, "")
		if (err == nil) != (want == 0) || err != nil && clierr.ExitCode(err) != want {
			t.Errorf("partner %s: got %v, want the exit code %d", partner, err, want)
		}
	}
}
