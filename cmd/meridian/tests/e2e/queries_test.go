package e2e

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"meridian/cluster/access/oidc/oidctest"
	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/devregion"
	"meridian/cmd/meridian/tests/harness"
)

// The alert rules and the dashboard use only metrics, labels and label values that a running node exports.
func TestQueriesUseExportedMetrics(t *testing.T) {
	t.Parallel()
	metrics := scrapeNode(t)

	t.Run("alerts", func(t *testing.T) {
		for _, rule := range readAlerts(t) {
			for _, problem := range metrics.check(rule.Expr, "") {
				t.Errorf("%s: %s", rule.Alert, problem)
			}
		}
	})
	t.Run("dashboard", func(t *testing.T) {
		for _, query := range readDashboardQueries(t) {
			for _, problem := range metrics.check(query.Expr, query.LegendFormat) {
				t.Errorf("%s: %s", query.owner, problem)
			}
		}
	})
	// This tests the checker itself: each query has one mistake, which it must report.
	t.Run("mistakes are found", func(t *testing.T) {
		for _, c := range []struct{ expr, legend, want string }{
			{`up or meridian_node_redy`, "", "no metric meridian_node_redy"},
			{`meridian_node_ready{region="$job"}`, "", "no label region"},
			{`meridian_node_refuses{reason!="seald"}`, "", `no reason="seald"`},
			{`meridian_node_refuses{reason=~"sealed|late"}`, "", `no reason="late"`},
			{`sum by (job, action) (meridian_node_ready)`, "", "label action"},
			{`meridian_node_ready`, "{{node}}", "label node"},
			{`sum by (job) (meridian_node_ready)`, "{{instance}}", "label instance"},
			{`meridian_cluster_write_seconds`, "", "no metric"},
		} {
			problems := metrics.check(c.expr, c.legend)
			if len(problems) != 1 || !strings.Contains(problems[0], c.want) {
				t.Errorf("%s with legend %q: got %q, want one problem with %q", c.expr, c.legend, problems, c.want)
			}
		}
	})
}

// Every metric selector in the Grafana dashboard must filter by job="$job". Otherwise a panel would mix all regions
// that one Prometheus scrapes.
func TestDashboardSelectsOneRegion(t *testing.T) {
	for _, query := range readDashboardQueries(t) {
		if query.owner == "variable job" {
			continue
		}
		for _, s := range parseSelectors(query.Expr) {
			if !strings.Contains(s.matchers, `job="$job"`) {
				t.Errorf(`%s: %s lacks job="$job"`, query.owner, s.metric)
			}
		}
	}
}

// dashboardQuery is the query of a panel or a variable.
type dashboardQuery struct {
	owner        string
	Expr         string
	LegendFormat string
}

type dashboardPanel struct {
	Type    string
	Title   string
	Targets []dashboardQuery
	Panels  []dashboardPanel // the panels of a collapsed row
}

var labelValuesQuery = regexp.MustCompile(`^label_values\((.+), (\w+)\)$`)

func readDashboardQueries(t *testing.T) []dashboardQuery {
	t.Helper()
	data, err := os.ReadFile("../../../../deploy/grafana/meridian.json")
	if err != nil {
		t.Fatal(err)
	}
	var dashboard struct {
		Panels     []dashboardPanel
		Templating struct {
			List []struct{ Name, Type, Query string }
		}
	}
	if err := json.Unmarshal(data, &dashboard); err != nil {
		t.Fatal(err)
	}
	queries := panelQueries(t, dashboard.Panels)
	if len(queries) == 0 {
		t.Fatal("the dashboard has no queries")
	}
	for _, variable := range dashboard.Templating.List {
		if variable.Type != "query" {
			continue
		}
		m := labelValuesQuery.FindStringSubmatch(variable.Query)
		if m == nil {
			t.Fatalf("variable %s: got %q, want label_values(SELECTOR, LABEL)", variable.Name, variable.Query)
		}
		expr := fmt.Sprintf("count by (%s) (%s)", m[2], m[1])
		queries = append(queries, dashboardQuery{owner: "variable " + variable.Name, Expr: expr})
	}
	return queries
}

func panelQueries(t *testing.T, panels []dashboardPanel) (queries []dashboardQuery) {
	t.Helper()
	for _, panel := range panels {
		if panel.Type != "row" && len(panel.Targets) == 0 {
			t.Errorf("panel %q has no query", panel.Title)
		}
		for _, query := range panel.Targets {
			query.owner = fmt.Sprintf("panel %q", panel.Title)
			queries = append(queries, query)
		}
		queries = append(queries, panelQueries(t, panel.Panels)...)
	}
	return queries
}

// metricSet holds the label values of each metric, by metric name and label name.
type metricSet map[string]map[string][]string

// scrapeNode starts a node, and returns the metrics that Prometheus would have after scraping it.
func scrapeNode(t *testing.T) metricSet {
	t.Helper()
	r := harness.StartRegions(t, 2, 1)
	region := r.Layout.Regions[0]
	linkTwoRegions(r) // some series exist only for linked or paired regions
	harness.MustMeridian[struct{}](t, r.Client(region), protocol.ActionPairRegion, map[string]string{
		"Region": r.Layout.Regions[1].ID, "Account": devregion.Account, "Generation": "1",
	})
	harness.CreateKey(t, r.Client(region))
	offerTokenOfUnknownKey(t, r, region)
	status, text := r.Get(region.Nodes[0], "/metrics")
	if status != http.StatusOK {
		t.Fatalf("GET /metrics: %d %s; want http.StatusOK", status, text)
	}
	metrics := metricSet{}
	for _, m := range promSample.FindAllStringSubmatch(text, -1) {
		metrics.add(m[1], m[2])
	}
	for _, m := range promHistogram.FindAllStringSubmatch(text, -1) {
		if slices.Equal(metrics[m[1]+"_bucket"]["le"], []string{"+Inf"}) {
			t.Errorf("%s has no finite bucket, so Prometheus computes no percentile by default", m[1])
		}
	}
	// If Prometheus scrapes native histograms, it stores this histogram under its bare name, without a suffix such as
	// _count.
	metrics["meridian_api_request_duration_seconds"] = metrics["meridian_api_request_duration_seconds_count"]
	// A node exports a series for an error code only after it has returned that code, so add these two by hand.
	for _, code := range []string{protocol.CodeInternalFailure, protocol.CodeServiceUnavailableTemporary} {
		metrics.add("meridian_api_requests_total", fmt.Sprintf("code=%q", code))
	}
	// Prometheus itself creates these two metrics.
	metrics.add("up", "")
	for _, rule := range readAlerts(t) {
		metrics.add("ALERTS", fmt.Sprintf(`alertname=%q,alertstate="firing"`, rule.Alert))
	}
	return metrics
}

// offerTokenOfUnknownKey registers an OIDC issuer, and presents a token that is signed with a key which the issuer does
// not have. This makes the node export its per-issuer metrics.
func offerTokenOfUnknownKey(t *testing.T, r *harness.Regions, region *devregion.Region) {
	t.Helper()
	const user, subject = "app", "system:serviceaccount:default:app"
	root := r.Client(region)
	if _, err := root.CallVersion(t.Context(), protocol.RAMVersion, protocol.ActionCreateUser,
		map[string]string{"UserName": user}, nil); err != nil {
		t.Fatal(err)
	}
	harness.MustMeridian[struct{}](t, root, protocol.ActionCreateIssuer, map[string]string{
		"IssuerName": "cluster",
		"IssuerUrl":  oidctest.URL,
		"Audiences":  oidctest.Audience,
		"Keys":       oidctest.KeySet(t, oidctest.NewKey(t, "known")),
	})
	harness.MustMeridian[struct{}](t, root, protocol.ActionAddUserTrust, map[string]string{
		"UserName": user, "Issuer": "cluster", "Subject": subject,
	})
	https := &http.Client{Transport: &http.Transport{TLSClientConfig: harness.TLSConfig(t, region)}}
	defer https.CloseIdleConnections()
	response, err := https.PostForm(region.Nodes[0].Endpoint(), url.Values{
		"Action":          {protocol.ActionAssumeRoleWithOIDC},
		"Version":         {protocol.STSVersion},
		"RoleArn":         {protocol.RoleARN(devregion.Account, user)},
		"RoleSessionName": {"test"},
		"OIDCToken":       {oidctest.NewKey(t, "unknown").Sign(t, oidctest.Claims(subject, time.Now()))},
	})
	if err != nil {
		t.Fatal(err)
	}
	response.Body.Close()
}

// linkTwoRegions makes the first two regions trust each other, so that they can replicate keys.
func linkTwoRegions(r *harness.Regions) {
	r.T.Helper()
	r.Link(r.DirectRoute(r.Layout.Regions[0]), r.DirectRoute(r.Layout.Regions[1]))
}

// add records one series, with the labels that Prometheus adds to it.
func (s metricSet) add(metric, labels string) {
	if s[metric] == nil {
		s[metric] = map[string][]string{"job": nil, "instance": nil}
	}
	for _, m := range promMatcher.FindAllStringSubmatch(labels, -1) {
		label, value := m[1], m[3]
		if !slices.Contains(s[metric][label], value) {
			s[metric][label] = append(s[metric][label], value)
		}
	}
}

// check returns a message for each metric, label or label value that a query or its legend uses, but that is not in the
// set of exported metrics.
func (s metricSet) check(expr, legend string) (problems []string) {
	var available []string
	for _, selector := range parseSelectors(expr) {
		problems = append(problems, s.checkSelector(selector)...)
		for label := range s[selector.metric] {
			available = append(available, label)
		}
	}
	var grouped []string
	for _, m := range promLabelList.FindAllStringSubmatch(expr, -1) {
		for _, label := range promName.FindAllString(m[2], -1) {
			if !slices.Contains(available, label) {
				problems = append(problems, fmt.Sprintf("no metric of the query has the label %s", label))
			}
			if m[1] == "by" {
				grouped = append(grouped, label)
			}
		}
	}
	if len(grouped) > 0 {
		available = grouped
	}
	for _, m := range legendLabel.FindAllStringSubmatch(legend, -1) {
		if !slices.Contains(available, m[1]) {
			problems = append(problems, fmt.Sprintf("the legend uses the label %s, which the result lacks", m[1]))
		}
	}
	return problems
}

// checkSelector checks one metric selector against the exported metrics. A regular expression in the selector must be a
// plain list of alternatives, such as "a|b".
func (s metricSet) checkSelector(selector promSelector) (problems []string) {
	labels, ok := s[selector.metric]
	if !ok {
		return []string{"a node exports no metric " + selector.metric}
	}
	for _, m := range promMatcher.FindAllStringSubmatch(selector.matchers, -1) {
		label, operator := m[1], m[2]
		exported, ok := labels[label]
		if !ok {
			problems = append(problems, fmt.Sprintf("%s has no label %s", selector.metric, label))
			continue
		}
		if label == "job" || label == "instance" {
			continue // The scrape configuration chooses these values.
		}
		values := []string{m[3]}
		if strings.HasSuffix(operator, "~") {
			values = strings.Split(m[3], "|")
		}
		for _, value := range values {
			if !slices.Contains(exported, value) {
				problems = append(problems, fmt.Sprintf("%s has no %s=%q", selector.metric, label, value))
			}
		}
	}
	return problems
}

// These patterns cover the PromQL that the rules and the dashboard use. In CI, promtool checks the syntax.
var (
	promSample    = regexp.MustCompile(`(?m)^(\w+)(\{.*\})? `)
	promHistogram = regexp.MustCompile(`(?m)^# TYPE (\w+) histogram$`)
	promName      = regexp.MustCompile(`\w+`)
	promMatcher   = regexp.MustCompile(`(\w+) *(=~|!~|!=|=) *"([^"]*)"`)
	promRange     = regexp.MustCompile(`\[[^]]*\]`)
	promLabelList = regexp.MustCompile(`\b(by|without|on|ignoring|group_left|group_right) *\(([^)]*)\)`)
	promTerm      = regexp.MustCompile(`\b([a-zA-Z_]\w*) *(\(|\{[^}]*\})?`)
	legendLabel   = regexp.MustCompile(`\{\{ *(\w+) *\}\}`)
)

var promKeywords = []string{"and", "or", "unless", "bool", "Inf"}

type promSelector struct{ metric, matchers string }

// parseSelectors returns every name in a query that is not a function, a keyword or a label.
func parseSelectors(expr string) (selectors []promSelector) {
	expr = promRange.ReplaceAllString(expr, "")
	expr = promLabelList.ReplaceAllString(expr, "")
	for _, m := range promTerm.FindAllStringSubmatch(expr, -1) {
		if m[2] != "(" && !slices.Contains(promKeywords, m[1]) {
			selectors = append(selectors, promSelector{metric: m[1], matchers: m[2]})
		}
	}
	return selectors
}
