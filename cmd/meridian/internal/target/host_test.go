package target

import (
	"crypto/x509"
	"encoding/pem"
	"io/fs"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/clitest"
)

// writeHost puts the files of the node n1 into MERIDIAN_DIR, and returns its CA. Root's secret is "hostsecret".
func writeHost(t *testing.T) *x509.CertPool {
	server := httptest.NewTLSServer(nil)
	server.Close()
	for name, text := range map[string]string{
		"ca.crt":      string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})),
		"root.secret": "hostsecret\n",
		"n1.yaml": `
node: {id: n1, data: data}
region: {id: here, account: "1"}
listen:
  api: {tls: {cert: api.crt, key: api.key, ca: ca.crt}}
  cluster: {advertise: "n1:9411", tls: {cert: node.crt, key: node.key, ca: nodes.crt}}
access: {root: {id: root, secret: "file://root.secret"}}
seal: {path: root.key}`,
	} {
		if err := os.WriteFile(filepath.Join(os.Getenv(DirVariable), name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	pool := x509.NewCertPool()
	pool.AddCert(server.Certificate())
	return pool
}

// On a node's host, a command calls the local node as root by default. It sends root's access key only to servers that
// the node's own CA has certified.
func TestEndpointAndAccessKeyOnANodesHost(t *testing.T) {
	for _, tc := range []struct {
		name, endpoint string
		want           string // the endpoint and the secret, or part of the error
		setUp          func(t *testing.T, home string, f *ClientFlags)
	}{
		{"its node, before dev instance and profile", "", "https://n1:9410 hostsecret", func(t *testing.T, home string, _ *ClientFlags) {
			writeDev(t, home)
			writeProfiles(t, home)
		}},
		{"as a named profile", "", "https://n1:9410 profilesecret", func(t *testing.T, home string, f *ClientFlags) {
			writeProfiles(t, home)
			f.profile = "main"
		}},
		{"as the environment says", "", "https://n1:9410 envsecret", func(t *testing.T, _ string, _ *ClientFlags) {
			t.Setenv(idVariables[0], "envid")
			t.Setenv(secretVariables[0], "envsecret")
		}},
		{"as root despite a token for another service", "", "https://n1:9410 hostsecret", func(t *testing.T, _ string, _ *ClientFlags) {
			t.Setenv("ALIBABA_CLOUD_ROLE_ARN", "acs:ram::1:role/other")
			t.Setenv("ALIBABA_CLOUD_OIDC_TOKEN_FILE", "token")
		}},
		{"another node", "n2:9410", "https://n2:9410 hostsecret", nil},
		{"root's key is not used without TLS", "http://n2:9410", "no access key", nil},
		{"root's key is not used with another CA", "n2:9410", "no access key", func(t *testing.T, home string, f *ClientFlags) {
			writeDev(t, home)
			f.ca = filepath.Join(home, "ca.pem")
		}},
		{"not the dev instance for a mistyped directory", "", "which does not exist", func(t *testing.T, home string, _ *ClientFlags) {
			writeDev(t, home)
			t.Setenv(DirVariable, filepath.Join(home, "none"))
		}},
		{"not the dev instance for an empty directory", "", "contains no node", func(t *testing.T, home string, _ *ClientFlags) {
			writeDev(t, home)
			t.Setenv(DirVariable, t.TempDir())
		}},
		{"despite blanks after variables", "", "https://n2:9410 envsecret", func(t *testing.T, _ string, _ *ClientFlags) {
			t.Setenv("MERIDIAN_ENDPOINT", "n2:9410 \r\nn3:9410 ")
			t.Setenv("MERIDIAN_CA_FILE", filepath.Join(os.Getenv(DirVariable), "ca.crt")+"\t")
			t.Setenv(idVariables[0], "envid ")
			t.Setenv(secretVariables[0], "envsecret \r\n")
		}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			home := clitest.Isolate(t)
			flags := newClientFlags()
			hostCA := writeHost(t)
			flags.Endpoints = strings.Fields(tc.endpoint)
			if tc.setUp != nil {
				tc.setUp(t, home, flags)
			}
			target, err := newResolver(flags, nil).Own(t.Context())
			if err != nil {
				if !strings.Contains(err.Error(), tc.want) {
					t.Errorf("%v; want %s", err, tc.want)
				}
				return
			}
			if got := target.Endpoints[0] + " " + string(target.Secret); got != tc.want {
				t.Errorf("%s; want %s", got, tc.want)
			}
			if trust, err := target.TLS(); err != nil || target.AccessKeyID == "root" && !trust.RootCAs.Equal(hostCA) {
				t.Errorf("root's access key could be sent to a server that the node's CA has not certified (error: %v)", err)
			}
		})
	}
}

// The container image sets MERIDIAN_DIR to the volume in which a dev instance keeps its data. Commands must then use
// the dev instance, although that directory has no node configuration.
func TestDevInstanceThatPersistsInTheNodeDirectoryIsUsed(t *testing.T) {
	clitest.Isolate(t)
	persisted := t.TempDir()
	region := filepath.Join(persisted, "one")
	if err := os.Mkdir(region, 0o700); err != nil {
		t.Fatal(err)
	}
	writeDev(t, region)
	t.Setenv(DirVariable, persisted)
	if _, dev, err := findLocal(); dev == nil {
		t.Errorf("got %v, want the dev instance", err)
	}
}

func TestErrorNamesAnUnreadableNodeDirectory(t *testing.T) {
	err := hostError(&fs.PathError{Op: "open", Path: SystemDir, Err: fs.ErrPermission})
	if clierr.ExitCode(err) != clierr.ExitDenied || !strings.Contains(err.Error(), "permission denied reading "+SystemDir) {
		t.Errorf("got %v, want a denial that names %s", err, SystemDir)
	}
}
