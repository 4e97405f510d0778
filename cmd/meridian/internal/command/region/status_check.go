package region

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/cmd/meridian/internal/regionstatus"
)

// checkExitCodes maps a region's state to the exit code of `status --check`. A worse state has a higher code.
var checkExitCodes = map[string]int{
	regionstatus.StateOK:          clierr.ExitOK,
	regionstatus.StateDegraded:    clierr.ExitFailed,
	regionstatus.StateUnavailable: clierr.ExitUnavailable,
}

// printCheck implements `status --check`. It prints all regions on one line, the worst first, and returns an error with
// the worst checked region's exit code unless that region is at full strength.
func (view statusView) printCheck(p *cliout.Printer) error {
	order := slices.Clone(view.Regions)
	slices.SortStableFunc(order, func(a, b regionstatus.Status) int {
		return checkExitCodes[b.State] - checkExitCodes[a.State]
	})
	if p.Format == "json" {
		p.Format = "jsonl" // the same, on one line
	}
	err := p.Value(view, func(w io.Writer) {
		var parts []string
		for i := range order {
			parts = append(parts, order[i].CheckSummary(p.Quiet))
		}
		fmt.Fprintln(w, strings.Join(parts, " | "))
	})
	code := clierr.ExitOK
	for _, r := range view.checked() {
		code = max(code, checkExitCodes[r.State])
	}
	if err == nil && code != clierr.ExitOK {
		return clierr.Fail(code, nil) // the printed line already gives the reason
	}
	return err
}
