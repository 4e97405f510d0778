package key

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"meridian/cluster/api/protocol"
	"meridian/cmd/meridian/internal/cli"
)

// versionList is the result of `meridian key versions`.
type versionList struct {
	KeyID    string           `json:"key_id"`
	Versions []cli.KeyVersion `json:"versions"`
	Total    int              `json:"total"`
}

func newKeyVersionsCommand(v *cli.Verb) *cobra.Command {
	c := &cobra.Command{Use: "versions KEY", Short: "List the versions of a key, newest first"}
	v.OfKey(c, func(ctx context.Context, s *cli.Session, key string) error {
		_, k, err := s.Find(ctx, key)
		if err != nil {
			return err
		}
		versions, err := s.Versions(ctx, k.ID)
		if err != nil {
			return err
		}
		if s.Explain {
			return cli.ErrExplained
		}
		for i := range versions {
			versions[i].Primary = versions[i].ID == k.PrimaryVersion
		}
		return cli.Rows(s.Printer, versionList{k.ID, versions, len(versions)}, versions, []string{"VERSION", "CREATED", ""}, func(v cli.KeyVersion) []string {
			if v.Primary {
				return []string{v.ID, v.Created, "primary"}
			}
			return []string{v.ID, v.Created, ""}
		})
	})
	return c
}

// chosenVersion is the version that a flag names, else the newest one.
func chosenVersion(ctx context.Context, s *cli.Session, key, named string) (string, error) {
	if named != "" {
		return named, nil
	}
	newest, _, err := s.VersionPage(ctx, key, 1, 1)
	switch {
	case err != nil:
		return "", orName(err, "the key's version")
	case s.Explain:
		return cli.Told("KeyVersionId", protocol.ActionListKeyVersions), nil
	case len(newest) == 0:
		return "", cli.Fail(cli.ExitNotFound, fmt.Errorf("key %s has no version yet; import its material: meridian key import %s", key, key))
	}
	return newest[0].ID, nil
}

// versionsToTry are the version that a flag names, else all, newest first.
func versionsToTry(ctx context.Context, s *cli.Session, key, named string) (ids []string, err error) {
	if named != "" {
		return []string{named}, nil
	}
	versions, err := s.Versions(ctx, key)
	if s.Explain {
		return []string{cli.Told("KeyVersionId", protocol.ActionListKeyVersions)}, err
	}
	for _, v := range versions {
		ids = append(ids, v.ID)
	}
	return ids, orName(err, "the key's version")
}

// versionIDs are the versions of a key, for a shell.
func versionIDs(ctx context.Context, s *cli.Session, key string) ([]cobra.Completion, error) {
	versions, err := s.Versions(ctx, key)
	var found []cobra.Completion
	for _, v := range versions {
		found = append(found, cobra.CompletionWithDesc(v.ID, v.Created))
	}
	return found, err
}

// addVersionFlag declares --version; absent says what is taken without it.
func addVersionFlag(c *cobra.Command, v *cli.Verb, to *string, absent string) {
	c.Flags().StringVar(to, "version", "", "`ID` of the key version (default: "+absent+")")
	_ = c.RegisterFlagCompletionFunc("version", v.CompleteOfKey(versionIDs)) // the flag is there
}
