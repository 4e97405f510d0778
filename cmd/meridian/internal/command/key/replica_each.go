package key

import (
	"context"

	"github.com/spf13/cobra"

	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/kms"
	"meridian/cmd/meridian/internal/replicas"
)

// keyOrAll validates the arguments of a command that takes either a key or --all.
func keyOrAll(all *bool) cobra.PositionalArgs {
	return func(c *cobra.Command, args []string) error {
		switch {
		case *all && len(args) > 0:
			return clierr.UsageError("KEY and --all cannot be used together")
		case !*all && len(args) == 0:
			return clierr.UsageError("name a KEY, or pass --all")
		}
		return cobra.MaximumNArgs(1)(c, args)
	}
}

// selectKeys returns the key in args or, if there is none, the replicated keys that match.
func selectKeys(ctx context.Context, s *cli.Session, args []string, match func(kms.Key) bool) ([]kms.Key, error) {
	if len(args) > 0 {
		_, k, err := s.Find(ctx, args[0])
		return []kms.Key{k}, err
	}
	return replicas.List(ctx, s, kms.ReplicaQuery{}, match)
}

func addKeepDifferencesFlag(c *cobra.Command, value *bool) {
	c.Flags().BoolVar(value, "keep-differences", false,
		"only warn if a region that returns may still allow what this one has revoked")
}
