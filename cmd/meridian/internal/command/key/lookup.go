package key

import (
	"context"

	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/kms"
)

// describeIfAllowed describes a key before a change. If the caller may not describe a key that is given by id or ARN,
// it returns only that reference, because the change itself needs no such permission.
func describeIfAllowed(ctx context.Context, s *cli.Session, ref string) (kms.Key, error) {
	if kms.IsAliasRef(ref) {
		return s.Describe(ctx, ref)
	}
	k, err := s.Probe().Describe(ctx, ref)
	if cli.IsPermissionDenied(err) {
		return kms.Key{ID: ref}, nil
	}
	return k, err
}

// describeForChange describes a key, and fails if its state rules out op, as the region would.
func describeForChange(ctx context.Context, s *cli.Session, ref string, op operation) (kms.Key, error) {
	k, err := s.Describe(ctx, ref)
	if err == nil {
		err = cli.CheckState(k, op.action, op.verb)
	}
	return k, err
}
