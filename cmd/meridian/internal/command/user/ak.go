package user

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"meridian/cluster/api/protocol"
	"meridian/cmd/meridian/internal/cli"
)

// NewAccessKeyCommand is `meridian ak`.
func NewAccessKeyCommand() *cobra.Command {
	v := &cli.Verb{}
	c := &cobra.Command{
		Use:   "ak",
		Short: "Create, list and withdraw the access keys of users",
		Long: `A user has up to two access keys, so that one is exchanged without a failed call: create the
second, hand it out, see by "ak list" that the first is used no more, disable it, delete it.`,
	}
	v.AddTo(c)
	c.AddCommand(
		newAccessKeyCreateCommand(v), newAccessKeyListCommand(v), newAccessKeyEnableCommand(v),
		newWithdrawCommand(v, withdrawal{"disable", "Refuse an access key until it is enabled", protocol.ActionUpdateAccessKey, inactive, "; nothing is lost: meridian ak enable"}),
		newWithdrawCommand(v, withdrawal{"delete", "Delete an access key", protocol.ActionDeleteAccessKey, "", ", for good"}),
	)
	return c
}

// onAnyUser makes c a verb whose one argument, a user, may be absent.
func onAnyUser(v *cli.Verb, c *cobra.Command, do func(ctx context.Context, s *cli.Session, user string) error) *cobra.Command {
	onOne(v, c, completeUsers(v), do)
	named := c.RunE
	unnamed := v.Run(func(ctx context.Context, s *cli.Session, _ []string) error { return do(ctx, s, "") })
	c.Args, c.RunE = cobra.MaximumNArgs(1), func(c *cobra.Command, args []string) error {
		if len(args) == 0 {
			return unnamed(c, args)
		}
		return named(c, args)
	}
	return c
}

func newAccessKeyCreateCommand(v *cli.Verb) *cobra.Command {
	var f accessKeyFlags
	var dryRun bool
	c := &cobra.Command{
		Use:   "create [USER]",
		Short: "Make an access key for a user, or for the one who calls",
		Long:  envFileHelp,
		Example: `  umask 077
  meridian ak create payments-app > next.env
  meridian ak create payments-app --for 1h --min-signature v3 > job.env`,
	}
	f.addTo(c)
	cli.AddDryRun(c, &dryRun)
	return onAnyUser(v, c, func(ctx context.Context, s *cli.Session, user string) error {
		if _, err := f.params(); err != nil {
			return err
		}
		if stopsShort(s, dryRun) {
			return f.wouldIssue(ctx, s, user)
		}
		return f.create(ctx, s, user)
	})
}

func (f *accessKeyFlags) create(ctx context.Context, s *cli.Session, user string) error {
	region, err := s.Whereabouts(ctx)
	if err != nil {
		return err
	}
	k, err := f.issue(ctx, s, user, region)
	if outcomeUnknown(err) {
		return cli.FailAfter(err, "if meridian ak list shows a new access key, delete it, for nobody has its secret: ")
	} else if err != nil {
		return err
	}
	if err = k.write(s); err == nil || s.Explain {
		return err
	}
	if _, kept := s.CallRAM(context.WithoutCancel(ctx), protocol.ActionDeleteAccessKey, accessKey{ID: k.ID, User: user}.params(), nil); kept != nil {
		return fmt.Errorf("the secret could not be written (%w), nor the access key be deleted (%v): meridian ak delete %s", err, kept, k.ID)
	}
	return fmt.Errorf("the secret could not be written, so the access key was deleted again: %w", err)
}

func (f *accessKeyFlags) wouldIssue(ctx context.Context, s *cli.Session, user string) error {
	keys, err := accessKeysOf(ctx, s, user)
	if err != nil {
		return err
	}
	limit := protocol.MaxAccessKeys
	if f.lasts != "" {
		limit = protocol.MaxEndingAccessKeys
	}
	if alike := slices.DeleteFunc(keys, func(k accessKey) bool { return (k.Ends == "") != (f.lasts == "") }); len(alike) >= limit {
		return fmt.Errorf("the limit of %d access keys a user is reached: meridian ak delete", limit)
	}
	return change{Done: "created", User: user}.report(s, "an access key", true)
}

// accessKeyList is the result of `meridian ak list`.
type accessKeyList struct {
	AccessKeys []accessKey `json:"access_keys"`
	Total      int         `json:"total"`
}

func newAccessKeyListCommand(v *cli.Verb) *cobra.Command {
	c := &cobra.Command{
		Use:   "list [USER]",
		Short: "List access keys, the oldest of a user first, and when each was last used",
		Long:  `Without a user: all that you may list. Every node is asked; one that does not answer is named.`,
	}
	return onAnyUser(v, c, func(ctx context.Context, s *cli.Session, user string) error {
		keys, err := visibleAccessKeys(ctx, s, user)
		if err != nil {
			return err
		}
		if err := addLastUse(ctx, s, keys); err != nil {
			return err
		}
		header := []string{"ACCESS KEY", "USER", "STATUS", "CREATED", "ENDS", "ALSO IN", "LAST USED"}
		return rows(s, accessKeyList{keys, len(keys)}, keys, header, func(k accessKey) []string {
			return []string{k.ID, cmp.Or(k.User, "(you)"), k.Status, cli.Day(k.Created), cmp.Or(k.Ends, "–"), cmp.Or(strings.Join(k.elsewhere(), ", "), "–"), k.lastUse()}
		})
	})
}

// onAccessKey makes c a verb about an access key, named by its id.
func onAccessKey(v *cli.Verb, c *cobra.Command, check func(*cli.Session) error, do func(ctx context.Context, s *cli.Session, k accessKey) error) *cobra.Command {
	user := c.Flags().String("user", "", "the `USER` that has it, which spares the search")
	_ = c.RegisterFlagCompletionFunc("user", completeUsers(v)) // the flag is there
	return onOne(v, c, names(v, allAccessKeys, func(k accessKey) string { return k.ID }), func(ctx context.Context, s *cli.Session, id string) error {
		if err := check(s); err != nil {
			return err
		}
		k, err := findAccessKey(ctx, s, *user, id)
		if err != nil {
			return err
		}
		return do(ctx, s, k)
	})
}

func newAccessKeyEnableCommand(v *cli.Verb) *cobra.Command {
	var dryRun bool
	c := &cobra.Command{Use: "enable ID", Short: "Take a disabled access key again"}
	cli.AddDryRun(c, &dryRun)
	return onAccessKey(v, c, func(*cli.Session) error { return nil }, func(ctx context.Context, s *cli.Session, k accessKey) error {
		params := k.params()
		params["Status"] = active
		return change{Done: "enabled", User: k.User, AccessKey: k.ID}.carryOut(ctx, s, protocol.ActionUpdateAccessKey, params, "access key "+k.ID, dryRun)
	})
}

// withdrawal is a verb that takes an access key away, for a time or for good.
type withdrawal struct{ verb, short, action, status, afterwards string }

func newWithdrawCommand(v *cli.Verb, w withdrawal) *cobra.Command {
	var f cli.ConfirmFlags
	c := &cobra.Command{
		Use:     w.verb + " ID",
		Short:   w.short,
		Long:    w.short + `, in this region. Others that it was exported to, or came from, are named.`,
		Example: "  meridian ak " + w.verb + ` MRDU7QXH2KJ4NPZ3VWBC5TFA --yes --reason "exchanged"`,
	}
	f.AddTo(c)
	return onAccessKey(v, c, f.Check, func(ctx context.Context, s *cli.Session, k accessKey) error { return w.run(ctx, s, k, &f) })
}

func (w withdrawal) run(ctx context.Context, s *cli.Session, k accessKey, f *cli.ConfirmFlags) error {
	if !f.Yes || f.DryRun { // who does not look does not wait for silent nodes either
		keys := []accessKey{k}
		if err := addLastUse(ctx, s, keys); err != nil {
			return err
		}
		err := f.Ask(s, k.ID, w.verb+" it", func(to io.Writer) {
			cli.Fields(to, "access key", k.ID, "user", k.User, "status", k.Status, "created", k.Created, "last used", keys[0].lastUse(),
				"takes effect", takesEffect+w.afterwards)
		})
		if err != nil {
			return err
		}
	}
	did := change{Done: w.verb + "d", User: k.User, AccessKey: k.ID, Reason: f.Reason}
	if !stopsShort(s, f.DryRun) {
		params := f.Params(k.params())
		if w.status != "" {
			params["Status"] = w.status
		}
		var now travels // it may have been exported while the question stood
		resp, err := s.CallRAM(ctx, w.action, params, &now)
		if err != nil {
			return err
		}
		k.ExportedTo, k.ImportedFrom, did.Answered = now.ExportedTo.RegionId, now.ImportedFrom, cli.AnsweredBy(resp)
	}
	did.Elsewhere = k.elsewhere()
	defer warnElsewhere(s, did.Elsewhere, "ak "+w.verb+" "+k.ID)
	return did.report(s, "access key "+k.ID, f.DryRun)
}
