package e2e

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"go.yaml.in/yaml/v4"
)

// alertRule is a rule as Prometheus reads it.
type alertRule struct {
	Alert       string
	Expr        string
	For         string
	Labels      map[string]string
	Annotations map[string]string
}

func readAlerts(t *testing.T) (rules []alertRule) {
	t.Helper()
	data, err := os.ReadFile("../../../../deploy/alerts/meridian.rules.yml")
	if err != nil {
		t.Fatal(err)
	}
	var file struct {
		Groups []struct {
			Name  string
			Rules []alertRule
		}
	}
	if err := yaml.Unmarshal(data, &file); err != nil {
		t.Fatal(err)
	}
	for _, g := range file.Groups {
		rules = append(rules, g.Rules...)
	}
	if len(rules) == 0 {
		t.Fatal("no rules")
	}
	return rules
}

// Each alert has a summary, a severity and a runbook. Each runbook belongs to an alert, or to a problem that
// `meridian status` reports.
func TestAlertsHaveRunbooks(t *testing.T) {
	const pages = "docs/runbooks"
	used := map[string]bool{pages + "/README.md": true} // the index
	seen := map[string]bool{}
	for _, r := range readAlerts(t) {
		page := r.Annotations["runbook_url"]
		used[page] = true
		switch {
		case !strings.HasPrefix(r.Alert, "Meridian") || seen[r.Alert]:
			t.Errorf("alert %q: want a unique name that starts with Meridian", r.Alert)
		case r.Annotations["summary"] == "":
			t.Errorf("%s has no summary", r.Alert)
		case r.Labels["severity"] != "page" && r.Labels["severity"] != "ticket":
			t.Errorf("%s has the severity %q, want page or ticket", r.Alert, r.Labels["severity"])
		case filepath.Dir(page) != pages:
			t.Errorf("%s has the runbook %q, want one in %s", r.Alert, page, pages)
		}
		seen[r.Alert] = true
		if _, err := os.Stat(filepath.Join("../../../..", page)); err != nil {
			t.Errorf("%s: %v", r.Alert, err)
		}
	}
	source, err := os.ReadFile("../../internal/regionstatus/runbooks.go")
	if err != nil {
		t.Fatal(err)
	}
	for _, constant := range regexp.MustCompile(`Runbook = "(.+)"`).FindAllSubmatch(source, -1) {
		page := filepath.Join(pages, string(constant[1])+".md")
		used[page] = true
		if _, err := os.Stat(filepath.Join("../../../..", page)); err != nil {
			t.Errorf("a runbook of meridian status: %v", err)
		}
	}
	files, err := filepath.Glob("../../../../" + pages + "/*.md")
	if err != nil {
		t.Fatal(err)
	}
	link := regexp.MustCompile(`\]\(([^)#]+)\)`)
	for _, file := range files {
		if page := filepath.Join(pages, filepath.Base(file)); !used[page] {
			t.Errorf("%s belongs to no alert and no problem of meridian status", page)
		}
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range link.FindAllSubmatch(text, -1) {
			if _, err := os.Stat(filepath.Join(filepath.Dir(file), string(m[1]))); err != nil {
				t.Errorf("%s: %v", file, err)
			}
		}
	}
}
