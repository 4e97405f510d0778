package target

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// An operator's workstation has CA files, which a pod or a CI job lacks. Their settings must carry the CA itself, and
// name none of those files. A workload with its own token file may run on the workstation, and keeps the paths.
func TestOnlyAWorkloadWithItsOwnTokenFileGetsLocalPaths(t *testing.T) {
	dir := t.TempDir()
	region := &ReadyRegion{ID: "a", Endpoints: []string{"https://a"}, CA: "PEM", CAFile: filepath.Join(dir, "ca.crt")}
	if err := os.WriteFile(TrustFile(region.CAFile), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	pod := Workload{TokenFile: DefaultTokenFile}
	local := Workload{TokenFile: "/run/app/token"}
	for name, tt := range map[string]struct {
		environ   []string
		wantPaths int
	}{
		"pod":        {pod.Environ(region), 0},
		"pod, AWS":   {pod.AWSEnviron(region), 0},
		"local":      {local.Environ(region), 3},
		"local, AWS": {local.AWSEnviron(region), 1},
	} {
		text := strings.Join(tt.environ, "\n")
		if strings.Count(text, dir) != tt.wantPaths || !strings.Contains(text, caVariable+"=UEVN") {
			t.Errorf("%s: want the CA and %d paths in %s, got\n%s", name, tt.wantPaths, dir, text)
		}
	}
}
