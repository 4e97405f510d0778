package key

import (
	"context"

	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/kms"
)

// setChange enables or disables several keys. It goes on past a key that fails.
type setChange struct {
	operation operation // opEnable or opDisable
	scope     scopeFlags
	apply     func(*kms.Client, context.Context, string, kms.Scope) (kms.StateChange, error)
}

// run checks the keys, asks once, changes them, and reports each.
func (c setChange) run(ctx context.Context, s *cli.Session, f *cli.ConfirmFlags, refs, tags []string) error {
	set, err := s.FindKeys(ctx, refs, tags)
	if err != nil {
		return err
	}
	set.Each(ctx, func(_ int, k *cli.SetKey) error {
		if c.operation == opDisable && cli.IsDeletedEverywhere(k.Key) {
			k.Done = "already waiting to be deleted"
			return nil
		}
		if err := c.scope.check(ctx, k.Session, &k.Key, c.operation); err != nil {
			return err
		}
		return c.scope.checkState(k.Key, c.operation)
	})
	if err := set.Confirm(f, c.operation.verb); err != nil {
		return err
	}
	set.Each(ctx, func(_ int, k *cli.SetKey) error {
		if k.Done != "" {
			return nil
		}
		change, err := c.apply(k.Session.CheckOnlyIf(f.DryRun).WithReason(f.Reason), ctx, k.ID, c.scope.value())
		if err != nil {
			return err
		}
		k.Done = c.operation.verb + "d"
		if f.DryRun {
			k.Done = "would be " + k.Done
		}
		k.Regions = change.Regions
		return cli.CheckAllDone(k.Regions, "remove the cause, then repeat the command")
	})
	set.CheckComplete(ctx) // last, so that it does not delay a revocation
	return set.Report(ctx)
}
