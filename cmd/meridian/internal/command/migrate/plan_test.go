package migrate

import (
	"strings"
	"testing"

	"meridian/cmd/meridian/internal/migrate/journal"
	"meridian/cmd/meridian/internal/migrate/remote"
)

// Rows of which a plan has tried nothing are not among those to move, and are told as what they are.
func TestPlanTableTellsOthers(t *testing.T) {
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
	if v.table(&text); strings.Contains(text.String(), "others") || strings.Contains(text.String(), "not checked") {
		t.Errorf("without others:\n%s\nwant it not to contain \"others\" and not to contain \"not checked\"",
			text.String())
	}
}

// A key of very many aliases takes one line as well.
func TestPlanTableNamesSomeAliases(t *testing.T) {
	names := strings.Fields(strings.Repeat("alias/a ", 10_001))
	for n, want := range map[int]string{1: "alias/a ", 5: strings.Repeat("alias/a ", 5), 6: strings.Repeat("alias/a ", 5) + "and 1 more", 10_001: strings.Repeat("alias/a ", 5) + "and 9 996 more"} {
		var text strings.Builder
		planView{Plan: remote.Plan{Groups: []remote.Group{{Source: "a", Names: names[:n]}}}}.table(&text)
		if !strings.Contains(text.String(), "\n"+want) || strings.Count(text.String(), "alias/a") != min(n, 5) {
			t.Errorf("%d aliases:\n%s\nwant text to contain %q and strings.Count(text.String(), \"alias/a\") = %v",
				n, text.String(), "\n"+want, min(n, 5))
		}
	}
}
