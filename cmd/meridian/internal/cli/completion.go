package cli

import (
	"context"
	"strings"
	"time"

	"github.com/spf13/cobra"
)

// completionTimeout bounds what a shell waits for when it asks for keys.
const completionTimeout = 2 * time.Second

// CompleteKeys asks the region for aliases and key ids, as a verb's only
// argument. Nothing is offered where that fails: a shell has no place for it.
func (v *Verb) CompleteKeys(c *cobra.Command, args []string, toComplete string) ([]cobra.Completion, cobra.ShellCompDirective) {
	return v.complete(c, args, toComplete, true)
}

// OfKey makes c a verb with one argument, a key.
func (v *Verb) OfKey(c *cobra.Command, do func(ctx context.Context, s *Session, key string) error) {
	c.Args = cobra.ExactArgs(1)
	c.ValidArgsFunction = v.CompleteKeys
	c.RunE = v.Run(func(ctx context.Context, s *Session, args []string) error { return do(ctx, s, args[0]) })
}

// CompleteAliases is CompleteKeys for aliases alone.
func (v *Verb) CompleteAliases(c *cobra.Command, args []string, toComplete string) ([]cobra.Completion, cobra.ShellCompDirective) {
	return v.complete(c, args, toComplete, false)
}

// CompleteKeyFlag is CompleteKeys for a flag.
func (v *Verb) CompleteKeyFlag(c *cobra.Command, _ []string, toComplete string) ([]cobra.Completion, cobra.ShellCompDirective) {
	return v.CompleteKeys(c, nil, toComplete)
}

func (v *Verb) complete(c *cobra.Command, args []string, toComplete string, ids bool) ([]cobra.Completion, cobra.ShellCompDirective) {
	if len(args) > 0 {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	return v.ask(c, func(ctx context.Context, s *Session) ([]cobra.Completion, error) {
		return s.completions(ctx, toComplete, ids)
	})
}

// CompleteOfKey completes a flag with what list knows of the key that the command
// line names, as its first argument or by --key.
func (v *Verb) CompleteOfKey(list func(ctx context.Context, s *Session, id string) ([]cobra.Completion, error)) cobra.CompletionFunc {
	return func(c *cobra.Command, args []string, _ string) ([]cobra.Completion, cobra.ShellCompDirective) {
		key := ""
		if f := c.Flags().Lookup("key"); f != nil {
			key = f.Value.String()
		} else if len(args) > 0 {
			key = args[0]
		}
		if key == "" {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		return v.ask(c, func(ctx context.Context, s *Session) ([]cobra.Completion, error) {
			id, err := s.KeyID(ctx, key)
			if err != nil {
				return nil, err
			}
			return list(ctx, s, id)
		})
	}
}

// Complete completes with the names that list finds.
func (v *Verb) Complete(list func(ctx context.Context, s *Session) ([]cobra.Completion, error)) cobra.CompletionFunc {
	return func(c *cobra.Command, _ []string, _ string) ([]cobra.Completion, cobra.ShellCompDirective) {
		return v.ask(c, list)
	}
}

// ask asks the region for completions, for as long as a shell waits.
func (v *Verb) ask(c *cobra.Command, question func(ctx context.Context, s *Session) ([]cobra.Completion, error)) ([]cobra.Completion, cobra.ShellCompDirective) {
	ctx := c.Context()
	if ctx == nil {
		ctx = context.Background()
	}
	ctx, cancel := context.WithTimeout(ctx, completionTimeout)
	defer cancel()
	s, err := v.open(ctx, c)
	if err != nil {
		return nil, cobra.ShellCompDirectiveError
	}
	defer s.Client.Close()
	s.Explain = false // what is completed may have the flag
	found, err := question(ctx, s)
	if err != nil && len(found) == 0 {
		return nil, cobra.ShellCompDirectiveError
	}
	return found, cobra.ShellCompDirectiveNoFileComp
}

// maxCompletions is what a shell can still show.
const maxCompletions = 200

func (s *Session) completions(ctx context.Context, toComplete string, ids bool) ([]cobra.Completion, error) {
	var found []cobra.Completion
	err := s.EachAlias(ctx, func(a Alias) bool {
		if strings.HasPrefix(a.Name, toComplete) {
			found = append(found, cobra.CompletionWithDesc(a.Name, "key "+a.KeyID))
		}
		return len(found) < maxCompletions
	})
	if err != nil || !ids || strings.HasPrefix(toComplete, "alias/") {
		return found, err
	}
	pages := 0
	err = s.EachKey(ctx, func(id, _ string) bool {
		if strings.HasPrefix(id, strings.ToLower(toComplete)) {
			found = append(found, cobra.Completion(id))
		}
		pages++
		return len(found) < maxCompletions && pages < 20*listPage
	})
	return found, err
}

// CompleteFlag offers values for a flag.
func CompleteFlag(c *cobra.Command, flag string, values []string) {
	_ = c.RegisterFlagCompletionFunc(flag, cobra.FixedCompletions(values, cobra.ShellCompDirectiveNoFileComp)) // the flag is there
}
