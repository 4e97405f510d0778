package key

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"meridian/cluster/api/client"
	"meridian/cluster/api/protocol"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
)

// checkAliasUnused fails if the alias already exists, so that `key create` stops before it creates a key. An empty
// alias passes.
func checkAliasUnused(ctx context.Context, s *cli.Session, alias string) error {
	if alias == "" {
		return nil
	}
	k, err := s.Describe(ctx, alias)
	switch {
	case s.Explain:
		return err
	case err == nil:
		return clierr.Fail(clierr.ExitFailed, fmt.Errorf(
			"%s is taken, by key %s; nothing was made. Point it at another key: meridian alias retarget", alias, k.ID,
		))
	case clierr.ExitCode(err) == clierr.ExitNotFound:
		return nil
	}
	return err
}

// undoCreate handles a new key whose alias could not be created, for example because another client took the alias in
// between. It schedules the key for deletion, so that a failed command leaves no half result. If the outcome of
// CreateAlias is unknown, it keeps the key. The returned error wraps cause and says what happened to the key.
func undoCreate(ctx context.Context, s *cli.Session, id, alias string, cause error) error {
	if clierr.ExitCode(cause) == clierr.ExitUnavailable || clierr.ExitCode(cause) == clierr.ExitInterrupted || ctx.Err() != nil {
		return clierr.Wrap(cause,
			"key %s was made, and whether %s names it is unknown (see: "+
				"meridian key describe %s; name it: meridian alias create %s %s): ",
			id, alias, id, alias, id)
	}
	params := map[string]string{"KeyId": id, "PendingWindowInDays": strconv.Itoa(cli.MinDeletionDays)}
	_, err := s.Client.Call(ctx, protocol.ActionScheduleKeyDeletion, params, nil)
	if err != nil {
		reason := "no answer came"
		if apiErr, ok := errors.AsType[*client.Error](err); ok {
			reason = apiErr.Code
		}
		return clierr.Wrap(cause,
			"key %s was made without %s and could not be put away (%s); meridian key delete %s does that. No alias: ",
			id, alias, reason, id,
		)
	}
	return clierr.Wrap(cause,
		"key %s was made, could not be called %s, and is deleted in %d days (keep it: "+
			"meridian key undelete %s). No alias: ",
		id, alias, cli.MinDeletionDays, id)
}
