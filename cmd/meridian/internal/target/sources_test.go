package target

import (
	"cmp"
	"flag"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/clitest"
)

var updateSources = flag.Bool("sources.update", false, "rewrite testdata/sources.txt")

// laptop is a machine on which a test sets up sources of endpoints and credentials. Each endpoint and each access key
// is named after its source.
type laptop struct {
	*testing.T
	*ClientFlags
	home   string
	devURL string // the URL of a fake "meridian dev" server, which knows no access key
}

func newLaptop(t *testing.T) *laptop {
	dev := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusNotFound)
		fmt.Fprintf(w, `{"Code":%q}`, protocol.CodeInvalidAccessKeyIdNotFound)
	}))
	t.Cleanup(dev.Close)
	return &laptop{T: t, ClientFlags: newClientFlags(), home: clitest.Isolate(t), devURL: dev.URL}
}

func (l *laptop) write(name, text string) string {
	path := filepath.Join(l.home, name)
	if err := cmp.Or(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(text), 0o600)); err != nil {
		l.Fatal(err)
	}
	return path
}

func (l *laptop) writeProfiles() {
	var profiles []string
	for _, name := range []string{"current", "flag", "variable"} {
		profiles = append(profiles, fmt.Sprintf(`{"name":%q,"access_key_id":"%[1]s-profile","access_key_secret":"s"}`, name))
	}
	l.write(".aliyun/config.json", `{"current":"current","profiles":[`+strings.Join(profiles, ",")+"]}")
}

type source struct {
	name  string
	setUp func(*laptop)
}

// whereSources are the places from which a command can get its endpoints. Each leads to the region "here". Those that
// describe a pair of regions also know its partner, "there".
var whereSources = []source{
	{"--endpoint", func(l *laptop) { l.Endpoints = []string{"flag"} }},
	{"--regions", func(l *laptop) {
		l.RegionsFile = l.write("regions", `regions: [{id: here, endpoints: ["https://file"], access_key_id: file-key,
  access_key_secret: s, partner: {id: there, endpoints: ["https://file-partner"]}}]`)
	}},
	{"MERIDIAN_ENDPOINT", func(l *laptop) { l.Setenv("MERIDIAN_ENDPOINT", "variable") }},
	{"MERIDIAN_PAIR", func(l *laptop) {
		l.Setenv("MERIDIAN_ENDPOINT", "variable")
		l.Setenv("MERIDIAN_PAIR", "here,there")
		l.Setenv("MERIDIAN_PARTNER_ENDPOINT", "variable-partner")
	}},
	{"login", func(l *laptop) { // a saved login, in the format of version 0.4.0
		l.Setenv("MERIDIAN_SESSION_DIR", filepath.Dir(l.write("session/login.json", `{"region":"here",
			"settings":{"user":"login-user","account":"1","issuer":"i","iss":"https://i","scopes":["openid"],
				"device":{"client_id":"c"},
				"regions":[{"id":"here","endpoints":["https://login"]},{"id":"there","endpoints":["https://login-partner"]}]},
			"session":{"access_key_id":"STS.a","access_key_secret":"s","security_token":"t","expires":"2999-01-01T00:00:00Z"}}`)))
	}},
	{"node", func(l *laptop) { writeHost(l.T) }},
	{"dev", func(l *laptop) {
		region := ReadyRegion{ID: "here", Endpoints: []string{l.devURL}, AccessKeyID: "dev-root", AccessKeySecret: "s"}
		if err := (&ReadyFile{Regions: []ReadyRegion{region}}).WriteDevFile(devFile()); err != nil {
			l.Fatal(err)
		}
	}},
}

// whoSources are the places from which a command can get its credentials.
var whoSources = []source{
	{"--access-key-id", func(l *laptop) {
		l.accessKeyID = "flag-key"
		l.secretFile = l.write("secret", "s")
	}},
	{"--profile", func(l *laptop) {
		l.writeProfiles()
		l.profile = "flag"
	}},
	{"ACCESS_KEY_ID", func(l *laptop) {
		l.Setenv(idVariables[0], "variable-key")
		l.Setenv(secretVariables[0], "s")
	}},
	{"PROFILE", func(l *laptop) {
		l.writeProfiles()
		l.Setenv(profileVariables[0], "variable")
	}},
	{"token", func(l *laptop) {
		l.Setenv(protocol.EnvRoleARN, protocol.RoleARN("1", "app"))
		l.Setenv(protocol.EnvProviderARN, protocol.ProviderARN("1", "i"))
		l.Setenv(protocol.EnvTokenFile, l.write("token", "t"))
	}},
	{"current profile", (*laptop).writeProfiles},
}

// selections are flags and variables that choose a region, or that name a CLI profile or a directory that does not
// exist.
var selections = []source{
	{"--region here", func(l *laptop) { l.Region = "here" }},
	{"--region there", func(l *laptop) { l.Region = "there" }},
	{"MERIDIAN_REGION=there", func(l *laptop) { l.Setenv("MERIDIAN_REGION", "there") }},
	{"missing --profile", func(l *laptop) { l.profile = "missing" }},
	{"missing PROFILE", func(l *laptop) { l.Setenv(profileVariables[0], "missing") }},
	{"missing MERIDIAN_DIR", func(l *laptop) { l.Setenv(DirVariable, filepath.Join(l.home, "missing")) }},
}

// describe returns a target's endpoint and caller, or the exit code of err.
func (l *laptop) describe(t *Target, err error) string {
	if err != nil {
		return fmt.Sprint("exit code ", clierr.ExitCode(err))
	}
	who := t.AccessKeyID
	switch {
	case t.Login != nil:
		who = t.Login.User
	case t.Workload != nil:
		who = "token"
	}
	return strings.NewReplacer(l.devURL, "dev", "https://n1:9410", "node", "https://", "").Replace(t.Endpoints[0]) + " as " + who
}

// sourceCombinations returns the combinations to test. Each source of endpoints appears:
//
//   - alone
//   - with one or two sources of credentials
//   - with another source of endpoints
//   - with each entry of selections
//
// The last two kinds appear twice: without credentials, and with those of the CLI's current profile.
func sourceCombinations() (all [][]source) {
	currentProfile := whoSources[len(whoSources)-1]
	for i, where := range whereSources {
		all = append(all, []source{where})
		for _, other := range whereSources[i+1:] {
			all = append(all, []source{where, other}, []source{where, other, currentProfile})
		}
		for j, who := range whoSources {
			all = append(all, []source{where, who})
			for _, other := range whoSources[j+1:] {
				all = append(all, []source{where, who, other})
			}
		}
		for _, selection := range selections {
			// Do not combine a node's configuration file with selecting the region "there", because the command would
			// then send a request to that node.
			if where.name != "node" || !strings.HasSuffix(selection.name, "there") {
				all = append(all, []source{where, selection}, []source{where, selection, currentProfile})
			}
		}
	}
	return all
}

// The golden file records which endpoint and access key win for each combination of flags, variables and files.
// Scripts rely on these results, so change one only if it is wrong.
func TestPrecedenceOfEndpointAndCredentialSources(t *testing.T) {
	const path = "testdata/sources.txt"
	recorded, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	var results string
	for _, sources := range sourceCombinations() {
		t.Run("", func(t *testing.T) {
			l := newLaptop(t)
			var names []string
			for _, s := range sources {
				s.setUp(l)
				names = append(names, s.name)
			}
			result := l.describe(newResolver(new(*l.ClientFlags), nil).Own(t.Context()))
			line := fmt.Sprintf("%-62s %s\n", strings.Join(names, ", "), result)
			results += line
			if !*updateSources && !strings.Contains("\n"+string(recorded), "\n"+line) {
				t.Errorf("%s lacks this result: %s", path, line)
			}
		})
	}
	if *updateSources {
		if err := os.WriteFile(path, []byte(results), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}
