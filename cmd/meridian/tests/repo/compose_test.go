package repo

import (
	"strings"
	"testing"
)

func TestComposeFilesUseThisVersion(t *testing.T) {
	version := strings.TrimSpace(readFile(t, "cmd/meridian/internal/cli/process/VERSION"))
	want := "image: ${KMS_IMAGE:-meridian:" + version + "}"
	for _, path := range []string{"deploy/compose/compose.yaml", "deploy/compose/dev.yaml"} {
		if !strings.Contains(readFile(t, path), want) {
			t.Errorf("%s lacks the line %q", path, want)
		}
	}
}
