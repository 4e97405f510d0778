package key

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"meridian/cluster/api/protocol"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/cmd/meridian/internal/kms"
)

// versionList is the result of `meridian key versions`.
type versionList struct {
	KeyID    string           `json:"key_id"`
	Versions []kms.KeyVersion `json:"versions"`
	Total    int              `json:"total"`
}

func newKeyVersionsCommand(v *cli.APICommand) *cobra.Command {
	c := &cobra.Command{
		Use:     "versions KEY",
		Short:   "List the versions of a key, newest first",
		Example: `  meridian key versions alias/payments`,
	}
	v.RunWithKey(c, func(ctx context.Context, s *cli.Session, key string) error {
		_, k, err := s.Find(ctx, key)
		if err != nil {
			return err
		}
		versions, err := s.Versions(ctx, k.ID)
		if err != nil {
			return err
		}
		if s.Explain {
			return kms.ErrExplained
		}
		for i := range versions {
			versions[i].Primary = versions[i].ID == k.PrimaryVersion
		}
		result := versionList{k.ID, versions, len(versions)}
		header := []string{"VERSION", "CREATED", ""}
		return cliout.Rows(s.Printer, result, versions, header, func(v kms.KeyVersion) []string {
			if v.Primary {
				return []string{v.ID, v.Created, "primary"}
			}
			return []string{v.ID, v.Created, ""}
		})
	})
	return c
}

// resolveVersion returns flagValue, unchecked, if it is set, and otherwise the id of the key's newest version. A key
// without versions is an error. Under --explain-api the newest id is a placeholder.
func resolveVersion(ctx context.Context, s *cli.Session, key, flagValue string) (string, error) {
	if flagValue != "" {
		return flagValue, nil
	}
	newest, _, err := s.VersionPage(ctx, key, 1, 1)
	switch {
	case err != nil:
		return "", suggestFlagIfDenied(err, "the key's version")
	case s.Explain:
		return kms.Placeholder("KeyVersionId", protocol.ActionListKeyVersions), nil
	case len(newest) == 0:
		return "", clierr.Fail(clierr.ExitNotFound, fmt.Errorf(
			"key %s has no version yet; import its material: meridian key import %s", key, key,
		))
	}
	return newest[0].ID, nil
}

// versionsToTry returns only flagValue if it is set, and otherwise the ids of all the key's versions, newest first.
// Under --explain-api one placeholder stands for those ids.
func versionsToTry(ctx context.Context, s *cli.Session, key, flagValue string) (ids []string, err error) {
	if flagValue != "" {
		return []string{flagValue}, nil
	}
	versions, err := s.Versions(ctx, key)
	if s.Explain {
		return []string{kms.Placeholder("KeyVersionId", protocol.ActionListKeyVersions)}, err
	}
	for _, v := range versions {
		ids = append(ids, v.ID)
	}
	return ids, suggestFlagIfDenied(err, "the key's version")
}

// versionCompletions returns the version ids of a key for shell completion.
func versionCompletions(ctx context.Context, s *cli.Session, key string) ([]cobra.Completion, error) {
	versions, err := s.Versions(ctx, key)
	var found []cobra.Completion
	for _, v := range versions {
		found = append(found, cobra.CompletionWithDesc(v.ID, v.Created))
	}
	return found, err
}

// addVersionFlag declares --version. defaultHelp describes the default in the flag's help text.
func addVersionFlag(c *cobra.Command, v *cli.APICommand, to *string, defaultHelp string) {
	c.Flags().StringVar(to, "version", "", "`ID` of the key version (default: "+defaultHelp+")")
	// fails only for an unknown flag
	_ = c.RegisterFlagCompletionFunc("version", v.CompleteForKey(versionCompletions))
}
