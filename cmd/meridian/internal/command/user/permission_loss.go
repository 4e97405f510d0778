package user

import (
	"context"
	"io"

	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/cmd/meridian/internal/kms"
)

// checkReasonIfConfirmed validates the confirmation flags only if --yes is given. It is for commands that learn only
// later whether their change needs confirmation.
func checkReasonIfConfirmed(s *cli.Session, f *cli.ConfirmFlags) error {
	if f.Yes {
		return f.Check(s)
	}
	return nil
}

// confirmPermissionLoss previews a change with CheckPolicy. If a user may lose a permission, the operator must confirm
// by typing name; without a terminal, that is an error. If the effects are unknown, it asks on a terminal and only
// warns elsewhere. It never asks under --yes or --dry-run. It returns the diff, or nil if no preview was needed.
func confirmPermissionLoss(
	ctx context.Context,
	s *cli.Session,
	f *cli.ConfirmFlags,
	change kms.PolicyChange,
	name, prompt string,
) (*kms.PermissionDiff, error) {
	if f.Yes && !f.NeedsPreview(s) {
		return nil, nil
	}
	diff, err := f.CheckPermissionDiff(ctx, s, change)
	switch {
	case err != nil:
		return nil, err
	case f.Yes, f.DryRun:
	case diff.Unknown != "" && !cliout.IsTerminal(s.In):
		s.Warn("Cannot determine which permissions change: %s", diff.Unknown)
		return diff, nil
	case diff.Unknown == "" && !diff.MayReduceAccess():
		return diff, nil
	case !cliout.IsTerminal(s.In):
		cli.PreviewDiff(s.Err, diff)
		return nil, clierr.UsageError(
			"this change removes permissions and needs confirmation: " +
				"run the command in a terminal with nothing piped " +
				"in, or pass --yes --reason TEXT",
		)
	}
	return diff, f.Prompt(s, name, prompt, func(w io.Writer) { cli.PreviewDiff(w, diff) })
}
