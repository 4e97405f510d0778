package cli

import (
	"fmt"
	"io"
	"strings"

	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/cmd/meridian/internal/kms"
)

// WriteRegionResults prints one line for each region.
func WriteRegionResults(w io.Writer, results []kms.RegionResult) {
	var pairs []string
	for _, r := range results {
		line := fmt.Sprintf("%-7s  %s", r.Result, strings.TrimSpace(r.State+"  "+r.Reason))
		pairs = append(pairs, "  "+cliout.Printable(r.Region), strings.TrimSpace(line))
	}
	cliout.Fields(w, pairs...)
}

// CheckAllDone returns an error, which ends with advice, unless the result of every region is done.
func CheckAllDone(results []kms.RegionResult, advice string) error {
	var others []string
	code := clierr.ExitUnavailable
	for _, r := range results {
		if r.Result != protocol.OrderDone {
			others = append(others, fmt.Sprintf("%s (%s)", r.Region, r.Result))
		}
		if r.Result == protocol.OrderRefused {
			code = clierr.ExitFailed
		}
	}
	if len(others) == 0 {
		return nil
	}
	if code == clierr.ExitUnavailable {
		advice += ". If a region is lost, see " + protocol.LostRegionPage
	}
	return clierr.Fail(code, fmt.Errorf("the change is not confirmed in %s: %s", strings.Join(others, ", "), advice))
}
