package key

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"meridian/cluster/api/protocol"
	"meridian/cmd/meridian/internal/cli"
)

// maxTags is how many tags a key can have (API page TagResource).
const maxTags = 20

// tagView is a tag as the command line shows it.
type tagView struct {
	Name  string `json:"name"`
	Value string `json:"value"`
}

// tagList is the result of `meridian key tag KEY`.
type tagList struct {
	KeyID string    `json:"key_id"`
	Tags  []tagView `json:"tags"`
	Total int       `json:"total"`
}

// parseTags reads NAME=VALUE pairs. What else a tag may be is the region's to say.
func parseTags(pairs []string) ([]tagView, error) {
	var tags []tagView
	for _, pair := range pairs {
		name, value, ok := strings.Cut(pair, "=")
		switch {
		case !ok || name == "":
			return nil, cli.UsageError("tag %q: want NAME=VALUE", pair)
		case !utf8.ValidString(pair):
			return nil, cli.UsageError("tag %q: not UTF-8", pair)
		case slices.ContainsFunc(tags, func(t tagView) bool { return t.Name == name }):
			return nil, cli.UsageError("tag %q is given twice", name)
		}
		tags = append(tags, tagView{name, value})
	}
	return tags, nil
}

// tagsParam is tags as the API wants them.
func tagsParam(tags []tagView) string {
	type tag struct{ TagKey, TagValue string }
	var all []tag
	for _, t := range tags {
		all = append(all, tag{t.Name, t.Value})
	}
	return jsonText(all)
}

func newKeyTagCommand(v *cli.Verb) *cobra.Command {
	var remove []string
	var dryRun bool
	c := &cobra.Command{
		Use:   "tag KEY [NAME=VALUE]...",
		Short: "List, set and remove the tags of a key",
		Long: `Without more it lists the tags of a key. NAME=VALUE sets one, in the place of an
older value; --remove NAME takes one off. A key has up to 20 tags.`,
		Example: `  meridian key tag alias/payments
  meridian key tag alias/payments team=checkout stage=prod
  meridian key tag alias/payments --remove stage`,
		Args:              cobra.MinimumNArgs(1),
		ValidArgsFunction: v.CompleteKeys,
	}
	c.RunE = v.Run(func(ctx context.Context, s *cli.Session, args []string) error {
		tags, err := parseTags(args[1:])
		if err != nil {
			return err
		}
		for _, t := range tags {
			if slices.Contains(remove, t.Name) {
				return cli.UsageError("tag %q is both set and removed", t.Name)
			}
		}
		id, err := s.KeyID(ctx, args[0])
		switch {
		case err != nil:
			return err
		case len(tags) == 0 && len(remove) == 0:
			return listTags(ctx, s, id)
		case dryRun && !s.Explain:
			return dryRunTags(ctx, s, id, tags, remove)
		}
		return changeTags(ctx, s, id, tags, remove)
	})
	c.Flags().StringArrayVar(&remove, "remove", nil, "take off the tag of this `NAME`; may be repeated")
	_ = c.RegisterFlagCompletionFunc("remove", v.CompleteOfKey(tagNames)) // the flag is there
	cli.AddDryRun(c, &dryRun)
	return c
}

// tags are those of a key.
func tags(ctx context.Context, s *cli.Session, id string) ([]tagView, error) {
	var answer struct {
		Tags struct {
			Tag []struct{ TagKey, TagValue string }
		}
	}
	_, err := s.Send(ctx, protocol.ActionListResourceTags, map[string]string{"KeyId": id}, &answer)
	tags := []tagView{}
	for _, t := range answer.Tags.Tag {
		tags = append(tags, tagView{t.TagKey, t.TagValue})
	}
	return tags, err
}

func listTags(ctx context.Context, s *cli.Session, id string) error {
	tags, err := tags(ctx, s, id)
	if err != nil {
		return err
	}
	if s.Explain {
		return cli.ErrExplained
	}
	return cli.Rows(s.Printer, tagList{id, tags, len(tags)}, tags, []string{"TAG", "VALUE"}, func(t tagView) []string {
		return []string{cli.Printable(t.Name), cli.Printable(t.Value)}
	})
}

// tagNames are the tags of a key, for a shell.
func tagNames(ctx context.Context, s *cli.Session, id string) ([]cobra.Completion, error) {
	tags, err := tags(ctx, s, id)
	var found []cobra.Completion
	for _, t := range tags {
		found = append(found, cobra.CompletionWithDesc(t.Name, t.Value))
	}
	return found, err
}

// dryRunTags says what the tags would become, and refuses more than there can be.
func dryRunTags(ctx context.Context, s *cli.Session, id string, set []tagView, remove []string) error {
	now, err := tags(ctx, s, id)
	if err != nil {
		return err
	}
	after := slices.DeleteFunc(now, func(t tagView) bool {
		return slices.Contains(remove, t.Name) || slices.ContainsFunc(set, func(n tagView) bool { return n.Name == t.Name })
	})
	if n := len(after) + len(set); n > maxTags {
		return cli.Fail(cli.ExitFailed, fmt.Errorf("key %s would have %d tags; it can have %d", id, n, maxTags))
	}
	return wouldBe(s, "tagged", id)
}

// changeTags removes first, so that there is room.
func changeTags(ctx context.Context, s *cli.Session, id string, set []tagView, remove []string) error {
	result := change{Done: "tagged", Key: id}
	if len(remove) > 0 {
		resp, err := s.Send(ctx, protocol.ActionUntagResource, map[string]string{"KeyId": id, "TagKeys": jsonText(remove)}, nil)
		if err != nil {
			return err
		}
		result.Answered = cli.AnsweredBy(resp)
	}
	if len(set) > 0 {
		resp, err := s.Send(ctx, protocol.ActionTagResource, map[string]string{"KeyId": id, "Tags": tagsParam(set)}, nil)
		switch {
		case err != nil && len(remove) > 0:
			return cli.FailAfter(err, "%s taken off; nothing set: ", strings.Join(remove, ", "))
		case err != nil:
			return err
		}
		result.Answered = cli.AnsweredBy(resp)
	}
	if s.Explain {
		return cli.ErrExplained
	}
	return changed(s, result, fmt.Sprintf("key %s is tagged", id))
}
