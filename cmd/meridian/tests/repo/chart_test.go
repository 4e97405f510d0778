package repo

import (
	"strings"
	"testing"
)

func TestChartHasTheProgramsVersion(t *testing.T) {
	version := strings.TrimSpace(readFile(t, "cmd/meridian/internal/cli/process/VERSION"))
	chart := readFile(t, "deploy/helm/Chart.yaml")
	for _, field := range []string{"version", "appVersion"} {
		if line := field + ": " + version; !strings.Contains(chart, "\n"+line+"\n") {
			t.Errorf("deploy/helm/Chart.yaml needs the line %q", line)
		}
	}
}

// Helm reads only files inside a chart, and logs a warning for a symbolic link, so the chart has a copy of the rules.
func TestChartHasTheAlertRules(t *testing.T) {
	const header = "# Copied from deploy/alerts by go test ./cmd/meridian/tests/repo -update. Do not edit.\n"
	checkGenerated(t, "deploy/helm/files/meridian.rules.yml", header+readFile(t, "deploy/alerts/meridian.rules.yml"))
}
