package cli

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/cmd/meridian/internal/target"
)

// reportRegions ends the result of a change or a dry run with the regions that acted. It writes to stderr, because
// programs read stdout. A failed command names only the regions that have accepted one of its writes.
func (s *Session) reportRegions(c *cobra.Command, commandErr error) {
	regions, checked := s.RegionLog.Writes()
	if len(regions) == 0 && commandErr == nil {
		regions = checked
		if latest := s.LatestRegion(); len(checked) == 0 && latest != "" && isChangeOrDryRun(c) {
			regions = []string{latest}
		}
	}
	hasActed := len(regions) == 1 || len(regions) == 0 && failsOver(c) && s.LatestRegion() != ""
	switch {
	case hasActed && s.alwaysNamesRegion:
		fmt.Fprintln(s.Err, "Region:", cliout.Printable(cmp.Or(strings.Join(regions, ""), s.LatestRegion())))
	case !s.IsHuman() && !cliout.IsTerminal(s.Err): // a program may parse both streams together
	case len(regions) == 1:
		s.Warn("Region: %s", regions[0])
	case len(regions) > 1:
		s.Warn("Regions: %s", strings.Join(regions, ", "))
	}
}

// NoteRegion lets a command that calls s.Conn directly name its region like any other.
func (s *Session) NoteRegion(ctx context.Context) {
	if !s.alwaysNamesRegion {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, target.OptionalCheckTimeout)
	defer cancel()
	if _, err := s.ActingRegion(ctx); err != nil {
		s.WarnAlways("cannot tell which region has responded: %v", err)
	}
}

// isChangeOrDryRun reports whether a command names its region even without a write, as when it finds nothing to change.
// The commands with --dry-run make changes, except for the cryptographic ones.
func isChangeOrDryRun(c *cobra.Command) bool {
	dryRun := c.Flags().Lookup("dry-run")
	_, isCryptographic := c.Annotations[failsOverAnnotation]
	return dryRun != nil && (!isCryptographic || dryRun.Value.String() == "true")
}
