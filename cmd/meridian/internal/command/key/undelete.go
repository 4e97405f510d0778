package key

import (
	"context"
	"errors"
	"fmt"
	"path"

	"github.com/spf13/cobra"

	"meridian/cluster/api/client"
	"meridian/cluster/api/protocol"
	"meridian/cmd/meridian/internal/cli"
)

// deletedList is the keys that can still be undeleted.
type deletedList struct {
	Keys []deletedKey `json:"keys"`
}

type deletedKey struct {
	ID          string `json:"key_id"`
	Description string `json:"description"`
	Deleted     string `json:"deleted"`
	Until       string `json:"until"`
}

func newKeyDeletedCommand(v *cli.Verb) *cobra.Command {
	c := &cobra.Command{Use: "deleted", Short: "List the keys that are gone and can still be undeleted", Args: cli.NoArgs}
	c.RunE = v.Run(func(ctx context.Context, s *cli.Session, _ []string) error {
		all := []deletedKey{}
		for from, more := "", true; more; more = from != "" {
			page, next, err := deletedFrom(ctx, s, from)
			if err != nil {
				return err
			}
			all = append(all, page...)
			from = next
		}
		if s.Explain {
			return cli.ErrExplained
		}
		return cli.Rows(s.Printer, deletedList{all}, all, []string{"KEY", "DELETED", "KEPT UNTIL", "DESCRIPTION"}, func(k deletedKey) []string {
			return []string{k.ID, cli.Day(k.Deleted), k.Until, cli.Printable(cut(k.Description, 40))}
		})
	})
	return c
}

func deletedFrom(ctx context.Context, s *cli.Session, from string) (page []deletedKey, next string, err error) {
	var answer struct {
		Keys struct {
			Key []struct{ KeyId, Description, DeleteDate, DestroyDate string }
		}
		Next string
	}
	_, err = s.CallOwn(ctx, protocol.ActionListDeletedKeys, map[string]string{"From": from}, &answer)
	for _, k := range answer.Keys.Key {
		page = append(page, deletedKey{k.KeyId, k.Description, k.DeleteDate, k.DestroyDate})
	}
	return page, answer.Next, err
}

func newKeyUndeleteCommand(v *cli.Verb) *cobra.Command {
	var dryRun bool
	c := &cobra.Command{
		Use:   "undelete KEY",
		Short: "Keep a key that waits to be deleted, or get one back that just was",
		Long: `A key that waits to be deleted is enabled again. For three days after its date the root
gets it back by its whole id ("meridian key deleted"), disabled and without aliases.`,
	}
	v.OfKey(c, func(ctx context.Context, s *cli.Session, key string) error {
		id, err := s.KeyID(ctx, key)
		if err != nil {
			return err
		}
		err = cancelDeletion(ctx, s, id, dryRun)
		if refused, ok := errors.AsType[*client.Error](err); ok && refused.Code == protocol.CodeForbiddenKeyNotFound {
			return undelete(ctx, s, id, dryRun, err)
		}
		return err
	})
	cli.AddDryRun(c, &dryRun)
	return c
}

func cancelDeletion(ctx context.Context, s *cli.Session, id string, dryRun bool) error {
	if !dryRun || s.Explain {
		return carryOut(ctx, s, protocol.ActionCancelKeyDeletion, map[string]string{"KeyId": id}, change{Done: "kept", Key: id}, "key "+id+" is kept")
	}
	k, err := possible(ctx, s, id, "undelete", "Enabled", "Disabled", "PendingImport")
	if err != nil {
		return err
	}
	return wouldDo(s, "undelete", "key "+k.ID, "")
}

// undelete gets back a key that was not found, by id or ARN. That error stands where the service keeps no deleted keys.
func undelete(ctx context.Context, s *cli.Session, ref string, dryRun bool, notFound error) error {
	id := path.Base(ref)
	page, _, err := deletedFrom(ctx, s, id)
	switch refused, ok := errors.AsType[*client.Error](err); {
	case err != nil && !(ok && (refused.Status == 400 || refused.Status == 404)):
		return err
	case len(page) == 0 || page[0].ID != id:
		return notFound
	case dryRun:
		return wouldDo(s, "undelete", "key "+id, "")
	}
	var answer struct{ KeyState string }
	resp, err := s.CallOwn(ctx, protocol.ActionUndeleteKey, map[string]string{"KeyId": ref}, &answer)
	if err != nil {
		return err
	}
	return changed(s, change{Done: "undeleted", Key: id, State: answer.KeyState, Answered: cli.AnsweredBy(resp)},
		fmt.Sprintf("key %s is back: %s, and without aliases", id, answer.KeyState))
}
