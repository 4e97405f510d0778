package target

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"meridian/cluster/api/client"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/clitest"
	"meridian/cmd/meridian/internal/kms"
)

func newClientFlags() *ClientFlags {
	return &ClientFlags{Signature: "v3", Timeout: client.DefaultTimeout}
}

func newResolver(f *ClientFlags, in io.Reader) Resolver {
	connect := func(t *Target) (*kms.Client, error) {
		conn, err := client.New(t.Config)
		return &kms.Client{Conn: conn}, err
	}
	return Resolver{ClientFlags: f, In: in, Connect: connect}
}

// writeProfiles writes a profile file in the format of Alibaba Cloud's CLI.
func writeProfiles(t *testing.T, home string) {
	t.Helper()
	dir := filepath.Join(home, ".aliyun")
	if err := os.MkdirAll(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	text := `{"current":"main","profiles":[{"name":"main","mode":"AK","access_key_id":"profileid","access_key_secret":"profilesecret"}]}`
	if err := os.WriteFile(filepath.Join(dir, "config.json"), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

// writeDev writes the file through which client commands find a running "meridian dev", here one with two regions.
func writeDev(t *testing.T, home string) {
	t.Helper()
	ca := filepath.Join(home, "ca.pem")
	if err := os.WriteFile(ca, []byte("PEM"), 0o600); err != nil {
		t.Fatal(err)
	}
	f := &ReadyFile{}
	for _, id := range []string{"one", "two"} {
		f.Regions = append(f.Regions, ReadyRegion{
			ID:              id,
			Endpoints:       []string{"https://" + id + ":1"},
			HTTPEndpoints:   []string{"http://" + id + ":2"},
			CAFile:          ca,
			AccessKeyID:     "devid",
			AccessKeySecret: "devsecret",
		})
	}
	if err := f.WriteDevFile(devFile()); err != nil {
		t.Fatal(err)
	}
}

func TestResolveTargetChoosesEndpointAndAccessKey(t *testing.T) {
	for _, tc := range []struct {
		name  string
		setUp func(t *testing.T, home string, f *ClientFlags)
		// The remaining fields are the expected result.
		endpoint    string
		key, source string // the access key's id and secret, and where they come from
		known       string // the region's id, if the flag, variable or file that gave the endpoint also names it
		ca          string
	}{
		{"the dev instance", func(t *testing.T, home string, _ *ClientFlags) { writeDev(t, home) },
			"https://one:1", "devid devsecret", "the dev instance", "one", "PEM"},
		{"its other region", func(t *testing.T, home string, f *ClientFlags) { writeDev(t, home); f.Region = "two" },
			"https://two:1", "devid devsecret", "the dev instance", "two", "PEM"},
		{"the dev instance overrides a profile", func(t *testing.T, home string, _ *ClientFlags) {
			writeDev(t, home)
			writeProfiles(t, home)
		}, "https://one:1", "devid devsecret", "the dev instance", "one", "PEM"},
		{"a flag overrides the environment", func(t *testing.T, home string, f *ClientFlags) {
			t.Setenv("MERIDIAN_ENDPOINT", "https://env:1")
			t.Setenv("ALIBABA_CLOUD_ACCESS_KEY_ID", "envid")
			t.Setenv("ALIBABA_CLOUD_ACCESS_KEY_SECRET", "envsecret")
			f.Endpoints = []string{"flag:9410"}
		}, "https://flag:9410", "envid envsecret", "the environment", "", ""},
		{"the environment overrides the dev instance and the profile", func(t *testing.T, home string, _ *ClientFlags) {
			writeDev(t, home)
			writeProfiles(t, home)
			t.Setenv("MERIDIAN_ENDPOINT", "https://env:1/,http://env:2\r") // as read from a file with Windows line endings
			t.Setenv("ALIBABA_CLOUD_ACCESS_KEY_ID", "envid\r\n")
			t.Setenv("ALIBABA_CLOUD_ACCESS_KEY_SECRET", "envsecret\n")
		}, "https://env:1,http://env:2", "envid envsecret", "the environment", "", ""},
		{"the current profile is the last resort", func(t *testing.T, home string, f *ClientFlags) {
			writeProfiles(t, home)
			f.Endpoints = []string{"https://flag:1"}
		}, "https://flag:1", "profileid profilesecret", "profile main", "", ""},
		{"a named profile overrides the environment", func(t *testing.T, home string, f *ClientFlags) {
			writeProfiles(t, home)
			t.Setenv("ALIBABA_CLOUD_ACCESS_KEY_ID", "envid")
			t.Setenv("ALIBABA_CLOUD_ACCESS_KEY_SECRET", "envsecret")
			f.Endpoints = []string{"https://flag:1"}
			f.profile = "main"
		}, "https://flag:1", "profileid profilesecret", "profile main", "", ""},
		{"endpoints of the dev instance are known, with key and CA", func(t *testing.T, home string, f *ClientFlags) {
			writeDev(t, home)
			f.Endpoints = []string{"http://two:2"}
		}, "http://two:2", "devid devsecret", "the dev instance", "two", "PEM"},
		{"--region overrides the variables of the dev instance", func(t *testing.T, home string, f *ClientFlags) {
			writeDev(t, home)
			t.Setenv("MERIDIAN_ENDPOINT", "https://one:1")
			t.Setenv("MERIDIAN_CA_FILE", filepath.Join(home, "ca-of-one.pem"))
			t.Setenv("ALIBABA_CLOUD_ACCESS_KEY_ID", "devid")
			t.Setenv("ALIBABA_CLOUD_ACCESS_KEY_SECRET", "devsecret")
			f.Region = "two"
		}, "https://two:1", "devid devsecret", "the dev instance", "two", "PEM"},
		{"a key by flags, its secret in a file", func(t *testing.T, home string, f *ClientFlags) {
			writeDev(t, home)
			f.secretFile = filepath.Join(home, "secret")
			if err := os.WriteFile(f.secretFile, []byte("filesecret\n"), 0o600); err != nil {
				t.Fatal(err)
			}
			f.accessKeyID = "flagid"
		}, "https://one:1", "flagid filesecret", "the flags", "one", "PEM"},
		{"a secret from stdin", func(t *testing.T, home string, f *ClientFlags) {
			f.Endpoints = []string{"https://flag:1"}
			f.accessKeyID = "flagid"
			f.secretFile = "-"
		}, "https://flag:1", "flagid stdinsecret", "the flags", "", ""},
	} {
		t.Run(tc.name, func(t *testing.T) {
			home := clitest.Isolate(t)
			f := newClientFlags()
			tc.setUp(t, home, f)
			got, err := newResolver(f, strings.NewReader("stdinsecret\r\n")).Own(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			known := ""
			if got.Known != nil {
				known = got.Known.ID
			}
			if endpoint := strings.Join(got.Endpoints, ","); endpoint != tc.endpoint {
				t.Errorf("endpoint %s, want %s", endpoint, tc.endpoint)
			}
			if key := got.AccessKeyID + " " + string(got.Secret); key != tc.key || got.KeySource != tc.source {
				t.Errorf("access key %s from %s, want %s from %s", key, got.KeySource, tc.key, tc.source)
			}
			if known != tc.known || string(got.CA) != tc.ca {
				t.Errorf("region %q and CA %q, want %q and %q", known, got.CA, tc.known, tc.ca)
			}
		})
	}
}

func TestProfileErrorsGiveTheReasonWithoutTheSecret(t *testing.T) {
	for _, tc := range []struct{ text, name, want string }{
		{`{"profiles":[{"name":"a","access_key_secret":"geheim"`, "", "invalid JSON at byte"},
		{`{"profiles":[{"name":1,"access_key_secret":"geheim"}]}`, "", "is not a string"},
		{`{"current":"b","profiles":[{"name":"a"}]}`, "", `there is no profile "b"; available profiles: a`},
		{`{"current":"a","profiles":[{"name":"a","mode":"EcsRamRole","access_key_secret":"geheim"}]}`, "", "has mode EcsRamRole"},
		{`{"current":"a","profiles":[{"name":"a","mode":"AK","access_key_secret":"geheim"}]}`, "", "has no access key"},
	} {
		_, err := parseProfiles([]byte(tc.text), "config.json", tc.name)
		if clierr.ExitCode(err) != clierr.ExitUsage || !strings.Contains(err.Error(), tc.want) {
			t.Errorf("%s: got %v, want a usage error with %q", tc.text, err, tc.want)
		} else if strings.Contains(err.Error(), "geheim") {
			t.Errorf("%s: the error quotes the secret: %v", tc.text, err)
		}
	}
}

func TestRegionsFileResolvesReferencesAndRejectsMistakes(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("REGION_SECRET", "envsecret\n")
	if err := os.WriteFile(filepath.Join(dir, "secret"), []byte("filesecret\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(dir, "regions.yaml")
	write := func(text string) {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write(`
regions:
  - { id: a, endpoints: ["https://a:1"], ca_file: a.pem, access_key_id: i, access_key_secret: "file://secret" }
  - { id: b, http_endpoints: ["http://b:1"], ca_file: /b.pem, access_key_id: i, access_key_secret: "env://REGION_SECRET" }
  - { id: c, endpoints: ["https://c:1"] }
`)
	f, err := ReadRegionsFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for _, field := range []struct{ name, got, want string }{
		{"a secret in a file", f.Regions[0].AccessKeySecret, "filesecret"},
		{"a secret in a variable", f.Regions[1].AccessKeySecret, "envsecret"},
		{"a relative CA file", f.Regions[0].CAFile, filepath.Join(dir, "a.pem")},
		{"an absolute CA file", f.Regions[1].CAFile, "/b.pem"},
		{"an omitted access key", f.Regions[2].AccessKeyID, ""},
	} {
		if field.got != field.want {
			t.Errorf("%s: got %q, want %q", field.name, field.got, field.want)
		}
	}
	for _, tc := range []struct{ text, want string }{
		{"regions: [", "line 2: invalid YAML"},
		{"regions:\n  - id: a\n\tca_file: x", "line 3: invalid YAML"},
		{"regions:\n  - id: a\n    endpoints: https://a", "line 3: expected a list"},
		{"regions:\n  - id: [a]", "line 2: expected a string"},
		{"regions: x", "line 1: expected a list"},
		{"regions: [{id: a, endpoints: [x]}]\n---\nregions: []", "line 2: a second YAML document"},
		{"{}", "lists no regions"},
		{"regions: [{endpoints: [x]}]", "id is missing"},
		{"regions: [{id: a}, {id: b, endpoints: [x], access_key_id: i}]", "endpoints are missing"},
		{"regions: [{id: a}, {id: b, endpoints: [x], access_key_id: i}]", "must be set together"},
		{`regions: [{id: b, endpoints: [x], access_key_id: i, access_key_secret: "env://NOT_SET"}]`, "NOT_SET is not set"},
		{`regions: [{id: b, endpoints: [x], access_key_id: i, access_key_secret: "file://none"}]`, "none"},
	} {
		write(tc.text)
		if _, err := ReadRegionsFile(path); err == nil || !strings.Contains(err.Error(), tc.want) {
			t.Errorf("%s: %v, want %q", tc.text, err, tc.want)
		}
	}
}
