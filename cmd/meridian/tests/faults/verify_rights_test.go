//go:build faults

package faults

import (
	"slices"
	"strings"
	"testing"
	"time"
)

// ruling is a change of the rights that an access key has. One ends before the next starts.
type ruling struct {
	what, accessKey string
	code            string // with which calls are refused after it; empty: they are allowed
	start, end      int64
	index           uint64 // at which it was applied
	exact           bool   // or else before
}

// rightsVerdict is what the calls of two users came to.
type rightsVerdict struct {
	verdict
	allowed, forbidden int // answers that only one change can explain
	raced              int // answered writes that overlapped a withdrawal
	bystanding         int // writes of the other user that were done
}

// verifyRights judges the requests of callers that are named after their access keys, by the aliases that there are in the end.
func verifyRights(ops []op, changes []ruling, othersAccessKey string, aliases map[string]bool) (v rightsVerdict) {
	of := map[string][]ruling{othersAccessKey: {{what: "its making"}}}
	for _, c := range changes {
		of[c.accessKey] = append(of[c.accessKey], c)
	}
	for _, o := range ops {
		if of[o.Worker] == nil {
			continue
		}
		if o.write() {
			switch applied := aliases[o.Object]; {
			case o.Outcome == unknown && applied:
				o.Outcome, o.Index = done, 0
			case applied != (o.Outcome == done):
				v.about(o, "and its alias exists: %v", applied)
			}
		}
		if o.Code == "Rejected.Throttling" {
			v.about(o, "which is neither done nor forbidden")
		}
		if o.Outcome != done && o.Outcome != refused {
			continue
		}
		possible := v.answer(o, of[o.Worker])
		switch {
		case o.Worker == othersAccessKey:
			v.bystanding++
		case len(possible) == 1 && o.Outcome == done:
			v.allowed++
		case len(possible) == 1:
			v.forbidden++
		case o.write() && possible[0].code == "":
			v.raced++
		}
		if o.write() && o.Outcome == done {
			v.order(o, of[o.Worker])
		}
	}
	return v
}

// answer has to be as of the last change that was acknowledged before the request, or of one that it overlaps. It returns those.
func (v *rightsVerdict) answer(o op, changes []ruling) (possible []ruling) {
	for _, c := range changes {
		if c.end <= o.Start {
			possible = nil
		}
		if c.start <= o.End {
			possible = append(possible, c)
		}
	}
	if !slices.ContainsFunc(possible, func(c ruling) bool {
		return o.Outcome == done && c.code == "" || o.Outcome == refused && c.code == o.Code
	}) {
		v.about(o, "after %s was acknowledged at %v; want code %q", possible[0].what, time.Duration(possible[0].end), possible[0].code)
	}
	return possible
}

// order wants no write in the log between a withdrawal and the grant after it, whenever it was sent.
func (v *rightsVerdict) order(o op, changes []ruling) {
	for i, c := range changes {
		if c.code != "" && c.index < o.Index && (i+1 == len(changes) || changes[i+1].exact && o.Index < changes[i+1].index) {
			v.about(o, "and was applied at index %d, behind %s at %d", o.Index, c.what, c.index)
		}
	}
}

func (v *rightsVerdict) about(o op, format string, args ...any) {
	v.violate("%s of %s by %s at %s, from %v to %v: %s %s, "+format,
		append([]any{o.Action, o.Object, o.Worker, o.Node, time.Duration(o.Start), time.Duration(o.End), o.Outcome, o.Code}, args...)...)
}

// TestVerifyRightsFindsViolations gives the checker one request each, around a withdrawal from 10 to 20 and a grant from 30 to 40.
func TestVerifyRightsFindsViolations(t *testing.T) {
	changes := []ruling{{accessKey: "a"}, {"Detach", "a", "No", 10, 20, 100, true}, {"Attach", "a", "", 30, 40, 200, true}}
	for _, tt := range []struct {
		name    string
		op      op
		applied bool
		want    string // empty: a good history
	}{
		{"allowed in a race", op{Action: "Encrypt", Start: 19, End: 25, Outcome: done}, false, ""},
		{"refused in a race", op{Action: "Encrypt", Start: 39, End: 45, Outcome: refused, Code: "No"}, false, ""},
		{"allowed when withdrawn", op{Action: "Encrypt", Start: 21, End: 29, Outcome: done}, false, "after Detach"},
		{"refused when granted", op{Action: "Encrypt", Start: 41, End: 42, Outcome: refused, Code: "No"}, false, "after Attach"},
		{"another refusal", op{Action: "Encrypt", Start: 21, End: 22, Outcome: refused, Code: "Other"}, false, `want code "No"`},
		{"written first", op{Action: "CreateAlias", Start: 9, End: 25, Outcome: done, Index: 99}, true, ""},
		{"written between", op{Action: "CreateAlias", Start: 9, End: 45, Outcome: done, Index: 101}, true, "applied at index 101"},
		{"done and lost", op{Action: "CreateAlias", Start: 1, End: 2, Outcome: done}, false, "exists: false"},
		{"refused and applied", op{Action: "CreateAlias", Start: 9, End: 25, Outcome: refused, Code: "No"}, true, "exists: true"},
		{"unknown and applied when withdrawn", op{Action: "CreateAlias", Start: 21, End: 29, Outcome: unknown}, true, "after Detach"},
		{"given up", op{Action: "CreateAlias", Start: 9, End: 25, Outcome: unavailable, Code: "Rejected.Throttling"}, false, "neither done nor"},
		{"the other user refused", op{Worker: "b", Action: "CreateAlias", Start: 9, End: 25, Outcome: refused, Code: "No"}, false, "after its making"},
	} {
		if tt.op.Worker == "" {
			tt.op.Worker = "a"
		}
		got := strings.Join(verifyRights([]op{tt.op}, changes, "b", map[string]bool{"": tt.applied}).violations, "\n")
		if tt.want == "" && got != "" || !strings.Contains(got, tt.want) {
			t.Errorf("%s: violations %q, want %q", tt.name, got, tt.want)
		}
	}
}
