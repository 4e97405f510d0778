//go:build e2e

package e2e

import (
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"

	"meridian/cmd/meridian/tests/harness"
)

// promWords are the words of expressions that are no metrics.
var promWords = strings.Fields("and or unless by on ignoring group_left group_right sum max min count rate increase changes time histogram_quantile up job instance member le")

var (
	promMatchers = regexp.MustCompile(`([a-zA-Z_:][a-zA-Z0-9_:]*)\{([^}]*)\}`)
	promEqual    = regexp.MustCompile(`([a-z_]+)="([^"]*)"`)
	promRange    = regexp.MustCompile(`\[[^]]*\]`)
	promName     = regexp.MustCompile(`[a-zA-Z_:][a-zA-Z0-9_:]*`)
)

// What the alerts look at is what a running node shows, label values included.
func TestAlertsNameRealMetrics(t *testing.T) {
	t.Parallel()
	r := harness.StartRegions(t, 1, 1)
	node := r.Layout.Regions[0].Nodes[0]
	harness.CreateKey(t, r.Client(r.Layout.Regions[0]))
	status, exposed := r.Get(node, "/metrics")
	if status != http.StatusOK {
		t.Fatalf("%d %s", status, exposed)
	}
	series := strings.Split(exposed, "\n")
	for _, rule := range readAlerts(t) {
		expr := promRange.ReplaceAllString(rule.Expr, "")
		for _, m := range promMatchers.FindAllStringSubmatch(expr, -1) {
			for _, label := range promEqual.FindAllString(m[2], -1) {
				if !slices.ContainsFunc(series, func(line string) bool {
					return strings.HasPrefix(line, m[1]+"{") && strings.Contains(line, label)
				}) {
					t.Errorf("%s: a node shows no %s{%s}", rule.Alert, m[1], label)
				}
			}
		}
		expr = promMatchers.ReplaceAllString(expr, "$1")
		for _, name := range promName.FindAllString(expr, -1) {
			if slices.Contains(promWords, name) {
				continue
			}
			if !slices.ContainsFunc(series, func(line string) bool {
				return strings.HasPrefix(line, name+" ") || strings.HasPrefix(line, name+"{")
			}) {
				t.Errorf("%s: a node shows no %s", rule.Alert, name)
			}
		}
	}
}
