package repo

import (
	"io/fs"
	"os"
	"regexp"
	"strings"
	"testing"

	"meridian/cmd/meridian/internal/cli/process"
)

// The packages install the systemd unit. Package devregion tests the servers of dev and demo.
func TestEveryDeploymentSetsGODEBUG(t *testing.T) {
	value := process.ServerGODEBUG("")
	for path, want := range map[string]string{
		"deploy/systemd/meridian@.service": "\nEnvironment=GODEBUG=" + value + "\n",
		"Dockerfile":                       " GODEBUG=" + value + "\n",
		".ci/packager/image.go":            `"GODEBUG=` + value + `"`,
		"deploy/compose/compose.yaml":      "\n  GODEBUG: " + value + "\n",
		"deploy/helm/templates/_pod.tpl":   "{ name: GODEBUG, value: " + value + " }",
		"docs/operations/production.md":    "`export GODEBUG=" + value + "`",
	} {
		text, err := fs.ReadFile(os.DirFS(repoRoot), path)
		if err != nil {
			t.Fatal(err)
		}
		if !strings.Contains(string(text), want) {
			t.Errorf("%s does not contain %q", path, want)
		}
	}
}

func TestEveryDocumentedServerCommandSetsGODEBUG(t *testing.T) {
	// This matches a command with flags, or at the end of a line, but not a mention of its name.
	command := regexp.MustCompile(`(?m)\S* ?meridian (server|start)( --.*|$)`)
	want := "GODEBUG=" + process.ServerGODEBUG("") + " meridian "
	found := 0
	err := fs.WalkDir(os.DirFS(repoRoot), "docs", func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, ".md") {
			return err
		}
		text, err := fs.ReadFile(os.DirFS(repoRoot), path)
		for _, match := range command.FindAllString(string(text), -1) {
			found++
			isHeading := strings.HasPrefix(match, "#")
			isSynopsis := strings.HasSuffix(match, "[flags]")
			if !isHeading && !isSynopsis && !strings.Contains(match, want) {
				t.Errorf("%s has %q, want %q", path, match, want)
			}
		}
		return err
	})
	if err != nil || found == 0 {
		t.Errorf("found %d commands: %v; want at least 1 and no error", found, err)
	}
}
