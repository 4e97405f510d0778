package setup

import (
	"slices"
	"strings"
	"testing"

	"meridian/cluster/backup"
	"meridian/cluster/node"
)

// The summary of a restore has three lists of people who are banned from signing in (locked out). The test gives each
// list 20 or 21 entries. People who simply stay banned (ada) need no action, so only 20 are printed, and the rest are
// counted. The other two lists are printed in full: people whom the restore has banned again (bob), and people whose
// OIDC issuer was lost (eve).
func TestRestoreSummaryShortensOnlyTheLockOutsThatNeedNoAction(t *testing.T) {
	for _, count := range []int{20, 21} {
		people := func(name string) []backup.Person {
			return slices.Repeat([]backup.Person{{Issuer: "company", Person: name}}, count)
		}
		report := &node.RecoveryReport{Partner: "west"}
		report.PeopleLockedOut = people("ada")
		report.PeopleLockedOutAgain = people("bob")
		report.PeopleOfLostIssuers = people("eve")
		var out strings.Builder
		printRestoreSummary(&out, report)
		for text, want := range map[string]int{
			"ada of issuer company": 20,
			" more (meridian":       count - 20,
			"bob of issuer company": count,
			"eve of issuer company": count,
			"until a rejoin brings": 1,
		} {
			if got := strings.Count(out.String(), text); got != want {
				t.Errorf("the summary has %q %d times, want %d:\n%s", text, got, want, &out)
			}
		}
	}
}

func TestRestoreSummaryRefersToRevocationsOnlyIfItListsSome(t *testing.T) {
	report := new(node.RecoveryReport)
	for _, issuers := range [][]string{nil, {"company"}} {
		report.RemovedIssuers = issuers
		var out strings.Builder
		printRestoreSummary(&out, report)
		if got, want := strings.Contains(out.String(), "listed above"), issuers != nil; got != want {
			t.Errorf("the summary refers to a list: %v, want %v:\n%s", got, want, &out)
		}
	}
}
