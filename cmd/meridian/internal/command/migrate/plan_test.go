package migrate

import (
	"strings"
	"testing"

	"meridian/cluster/migrate/journal"
	"meridian/cluster/migrate/remote"
)

// A migration's plan (a dry run) groups rows by source and destination key, and checks a limited number of groups. Rows
// in further groups (Plan.Others) must be shown as not checked, and must not be counted as rows to move.
func TestPlanTableShowsUncheckedRows(t *testing.T) {
	v := planView{Method: journal.MethodNative, Plan: remote.Plan{
		Rows: 60_000, Kept: 1, Failing: 9_999, Others: 50_000, Groups: []remote.Group{{Source: "a", Rows: 9_999, Problem: "gone"}},
	}}
	var text strings.Builder
	v.table(&text)
	for _, want := range []string{
		"rows 60 000: to move 0, kept 1, would fail 9 999, not checked 50 000; native method\n",
		"\nothers               50 000                      not checked: only the first 1 groups are checked, and these rows belong to others\n",
	} {
		if !strings.Contains(text.String(), want) {
			t.Errorf("%s\nlacks %q", text.String(), want)
		}
	}
	v.Others, v.Kept = 0, 50_001
	text.Reset()
	v.table(&text)
	if strings.Contains(text.String(), "others") || strings.Contains(text.String(), "not checked") {
		t.Errorf("the table mentions unchecked rows, although there are none:\n%s", text.String())
	}
}

// The table shows at most five aliases of a key, and counts the rest.
func TestPlanTableNamesSomeAliases(t *testing.T) {
	names := strings.Fields(strings.Repeat("alias/a ", 10_001))
	for n, want := range map[int]string{
		1:      "alias/a ",
		5:      strings.Repeat("alias/a ", 5),
		6:      strings.Repeat("alias/a ", 5) + "and 1 more",
		10_001: strings.Repeat("alias/a ", 5) + "and 9 996 more",
	} {
		var text strings.Builder
		planView{Plan: remote.Plan{Groups: []remote.Group{{Source: "a", Names: names[:n]}}}}.table(&text)
		if !strings.Contains(text.String(), "\n"+want) || strings.Count(text.String(), "alias/a") != min(n, 5) {
			t.Errorf("%d aliases:\n%s\nwant %q, and only %d aliases",
				n, text.String(), "\n"+want, min(n, 5))
		}
	}
}
