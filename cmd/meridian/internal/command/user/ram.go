package user

import (
	"context"
	"slices"

	"github.com/spf13/cobra"

	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
)

// The values of Status for a RAM user or access key.
const (
	statusActive   = "Active"
	statusInactive = "Inactive"
)

// ignoreNotFound returns nil for a not-found error, and any other error unchanged.
func ignoreNotFound(err error) error {
	if clierr.ExitCode(err) == clierr.ExitNotFound {
		return nil
	}
	return err
}

// completeByPosition returns a shell completion that uses completers[i] for a command's i-th argument.
func completeByPosition(completers ...cobra.CompletionFunc) cobra.CompletionFunc {
	return func(c *cobra.Command, args []string, typed string) ([]cobra.Completion, cobra.ShellCompDirective) {
		if len(args) >= len(completers) {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		return completers[len(args)](c, nil, typed)
	}
}

// completeNames returns a shell completion that offers the name of each item that list returns.
func completeNames[T any](
	v *cli.APICommand,
	list func(*cli.Session, context.Context) ([]T, error),
	name func(T) string,
) cobra.CompletionFunc {
	return v.Complete(func(ctx context.Context, s *cli.Session) ([]cobra.Completion, error) {
		all, err := list(s, ctx)
		return mapSlice(all, name), err
	})
}

// mapSlice applies convert to each item. The result is never nil, so that JSON shows [] and not null.
func mapSlice[T, U any](items []T, convert func(T) U) []U {
	all := make([]U, len(items))
	for i, item := range items {
		all[i] = convert(item)
	}
	return all
}

// union returns the sorted strings that are in a or b, each once.
func union(a, b []string) []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(a, b))))
}

// difference returns the strings of a that are not in b.
func difference(a, b []string) []string {
	return slices.DeleteFunc(slices.Clone(a), func(item string) bool { return slices.Contains(b, item) })
}

// withOneArg sets up c to take exactly one argument and to run do with it. It returns c.
func withOneArg(
	v *cli.APICommand,
	c *cobra.Command,
	complete cobra.CompletionFunc,
	do func(ctx context.Context, s *cli.Session, name string) error,
) *cobra.Command {
	c.Args = cobra.ExactArgs(1)
	c.ValidArgsFunction = completeByPosition(complete)
	c.RunE = v.Run(func(ctx context.Context, s *cli.Session, args []string) error {
		return do(ctx, s, args[0])
	})
	return c
}
