package cli

import (
	"cmp"
	"context"

	"meridian/cmd/meridian/internal/target"
)

// This file opens sessions for a command's further regions. The caller closes the client of each.

// OtherRegion returns a copy of s that calls the region with this id.
func (v *APICommand) OtherRegion(ctx context.Context, s *Session, id string) (*Session, error) {
	t, err := v.resolver(s.In).Other(ctx, s.Target, id, target.AsDestination)
	if err == nil {
		err = v.Flags.CheckHostCaller(t, s.warnOf)
	}
	if err != nil {
		return nil, err
	}
	return s.WithTarget(t)
}

// OtherRegionAsCaller is like OtherRegion, but always signs as s does.
func (v *APICommand) OtherRegionAsCaller(ctx context.Context, s *Session, id string) (*Session, error) {
	t, err := v.resolver(s.In).Other(ctx, s.Target, id, target.AsSameCaller)
	if err != nil {
		return nil, err
	}
	t.CopyCredentials(s.Target)
	return s.WithTarget(t)
}

// OpenTransfer returns the sessions that decrypt in one region and encrypt in another. [target.Resolver.Transfer]
// chooses the regions. The source fails over to its partner.
func (v *APICommand) OpenTransfer(ctx context.Context, s *Session, sourceID, toID string) (from, to *Session, _ error) {
	source, destination, err := v.resolver(s.In).Transfer(ctx, *s.Target, sourceID, toID)
	if err != nil {
		return nil, nil, err
	}
	err = cmp.Or(v.Flags.CheckHostCaller(source, s.warnOf), v.Flags.CheckHostCaller(destination, s.warnOf))
	if err != nil {
		return nil, nil, err
	}
	from, errFrom := s.withPair(source)
	to, errTo := s.WithTarget(destination)
	if err := cmp.Or(errFrom, errTo); err != nil { // neither client has a connection yet
		return nil, nil, err
	}
	return from, to, nil
}
