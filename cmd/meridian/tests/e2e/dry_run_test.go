package e2e

import (
	"bytes"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/clitest"
	"meridian/cmd/meridian/internal/command"
)

// withoutRehearsal lists the commands with --dry-run that need no test of their permission check, because no policy can
// deny them. Each has the reason.
var withoutRehearsal = map[string]string{
	"meridian backup restore":   "it works on a host's files, without an access key",
	"meridian recover":          "it works on a host's files, without an access key",
	"meridian migrate rollback": "it calls no region; package rowdir tests its permissions on files",
}

// Each command with --dry-run must be tested by a "rehearse" line in one of the dry-run scripts, or be exempted in the
// map withoutRehearsal. That script command checks that the dry run is denied or allowed like the real command, and
// writes nothing.
func TestEveryDryRunIsRehearsed(t *testing.T) {
	root := command.NewRoot()
	isRehearsed := map[*cobra.Command]bool{}
	for _, script := range []string{"dry_run_regions.txt", "dry_run_hosts.txt"} {
		text, err := os.ReadFile(filepath.Join("testdata", "script", script))
		if err != nil {
			t.Fatal(err)
		}
		for line := range strings.Lines(string(text)) {
			if words := strings.Fields(line); len(words) > 3 && words[0] == "rehearse" {
				c, _, err := root.Find(words[3:])
				isRehearsed[c] = err == nil
			}
		}
	}
	var walk func(*cobra.Command)
	walk = func(c *cobra.Command) {
		if c.Flags().Lookup("dry-run") != nil && !isRehearsed[c] && withoutRehearsal[c.CommandPath()] == "" {
			t.Errorf("%s has --dry-run, but no rehearse line in testdata/script/dry_run_*.txt", c.CommandPath())
		}
		for _, sub := range c.Commands() {
			walk(sub)
		}
	}
	walk(root)
}

// dryRunOnFake runs a command with --dry-run against a fake node, and returns the exit code and the error output. The
// node responds to CheckPermissions with the given status and error code. The node also reports one key policy that is
// stored but not yet enforced.
func dryRunOnFake(t *testing.T, status int, code string, args ...string) (int, string) {
	clitest.Isolate(t)
	t.Setenv("ALIBABA_CLOUD_ACCESS_KEY_ID", "someone")
	t.Setenv("ALIBABA_CLOUD_ACCESS_KEY_SECRET", "the-secret-of-someone")
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		switch action := r.Header.Get("x-acs-action"); action {
		case protocol.ActionCheckPermissions:
			w.WriteHeader(status)
			fmt.Fprintf(w, `{"Code":%q,"Message":"No.","RequestId":"1"}`, code)
		case protocol.ActionCheckPolicy, protocol.ActionDescribeKey:
			fmt.Fprint(w, `{"RequestId":"1","KeysToJudge":{"Key":[{"KeyId":"k","Digest":"d"}]}}`)
		default:
			t.Errorf("the dry run sent %s", action)
		}
	}))
	defer node.Close()
	var out, stderr bytes.Buffer
	root := command.NewRoot()
	root.SetOut(&out)
	root.SetErr(&stderr)
	root.SetArgs(append(args, "--dry-run", "--endpoint", node.URL))
	return cli.ReportError(&stderr, cli.Execute(t.Context(), root)), stderr.String()
}

// If the node responds to a dry run's CheckPermissions call with an internal error, the dry run must fail.
func TestDryRunFailsIfItsCheckFails(t *testing.T) {
	if code, stderr := dryRunOnFake(t, http.StatusInternalServerError, "InternalFailure", "key", "create"); code == 0 {
		t.Errorf("got exit code 0 and %q, want a failure", stderr)
	}
}

// "policy check --judge" activates key policies that an earlier release stored without enforcing them. If the node
// denies the permission for that, the dry run must exit with ExitDenied. Only an upgraded region has such policies, so
// this test uses a fake node, unlike the dry-run test scripts, which start new regions.
func TestDryRunOfActivatingKeyPoliciesIsDenied(t *testing.T) {
	code, stderr := dryRunOnFake(t, http.StatusForbidden, protocol.CodeForbiddenNoPermission,
		"policy", "check", "--judge", "--all")
	if code != clierr.ExitDenied {
		t.Errorf("got exit code %d and %q, want a denial", code, stderr)
	}
}
