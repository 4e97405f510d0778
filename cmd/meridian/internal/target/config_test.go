package target

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"meridian/cmd/meridian/internal/cli/clitest"
)

// On a node's host, a command finds its endpoint in the node's configuration, including any MERIDIAN_ variables. It
// ignores unrelated variables, such as those that Kubernetes injects, but reports a mistyped setting.
func TestHostCommandsReadTheEnvironment(t *testing.T) {
	const wholeNode = `NODE__ID=e NODE__DATA=data REGION__ID=here REGION__ACCOUNT=1 SEAL__PATH=root.key
		LISTEN__API__TLS__CERT=ca.crt LISTEN__API__TLS__KEY=api.key LISTEN__CLUSTER__ADDRESS=e:9411
		LISTEN__CLUSTER__TLS__CERT=node.crt LISTEN__CLUSTER__TLS__KEY=node.key LISTEN__CLUSTER__TLS__CA=nodes.crt
		ACCESS__ROOT__ID=root ACCESS__ROOT__SECRET=file://root.secret`
	for _, tt := range []struct {
		name      string
		variables string // NAME=VALUE pairs; the test puts MERIDIAN_ before each name
		noFile    bool   // the host has no configuration file
		want      string // the local and the advertised endpoint, or part of the error
	}{
		{"a Service", "SERVICE_HOST=10.0.0.1 A__B_PORT=tcp://10.0.0.1:1", false, "https://n1:9410 https://n1:9410"},
		{"a variable of the user's own", "COLOR=red", false, "https://n1:9410 https://n1:9410"},
		{"a setting", "LISTEN__API__ADDRESS=:1", false, "https://n1:1 https://n1:1"},
		{"an outside address", "LISTEN__API__ADVERTISE=kms:443", false, "https://n1:9410 https://kms:443"},
		{"a mistyped setting", "LOG__LVL=debug", false, `did you mean "MERIDIAN_LOG__LEVEL"`},
		{"the environment alone", wholeNode, true, "https://e:9410 https://e:9410"},
		{"an incomplete environment", "NODE__ID=e", true, "region.id is missing"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			clitest.Isolate(t)
			writeHost(t)
			t.Chdir(os.Getenv(DirVariable))
			if tt.noFile {
				t.Setenv(DirVariable, filepath.Join(t.TempDir(), "none"))
			}
			for _, variable := range strings.Fields(tt.variables) {
				name, value, _ := strings.Cut(variable, "=")
				t.Setenv("MERIDIAN_"+name, value)
			}
			flags := newClientFlags()
			target, err := newResolver(flags, nil).Own(t.Context())
			if err != nil {
				if !strings.Contains(err.Error(), tt.want) {
					t.Errorf("got %v, want %s", err, tt.want)
				}
				return
			}
			got := target.Endpoints[0] + " " + target.Advertised(target.Endpoints...)[0]
			if got != tt.want || string(target.Secret) != "hostsecret" {
				t.Errorf("got %s with the secret from %s, want %s", got, target.KeySource, tt.want)
			}
		})
	}
}
