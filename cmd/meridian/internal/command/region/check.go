package region

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"meridian/cmd/meridian/internal/cli"
)

// checkCodes are the exit codes of --check.
var checkCodes = map[string]int{stateOK: cli.ExitDone, stateReduced: cli.ExitFailed, stateRefused: cli.ExitUnavailable}

// check prints one line, the worst region first, and ends with that one's code.
func (view statusView) check(p *cli.Printer) error {
	order := slices.Clone(view.Regions)
	slices.SortStableFunc(order, func(a, b regionStatus) int { return checkCodes[b.State] - checkCodes[a.State] })
	if p.Format == "json" {
		p.Format = "jsonl" // the same, on one line
	}
	err := p.Value(view, func(w io.Writer) {
		var parts []string
		for i := range order {
			parts = append(parts, order[i].checked(p.Quiet))
		}
		fmt.Fprintln(w, strings.Join(parts, " | "))
	})
	if code := checkCodes[order[0].State]; err == nil && code != cli.ExitDone {
		return cli.Fail(code, nil) // the line has said why
	}
	return err
}

// checked is a region's part of the line: its state and name, and unless that is
// enough what callers get, and the first reason why it is not more.
func (r *regionStatus) checked(short bool) string {
	text := r.State + " " + r.name()
	if short {
		return cli.Printable(text)
	}
	parts := []string{strings.Join(r.service(), ", ")}
	if len(r.Problems) > 0 {
		parts = append(parts, r.Problems[0])
	}
	text += ": " + strings.TrimPrefix(strings.Join(parts, ". "), ". ")
	if more := len(r.Problems) - 1; more > 0 {
		text += fmt.Sprintf(" (and %d more: meridian status)", more)
	}
	return cli.Printable(text)
}
