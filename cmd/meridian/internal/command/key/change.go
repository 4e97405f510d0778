package key

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/kms"
)

// changeResult is the result of a command that changes a key or an alias, and of its dry run.
type changeResult struct {
	Done     string              `json:"done"` // "enabled", "disabled", ...; "would ..." in a dry run
	Key      string              `json:"key_id,omitempty"`
	Version  string              `json:"key_version_id,omitempty"`
	Alias    string              `json:"alias,omitempty"`
	State    string              `json:"state,omitempty"`
	DeleteAt string              `json:"delete_at,omitempty"`
	Expires  string              `json:"material_expires,omitempty"`
	Reason   string              `json:"reason,omitempty"`
	Use      *kms.KeyUsage       `json:"use,omitempty"`     // recent use of the key; dry runs only
	Rights   *kms.PermissionDiff `json:"rights,omitempty"`  // permissions gained and lost; dry runs only
	Regions  []kms.RegionResult  `json:"regions,omitempty"` // with --everywhere: each region, this one first
	kms.ResponseInfo
}

// printDryRun prints "would OPERATION SUBJECT [ALIAS]" as the result of a dry run.
func printDryRun(s *cli.Session, operation, subject, alias string) error {
	return changeResult{Alias: alias}.printDryRun(s, operation, subject)
}

// printDryRun prints "would OPERATION SUBJECT [ALIAS]" as the result of a dry run. Structured output also includes the
// fields that are already set in c.
func (c changeResult) printDryRun(s *cli.Session, operation, subject string) error {
	c.Done = "would " + operation
	return s.Value(c, func(w io.Writer) {
		fmt.Fprintf(w, "would %s %s; nothing was done\n", operation, strings.TrimSpace(subject+" "+c.Alias))
	})
}

// printDryRunOutcome prints "key ID would be OUTCOME" as the result of a dry run.
func printDryRunOutcome(s *cli.Session, outcome, id string) error {
	return s.Value(changeResult{Done: "would be " + outcome, Key: id}, func(w io.Writer) {
		fmt.Fprintf(w, "key %s would be %s; nothing was done\n", id, outcome)
	})
}

// operation is a change of a key: its action in the API, and its name in messages.
type operation struct{ action, verb string }

// The operations that have scopeFlags. Their verbs are the names of their subcommands.
var (
	opEnable   = operation{protocol.ActionEnableKey, "enable"}
	opDisable  = operation{protocol.ActionDisableKey, "disable"}
	opDelete   = operation{protocol.ActionScheduleKeyDeletion, "delete"}
	opUndelete = operation{protocol.ActionCancelKeyDeletion, "undelete"}
)

// describeAndCheckState describes a key and returns an error if its state rules out op.
func describeAndCheckState(ctx context.Context, s *cli.Session, ref string, op operation) (kms.Key, error) {
	k, err := s.Describe(ctx, ref)
	if err == nil {
		err = cli.CheckState(k, op.action, op.verb)
	}
	return k, err
}

// printOutcome returns the error of a write or, if there is none, prints result or message with printChange.
func printOutcome(s *cli.Session, err error, result changeResult, message string) error {
	if err != nil {
		return err
	}
	return printChange(s, result, message)
}

// printChange prints c as structured output. In table format it prints message, or only the key id under --quiet.
// Under --explain-api it prints nothing and returns kms.ErrExplained.
func printChange(s *cli.Session, c changeResult, message string) error {
	if s.Explain {
		return kms.ErrExplained
	}
	return s.Value(c, func(w io.Writer) {
		if s.Quiet {
			fmt.Fprintln(w, c.Key)
			return
		}
		fmt.Fprintln(w, message)
	})
}

func newKeyEnableCommand(v *cli.APICommand) *cobra.Command {
	var f cli.ConfirmFlags
	var scope scopeFlags
	c := &cobra.Command{
		Use:   "enable KEY...",
		Short: "Enable a disabled key",
		Long: `Enables a disabled key. --everywhere undoes "meridian key disable --everywhere",
but a replica that was disabled with --here stays so. For several keys, the
command asks once in a terminal, goes on past a failure, and reports each key.

` + scopeHelp,
		Example: `  meridian key enable alias/payments
  meridian key enable alias/payments --everywhere`,
		Args:              cobra.MinimumNArgs(1),
		ValidArgsFunction: v.CompleteKeyFlag,
	}
	c.RunE = v.Run(func(ctx context.Context, s *cli.Session, keys []string) error {
		if err := f.CheckOptional(s); err != nil {
			return err
		}
		if len(keys) > 1 {
			return setChange{operation: opEnable, scope: scope, apply: (*kms.Client).EnableKey}.run(ctx, s, &f, keys, nil)
		}
		id, err := scope.findKey(ctx, s, keys[0], opEnable)
		if err != nil {
			return err
		}
		change, err := s.CheckOnlyIf(f.DryRun).WithReason(f.Reason).EnableKey(ctx, id, scope.value())
		if err != nil {
			return err
		}
		if f.DryRun && !s.Explain {
			return scope.dryRun(ctx, s, id, opEnable)
		}
		return scope.print(s, change, changeResult{Done: "enabled", Key: id, State: "Enabled"}, "key "+id+" is enabled")
	})
	f.AddTo(c)
	scope.addTo(c)
	return c
}

func newKeyDisableCommand(v *cli.APICommand) *cobra.Command {
	var f cli.ConfirmFlags
	var scope scopeFlags
	var tags []string
	c := &cobra.Command{
		Use:   "disable KEY...",
		Short: "Disable a key until it is enabled again",
		Long: `Disables a key until it is enabled again.

For several keys or --tag, the command shows the set, asks once, goes on past a
failure, and reports each key. --tag needs kms:ListKeys, and kms:ListResourceTags
on all keys. It fails if the set is empty or may be incomplete. The set is this
region's keys, so repeat the command in the partner for its --local keys.

` + scopeHelp,
		Example: `  meridian key disable alias/payments
  meridian key disable alias/payments --yes --reason "leak drill"
  meridian key disable alias/payments --everywhere
  meridian key disable --tag app=invoices`,
		ValidArgsFunction: v.CompleteKeyFlag,
	}
	c.RunE = v.Run(func(ctx context.Context, s *cli.Session, keys []string) error {
		if len(keys) != 1 || len(tags) > 0 {
			if err := f.Check(s); err != nil {
				return err
			}
			change := setChange{operation: opDisable, scope: scope, apply: (*kms.Client).DisableKey}
			return change.run(ctx, s, &f, keys, tags)
		}
		return confirmAndApply(ctx, s, &f, keys[0], destructiveChange{
			scope:     &scope,
			operation: opDisable,
			outcome:   "disabled",
			newState:  "Disabled",
			prompt:    "disable it",
			apply: func(c *kms.Client, id string) (kms.StateChange, error) {
				return c.DisableKey(ctx, id, scope.value())
			},
			previewLines: []string{
				"  takes effect", "on every node when this command returns; to undo: meridian key enable" + scope.flag(),
			},
		})
	})
	cli.AddKeySetFlag(c, &tags)
	f.AddTo(c)
	scope.addTo(c)
	return c
}

// newKeyDeleteCommand returns `meridian key delete`, which makes a key unusable at once but deletes it only after a
// waiting period.
func newKeyDeleteCommand(v *cli.APICommand) *cobra.Command {
	var f cli.ConfirmFlags
	var scope scopeFlags
	days := cli.DefaultDeletionDays
	c := &cobra.Command{
		Use:   "delete KEY",
		Short: "Schedule a key for deletion",
		Long: `Schedules a key for deletion. The key becomes unusable immediately, and is
deleted with its aliases after the waiting period (--days).

During the waiting period, "meridian key undelete" cancels the deletion. Root can
still restore the key for three more days. Then the region purges it, and all data
encrypted under it is lost. Older backups still hold the key.

` + scopeHelp,
		Example: `  meridian key delete alias/payments --dry-run
  meridian key delete alias/payments --days 7 --yes --reason "service retired"`,
	}
	v.RunWithKey(c, func(ctx context.Context, s *cli.Session, key string) error {
		if days < cli.MinDeletionDays || days > cli.MaxDeletionDays {
			return clierr.UsageError(
				"--days is %d, but must be between %d and %d", days, cli.MinDeletionDays, cli.MaxDeletionDays)
		}
		return confirmAndApply(ctx, s, &f, key, destructiveChange{
			scope:     &scope,
			operation: opDelete,
			outcome:   "waiting to be deleted",
			newState:  "PendingDeletion",
			prompt:    "delete it",
			deleteAt:  cli.DeletionTime(days),
			apply: func(c *kms.Client, id string) (kms.StateChange, error) {
				return c.ScheduleKeyDeletion(ctx, id, days, scope.value())
			},
			previewLines: []string{
				"  unusable", "on every node when this command returns",
				"  to cancel", "meridian key undelete" + scope.flag() + ", and then meridian key enable" + scope.flag(),
			},
			check: cli.CheckUnprotected,
		})
	})
	f.AddTo(c)
	scope.addTo(c)
	c.Flags().IntVar(&days, "days", cli.DefaultDeletionDays,
		"waiting period in days before the key is deleted, 7 to 366")
	return c
}

// destructiveChange describes a command that makes a key unusable, temporarily or permanently, and therefore needs
// confirmation.
type destructiveChange struct {
	operation    operation
	outcome      string              // completes "key ID is ..."
	newState     string              // the key's state afterwards
	prompt       string              // names the change in the confirmation prompt, such as "disable it"
	deleteAt     string              // when the key will be deleted, if ever
	previewLines []string            // label and value pairs that the preview adds
	check        func(kms.Key) error // an additional precondition; may be nil
	scope        *scopeFlags         // nil if the change is always regional

	apply func(c *kms.Client, id string) (kms.StateChange, error)
}

// confirmAndApply checks that the key's state allows the change, previews the key, asks for confirmation, and then
// applies the change. A dry run only checks that the caller may apply it.
func confirmAndApply(
	ctx context.Context,
	s *cli.Session,
	f *cli.ConfirmFlags,
	ref string,
	change destructiveChange,
) error {
	if err := f.Check(s); err != nil {
		return err
	}
	ref, k, err := s.Find(ctx, ref)
	if err != nil {
		return err
	}
	if change.deleteAt != "" {
		s.WarnOfPartnerDefault(ctx, k)
	}
	describedIn := k.Region
	var scope scopeFlags
	if change.scope != nil {
		scope = *change.scope
		err = scope.check(ctx, s, &k, change.operation)
	} else {
		err = checkHome(ctx, s, &k)
	}
	if err != nil {
		return err
	}
	if err := scope.checkState(k, change.operation); err != nil {
		return err
	}
	if change.check != nil && !s.Explain {
		if err := change.check(k); err != nil {
			return err
		}
	}
	if change.deleteAt != "" && k.Region != describedIn { // in the key's home, the partner is the region first called
		s.WarnOfPartnerDefault(ctx, k)
	}
	if change.deleteAt != "" {
		change.deleteAt = cmp.Or(k.DeleteAt, change.deleteAt) // a repeated deletion keeps its date
		change.previewLines = append(change.previewLines, cli.DeletionFields(change.deleteAt)...)
	}
	prompt := change.prompt
	if scope.everywhere {
		prompt += " in all its regions"
	}
	if err := f.Confirm(ctx, s, &k, ref, prompt, change.previewLines...); err != nil {
		return err
	}
	applied, err := change.apply(s.CheckOnlyIf(f.DryRun).WithReason(f.Reason), k.ID)
	if err != nil {
		return err
	}
	if f.DryRun && !s.Explain {
		return changeResult{Use: k.Use}.printDryRun(s, change.operation.verb, scope.subject(k))
	}
	result := changeResult{
		Done:     change.outcome,
		Key:      k.ID,
		State:    change.newState,
		DeleteAt: change.deleteAt,
		Reason:   f.Reason,
	}
	return scope.print(s, applied, result, fmt.Sprintf("key %s is %s", k.ID, change.outcome))
}
