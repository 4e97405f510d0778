package key

import (
	"context"
	"fmt"
	"io"
	"maps"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"meridian/cluster/api/protocol"
	"meridian/cmd/meridian/internal/cli"
)

// change is what a verb did to a key, or would do.
type change struct {
	Done    string      `json:"done"` // enabled, disabled, ... ; would ... in a dry run
	Key     string      `json:"key_id,omitempty"`
	Version string      `json:"key_version_id,omitempty"`
	Alias   string      `json:"alias,omitempty"`
	State   string      `json:"state,omitempty"`
	At      string      `json:"delete_at,omitempty"`
	Expires string      `json:"material_expires,omitempty"`
	Reason  string      `json:"reason,omitempty"`
	Use     *cli.KeyUse `json:"use,omitempty"`    // of a dry run
	Rights  *cli.Rights `json:"rights,omitempty"` // likewise
	cli.Answered
}

// wouldDo is the result of a dry run.
func wouldDo(s *cli.Session, verb, what, alias string) error {
	return change{Alias: alias}.would(s, verb, what)
}

// would is wouldDo with what the preview has found.
func (c change) would(s *cli.Session, verb, what string) error {
	c.Done = "would " + verb
	return s.Value(c, func(w io.Writer) {
		fmt.Fprintf(w, "would %s %s; nothing was done\n", verb, strings.TrimSpace(what+" "+c.Alias))
	})
}

// wouldBe is the result of a dry run after which a key would be something else.
func wouldBe(s *cli.Session, done, id string) error {
	return s.Value(change{Done: "would be " + done, Key: id}, func(w io.Writer) {
		fmt.Fprintf(w, "key %s would be %s; nothing was done\n", id, done)
	})
}

// possible describes a key, unless it is in a state in which a verb is not possible.
func possible(ctx context.Context, s *cli.Session, ref, verb string, refused ...string) (cli.Key, error) {
	k, err := s.Describe(ctx, ref)
	if err == nil {
		err = cli.RefuseStates(k, verb, refused...)
	}
	return k, err
}

// carryOut makes the call of a verb and tells what that did.
func carryOut(ctx context.Context, s *cli.Session, action string, params map[string]string, did change, text string) error {
	resp, err := s.Call(ctx, action, params, nil)
	if err != nil {
		return err
	}
	did.Answered = cli.AnsweredBy(resp)
	return changed(s, did, text)
}

func changed(s *cli.Session, c change, text string) error {
	return s.Value(c, func(w io.Writer) {
		if s.Quiet {
			fmt.Fprintln(w, c.Key)
			return
		}
		fmt.Fprintln(w, text)
	})
}

// newKeySimpleCommand is a verb that changes the state of a key and takes
// nothing away; refused are the states in which it is not possible.
func newKeySimpleCommand(v *cli.Verb, verb, short, action, done, state string, refused ...string) *cobra.Command {
	var dryRun bool
	c := &cobra.Command{Use: verb + " KEY", Short: short}
	v.OfKey(c, func(ctx context.Context, s *cli.Session, key string) error {
		id, err := s.KeyID(ctx, key)
		if err != nil {
			return err
		}
		if dryRun && !s.Explain {
			k, err := possible(ctx, s, id, verb, refused...)
			if err != nil {
				return err
			}
			return wouldDo(s, verb, "key "+k.ID, "")
		}
		return carryOut(ctx, s, action, map[string]string{"KeyId": id}, change{Done: done, Key: id, State: state}, fmt.Sprintf("key %s is %s", id, done))
	})
	cli.AddDryRun(c, &dryRun)
	return c
}

func newKeyDisableCommand(v *cli.Verb) *cobra.Command {
	var f cli.ConfirmFlags
	c := &cobra.Command{
		Use:   "disable KEY",
		Short: "Make a key unusable until it is enabled",
		Example: `  meridian key disable alias/payments
  meridian key disable alias/payments --yes --reason "leak drill"`,
	}
	v.OfKey(c, func(ctx context.Context, s *cli.Session, key string) error {
		return takeKeyAway(ctx, s, &f, key, takeAway{
			verb: "disable", action: protocol.ActionDisableKey, done: "disabled", state: "Disabled", typed: "disable it",
			lines:   []string{"  takes effect", "on every node when this command returns; nothing is lost: meridian key enable"},
			refused: []string{"PendingDeletion", "PendingImport"},
		})
	})
	f.AddTo(c)
	return c
}

func newKeyDeleteCommand(v *cli.Verb) *cobra.Command {
	var f cli.ConfirmFlags
	days := cli.DefaultDeletionDays
	c := &cobra.Command{
		Use:   "delete KEY",
		Short: "Destroy a key after a number of days",
		Long: `The key is unusable at once and gone, with its aliases, after the number of days.
Until then "meridian key undelete" keeps it; from feature level 5 on the root can
get it back for three days more. Then what was encrypted under it is lost for good.`,
	}
	v.OfKey(c, func(ctx context.Context, s *cli.Session, key string) error {
		if days < cli.MinDeletionDays || days > cli.MaxDeletionDays {
			return cli.UsageError("--days is %d; take %d to %d", days, cli.MinDeletionDays, cli.MaxDeletionDays)
		}
		at := time.Now().UTC().AddDate(0, 0, days).Format("2006-01-02T15:04:05Z")
		return takeKeyAway(ctx, s, &f, key, takeAway{
			verb: "delete", action: protocol.ActionScheduleKeyDeletion, done: "waiting to be deleted", state: "PendingDeletion", typed: "delete it",
			params: map[string]string{"PendingWindowInDays": strconv.Itoa(days)},
			at:     at,
			lines: []string{"  unusable", "on every node when this command returns", "  destroyed", cli.Day(at) + ", with all that is encrypted under it",
				"  until then", "meridian key undelete"},
			refused: []string{"PendingDeletion"}, check: cli.Unprotected,
		})
	})
	f.AddTo(c)
	c.Flags().IntVar(&days, "days", cli.DefaultDeletionDays, "destroy it after this many days, 7 to 366")
	return c
}

// takeAway is a verb that takes a key away, for a time or for good.
type takeAway struct {
	verb, action, done, state, typed string
	params                           map[string]string
	at                               string              // when it is destroyed
	lines                            []string            // of the preview
	refused                          []string            // states in which it is not possible
	check                            func(cli.Key) error // what else is not possible; may be nil
}

// takeKeyAway shows what a key is, wants it confirmed, and carries the verb out.
func takeKeyAway(ctx context.Context, s *cli.Session, f *cli.ConfirmFlags, ref string, verb takeAway) error {
	if err := f.Check(s); err != nil {
		return err
	}
	ref, k, err := s.Find(ctx, ref)
	if err != nil {
		return err
	}
	if err := cli.RefuseStates(k, verb.verb, verb.refused...); err != nil {
		return err
	}
	if verb.check != nil && !s.Explain {
		if err := verb.check(k); err != nil {
			return err
		}
	}
	if err := f.Confirm(ctx, s, &k, ref, verb.typed, verb.lines...); err != nil {
		return err
	}
	if f.DryRun && !s.Explain {
		return change{Use: k.Use}.would(s, verb.verb, "key "+k.ID)
	}
	params := f.Params(map[string]string{"KeyId": k.ID})
	maps.Copy(params, verb.params)
	return carryOut(ctx, s, verb.action, params, change{Done: verb.done, Key: k.ID, State: verb.state, At: verb.at, Reason: f.Reason},
		fmt.Sprintf("key %s is %s", k.ID, verb.done))
}
