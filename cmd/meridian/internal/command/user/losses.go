package user

import (
	"context"

	"meridian/cmd/meridian/internal/cli"
)

// checkReason is ConfirmFlags.Check for a verb that does not yet know whether it has to ask.
func checkReason(s *cli.Session, f *cli.ConfirmFlags) error {
	if f.Yes {
		return f.Check(s)
	}
	return nil
}

// confirmLosses checks a change with CheckPolicy, and asks for confirmation if a user loses a permission by it.
func confirmLosses(ctx context.Context, s *cli.Session, f *cli.ConfirmFlags, change map[string]string, name, doing string) (*cli.Rights, error) {
	if f.Yes && !f.Looks(s) {
		return nil, nil
	}
	rights, err := f.RightsAfter(ctx, s, change)
	switch {
	case err != nil:
		return nil, err
	case f.Yes, f.DryRun:
	case rights.Unknown != "" && !cli.IsTerminal(s.In):
		s.Warn("Who gains and loses what is not known: %s", rights.Unknown)
		return rights, nil
	case rights.Unknown == "" && !rights.TakeAway():
		return rights, nil
	case !cli.IsTerminal(s.In):
		rights.Preview(s.Err)
		return nil, cli.UsageError("this takes rights away, and wants a confirmation: run it on a terminal with nothing piped in, or give --yes --reason TEXT")
	}
	return rights, f.Ask(s, name, doing, rights.Preview)
}
