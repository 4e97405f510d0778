package key

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"meridian/cluster/api/client"
	"meridian/cluster/api/protocol"
	"meridian/cmd/meridian/internal/cli"
)

// aliasFree refuses an alias that names a key already, before one is made for
// it; "" is none.
func aliasFree(ctx context.Context, s *cli.Session, alias string) error {
	if alias == "" {
		return nil
	}
	k, err := s.Describe(ctx, alias)
	switch {
	case s.Explain:
		return err
	case err == nil:
		return cli.Fail(cli.ExitFailed, fmt.Errorf("%s is taken, by key %s; nothing was made. Point it at another key: meridian alias retarget", alias, k.ID))
	case cli.ExitOf(err) == cli.ExitNotFound:
		return nil
	}
	return err
}

// undoCreate puts away a key that was to have an alias and was refused it, as
// one that somebody else took meanwhile: what was asked for is not there, so no
// half of it stays. Where it is unknown whether the alias was made, the key stays.
// cause is why there is none; the result says it, and what became of the key.
func undoCreate(ctx context.Context, s *cli.Session, id, alias string, cause error) error {
	if cli.ExitOf(cause) == cli.ExitUnavailable || cli.ExitOf(cause) == cli.ExitInterrupted || ctx.Err() != nil {
		return cli.FailAfter(cause, "key %s was made, and whether %s names it is unknown (see: meridian key describe %s; name it: meridian alias create %s %s): ",
			id, alias, id, alias, id)
	}
	_, err := s.Client.Call(ctx, protocol.ActionScheduleKeyDeletion, map[string]string{"KeyId": id, "PendingWindowInDays": strconv.Itoa(cli.MinDeletionDays)}, nil)
	if err != nil {
		why := "no answer came"
		if refused, ok := errors.AsType[*client.Error](err); ok {
			why = refused.Code
		}
		return cli.FailAfter(cause, "key %s was made without %s and could not be put away (%s); meridian key delete %s does that. No alias: ", id, alias, why, id)
	}
	return cli.FailAfter(cause, "key %s was made, could not be called %s, and is deleted in %d days (keep it: meridian key undelete %s). No alias: ",
		id, alias, cli.MinDeletionDays, id)
}
