package cli

import (
	"context"
	"fmt"
	"io"
	"strings"

	"meridian/cluster/api/client"
	"meridian/cluster/api/protocol"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
)

// RegionResult is the result of a change in one region of a key.
type RegionResult struct {
	Region string               `json:"region"`
	Result protocol.OrderResult `json:"result"` // done, refused or unknown
	State  string               `json:"state,omitempty"`
	Reason string               `json:"reason,omitempty"`
}

// CallEverywhere changes the state of a key in all its regions. It adds Scope to params, and returns the result of each
// region, the session's first. A service without multi-region keys returns no results.
func (s *Session) CallEverywhere(
	ctx context.Context, action string, params map[string]string,
) (results []RegionResult, resp client.Response, err error) {
	var body struct {
		Regions struct {
			Region []struct {
				RegionId, KeyState, Reason string
				Result                     protocol.OrderResult
			}
		}
	}
	params["Scope"] = "all"
	resp, err = s.Call(ctx, action, params, &body)
	for _, r := range body.Regions.Region {
		results = append(results, RegionResult{r.RegionId, r.Result, r.KeyState, r.Reason})
	}
	return results, resp, err
}

// WriteRegionResults prints one line for each region.
func WriteRegionResults(w io.Writer, results []RegionResult) {
	var pairs []string
	for _, r := range results {
		line := fmt.Sprintf("%-7s  %s", r.Result, strings.TrimSpace(r.State+"  "+r.Reason))
		pairs = append(pairs, "  "+cliout.Printable(r.Region), strings.TrimSpace(line))
	}
	cliout.Fields(w, pairs...)
}

// CheckAllDone returns an error, which ends with advice, unless the result of every region is done.
func CheckAllDone(results []RegionResult, advice string) error {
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
	return clierr.Fail(code, fmt.Errorf("the change is not confirmed in %s: %s", strings.Join(others, ", "), advice))
}
