package region

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
)

// checkExitCodes maps a region's state to the exit code of `status --check`. A worse state has a higher code.
var checkExitCodes = map[string]int{
	stateOK:          clierr.ExitOK,
	stateDegraded:    clierr.ExitFailed,
	stateUnavailable: clierr.ExitUnavailable,
}

// printCheck implements `status --check`. It prints all regions on one line, the worst first, and returns an error with
// the worst region's exit code unless that region is at full strength.
func (view statusView) printCheck(p *cliout.Printer) error {
	order := slices.Clone(view.Regions)
	slices.SortStableFunc(order, func(a, b regionStatus) int {
		return checkExitCodes[b.State] - checkExitCodes[a.State]
	})
	if p.Format == "json" {
		p.Format = "jsonl" // the same, on one line
	}
	err := p.Value(view, func(w io.Writer) {
		var parts []string
		for i := range order {
			parts = append(parts, order[i].checkSummary(p.Quiet))
		}
		fmt.Fprintln(w, strings.Join(parts, " | "))
	})
	if code := checkExitCodes[order[0].State]; err == nil && code != clierr.ExitOK {
		return clierr.Fail(code, nil) // the printed line already gives the reason
	}
	return err
}

// checkSummary returns the region's part of the --check line: its state and name and, unless short is set, its
// availability and its worst problem.
func (r *regionStatus) checkSummary(short bool) string {
	text := r.State + " " + r.name()
	if short {
		return cliout.Printable(text)
	}
	parts := []string{strings.Join(r.serviceSummary(), ", ")}
	if len(r.Problems) > 0 {
		parts = append(parts, r.Problems[0])
	}
	text += ": " + strings.TrimPrefix(strings.Join(parts, ". "), ". ")
	if more := len(r.Problems) - 1; more > 0 {
		text += fmt.Sprintf(" (and %d more: meridian status)", more)
	}
	return cliout.Printable(text)
}
