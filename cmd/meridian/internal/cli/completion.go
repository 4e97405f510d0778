package cli

import (
	"context"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"meridian/cmd/meridian/internal/kms"
)

// completionTimeout limits how long shell completion waits for the region.
const completionTimeout = 2 * time.Second

// CompleteKeys completes a command's first argument with the region's aliases and key ids, and offers nothing for later
// arguments. If a request fails, it offers what it has found so far, because a shell cannot show an error.
func (v *APICommand) CompleteKeys(
	c *cobra.Command, args []string, toComplete string,
) ([]cobra.Completion, cobra.ShellCompDirective) {
	return v.completeKeys(c, args, toComplete, true)
}

// RunWithKey sets c up to take a key as its only argument, with completion, and to run do.
func (v *APICommand) RunWithKey(c *cobra.Command, do func(ctx context.Context, s *Session, key string) error) {
	c.Args = cobra.ExactArgs(1)
	c.ValidArgsFunction = v.CompleteKeys
	c.RunE = v.Run(func(ctx context.Context, s *Session, args []string) error { return do(ctx, s, args[0]) })
}

// CompleteAliases is like CompleteKeys, but offers only aliases.
func (v *APICommand) CompleteAliases(
	c *cobra.Command, args []string, toComplete string,
) ([]cobra.Completion, cobra.ShellCompDirective) {
	return v.completeKeys(c, args, toComplete, false)
}

// CompleteKeyFlag is like CompleteKeys for the value of a flag.
func (v *APICommand) CompleteKeyFlag(
	c *cobra.Command, _ []string, toComplete string,
) ([]cobra.Completion, cobra.ShellCompDirective) {
	return v.CompleteKeys(c, nil, toComplete)
}

// completeKeys completes a key as the command's first argument, and offers nothing for later arguments.
func (v *APICommand) completeKeys(
	c *cobra.Command, args []string, toComplete string, withIDs bool,
) ([]cobra.Completion, cobra.ShellCompDirective) {
	if len(args) > 0 {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	return v.runCompletion(c, func(ctx context.Context, s *Session) ([]cobra.Completion, error) {
		return s.keyCompletions(ctx, toComplete, withIDs)
	})
}

// CompleteForKey returns a completion function for a flag whose values depend on a key. list gets the id of the key
// that --key names or, if the command has no such flag, that its first argument names.
func (v *APICommand) CompleteForKey(
	list func(ctx context.Context, s *Session, id string) ([]cobra.Completion, error),
) cobra.CompletionFunc {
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
		return v.runCompletion(c, func(ctx context.Context, s *Session) ([]cobra.Completion, error) {
			id, err := s.KeyID(ctx, key)
			if err != nil {
				return nil, err
			}
			return list(ctx, s, id)
		})
	}
}

// Complete returns a completion function that offers the results of list.
func (v *APICommand) Complete(list func(ctx context.Context, s *Session) ([]cobra.Completion, error)) cobra.CompletionFunc {
	return func(c *cobra.Command, _ []string, _ string) ([]cobra.Completion, cobra.ShellCompDirective) {
		return v.runCompletion(c, list)
	}
}

// runCompletion opens a session and runs list under completionTimeout. It offers partial results despite an error.
func (v *APICommand) runCompletion(
	c *cobra.Command, list func(ctx context.Context, s *Session) ([]cobra.Completion, error),
) ([]cobra.Completion, cobra.ShellCompDirective) {
	ctx := c.Context()
	if ctx == nil {
		ctx = context.Background()
	}
	ctx, cancel := context.WithTimeout(ctx, completionTimeout)
	defer cancel()
	s, err := v.newSession(ctx, c)
	if err != nil {
		return nil, cobra.ShellCompDirectiveError
	}
	defer s.Client.Close()
	found, err := list(ctx, s)
	if err != nil && len(found) == 0 {
		return nil, cobra.ShellCompDirectiveError
	}
	return found, cobra.ShellCompDirectiveNoFileComp
}

// maxCompletions limits the number of completions to what a shell can reasonably show.
const maxCompletions = 200

// keyCompletions returns the aliases and, if withIDs is set, the key ids that start with toComplete. It stops at about
// maxCompletions results, and scans at most 20 pages of keys.
func (s *Session) keyCompletions(ctx context.Context, toComplete string, withIDs bool) ([]cobra.Completion, error) {
	var found []cobra.Completion
	for a, err := range s.ListAliases(ctx) {
		if err != nil {
			return found, err
		}
		if strings.HasPrefix(a.Name, toComplete) {
			found = append(found, cobra.CompletionWithDesc(a.Name, "key "+a.KeyID))
		}
		if len(found) >= maxCompletions {
			break
		}
	}
	if !withIDs || strings.HasPrefix(toComplete, "alias/") {
		return found, nil
	}
	scanned := 0
	for k, err := range s.ListKeys(ctx) {
		if err != nil {
			return found, err
		}
		if strings.HasPrefix(k.ID, strings.ToLower(toComplete)) {
			found = append(found, k.ID)
		}
		scanned++
		if len(found) >= maxCompletions || scanned == 20*kms.MaxPageSize {
			break
		}
	}
	return found, nil
}

// CompleteFlag registers a fixed list of completions for a flag, which must already be declared.
func CompleteFlag(c *cobra.Command, flag string, values []string) {
	_ = c.RegisterFlagCompletionFunc(flag, cobra.FixedCompletions(values, cobra.ShellCompDirectiveNoFileComp))
}
