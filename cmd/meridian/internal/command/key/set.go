package key

import (
	"cmp"
	"context"

	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/kms"
)

// keyChange is a command that changes a set of keys. A single key is a set of one, with its own question and output.
type keyChange struct {
	action  string   // completes the question for several keys, such as "disable"
	preview []string // label and value pairs that follow the list of keys
	// isRevocation lets the change go on past an argument that is no key.
	isRevocation bool
	// prepare looks up and checks a key. It sets k.Done to leave the key unchanged, unless the key is alone.
	prepare func(ctx context.Context, k *cli.SetKey) error
	// confirmAlone asks about a single key. If it is nil, a single key needs no confirmation.
	confirmAlone func(ctx context.Context, k *cli.SetKey) error
	// apply changes a key through writer, which carries --reason and --dry-run, and records the result in k.
	apply func(ctx context.Context, k *cli.SetKey, writer *kms.Client) (printAlone, error)
	// verify, unless nil, checks each key once all have been changed, so that it delays no change.
	verify func(k *cli.SetKey) error
}

// setHelp describes the sets of key rotate and key protect.
const setHelp = `For several keys or --tag, the command shows the set, asks once, goes on past a
failure, and reports each key. It can be repeated. --tag needs kms:ListKeys, and
kms:ListResourceTags on all keys. It fails if the set is empty or may be
incomplete. The set is this region's keys, so it misses the partner's --local keys.
A named key that cannot be changed fails the command, unless it is as wanted.`

// doneSkipped is the result of a key that a set leaves out. The key's note says why.
const doneSkipped = "skipped"

// printAlone prints the result of a command that was given a single key.
type printAlone func() error

// run checks the keys, asks once, changes them, and reports each. It goes on past a key that fails.
func (c keyChange) run(ctx context.Context, s *cli.Session, f *cli.ConfirmFlags, refs, tags []string) error {
	if !c.isRevocation {
		if err := s.CheckKeyForms(ctx, refs); err != nil {
			return err
		}
	}
	set, err := s.SelectKeys(ctx, refs, tags, c.prepare)
	if err != nil {
		return err
	}
	first := set.Keys[0]
	if !first.IsAlone {
		err = set.Confirm(f, c.action, c.preview...)
	} else if c.confirmAlone != nil {
		err = c.confirmAlone(ctx, first)
	}
	if err != nil {
		return err
	}
	set.Each(ctx, func(_ int, k *cli.SetKey) error {
		if k.Done != "" {
			return nil
		}
		printResult, err := c.apply(ctx, k, k.Session.CheckOnlyIf(f.DryRun).WithReason(f.Reason))
		switch {
		case err != nil:
			k.Done = ""
			return err
		case k.IsAlone:
			return printResult()
		case f.DryRun && k.Done != doneSkipped:
			k.Done = "would be " + k.Done
		}
		return cli.CheckAllDone(k.Regions, "remove the cause, then repeat the command")
	})
	if c.verify != nil {
		set.Each(ctx, func(_ int, k *cli.SetKey) error { return c.verify(k) })
	}
	if first.IsAlone {
		return first.Err()
	}
	set.CheckComplete(ctx) // last, so that it does not delay a revocation
	return set.Report(ctx)
}

// runAskingOnlyForSets is like run, for a change that needs no confirmation if it has a single key.
func (c keyChange) runAskingOnlyForSets(
	ctx context.Context, s *cli.Session, f *cli.ConfirmFlags, refs, tags []string,
) error {
	check := f.Check
	if len(refs) <= 1 && len(tags) == 0 {
		check = f.CheckOptional
	}
	if err := check(s); err != nil {
		return err
	}
	return c.run(ctx, s, f, refs, tags)
}

// skip leaves a key of a set unchanged, and gives the reason in its result.
func skip(k *cli.SetKey, reason string) {
	k.Done = doneSkipped
	k.Note = reason
}

// skipIfStateForbids skips a match of --tag if err says that its state forbids action, as when a tenant is suspended or
// leaves while the command runs. It returns any other error.
func skipIfStateForbids(k *cli.SetKey, action string, err error) error {
	for _, state := range []string{protocol.StateDisabled, protocol.StatePendingDeletion, protocol.StatePendingImport} {
		if code := protocol.StateRuleOf(action).ErrorCode(state); !k.IsNamed && code != "" && kms.HasErrorCode(err, code) {
			skip(k, "its state is "+state)
			return nil
		}
	}
	return err
}

// findIfAllowed looks up a key of a set with describeIfAllowed.
func findIfAllowed(ctx context.Context, k *cli.SetKey) error {
	ref, err := k.Session.KeyRef(ctx, k.ID)
	if err != nil {
		return err
	}
	k.Key, err = describeIfAllowed(ctx, k.Session, ref)
	k.ID = cmp.Or(k.Key.ID, ref)
	return err
}

// findInHome is like findIfAllowed, but turns to the home of a paired key, which a set's question must name.
func findInHome(ctx context.Context, k *cli.SetKey) error {
	if err := findIfAllowed(ctx, k); err != nil {
		return err
	}
	return k.Session.TurnToHome(ctx, &k.Key)
}
