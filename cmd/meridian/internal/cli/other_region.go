package cli

import (
	"cmp"
	"context"
	"slices"
)

// This file opens sessions for a command's further regions. The caller closes the client of each.

func (v *APICommand) resolverOf(s *Session) resolver {
	return resolver{ClientFlags: &v.Flags, in: s.In, isOffline: s.Explain}
}

// OtherRegion returns a copy of s that calls the region with this id.
func (v *APICommand) OtherRegion(ctx context.Context, s *Session, id string) (*Session, error) {
	t, err := v.resolverOf(s).other(ctx, s.Target, id, asDestination)
	if err == nil {
		err = v.Flags.checkHostCaller(t, s.warnOf)
	}
	if err != nil {
		return nil, err
	}
	return s.WithTarget(t)
}

// OtherRegionAsCaller is like OtherRegion, but always signs as s does.
func (v *APICommand) OtherRegionAsCaller(ctx context.Context, s *Session, id string) (*Session, error) {
	t, err := v.resolverOf(s).other(ctx, s.Target, id, asCaller)
	if err != nil {
		return nil, err
	}
	t.copyCredentials(s.Target)
	return s.WithTarget(t)
}

// OpenTransfer returns the sessions that decrypt in one region and encrypt in another. The source is the region of
// --region, --endpoint or a named login, or else sourceID, from a ciphertext's header. It fails over to its partner.
func (v *APICommand) OpenTransfer(ctx context.Context, s *Session, sourceID, toID string) (from, to *Session, _ error) {
	own := *s.Target
	isUnlisted := own.File != nil && !slices.Contains(own.UnusedRegions(), sourceID) && !own.IsInPair(sourceID)
	leavesNamedLogin := Getenv(LoginVariable) != "" && own.locatedBy != nil && !own.IsInPair(sourceID)
	if v.Flags.Region != "" || len(v.Flags.Endpoints) > 0 || isUnlisted || leavesNamedLogin {
		sourceID = ""
	}
	r := v.resolverOf(s)
	if v.Flags.Region == "" {
		if err := r.prepareHome(ctx, &own, []string{sourceID, toID}); err != nil {
			return nil, nil, err
		}
	}
	source, err := r.other(ctx, &own, sourceID, asCaller)
	if err != nil {
		return nil, nil, err
	}
	destination, err := r.other(ctx, &own, toID, asDestination)
	if err != nil {
		return nil, nil, err
	}
	destination.Named = toID
	if err := cmp.Or(r.checkHostCaller(source, s.warnOf), r.checkHostCaller(destination, s.warnOf)); err != nil {
		return nil, nil, err
	}
	from, errFrom := s.withPair(source)
	to, errTo := s.WithTarget(destination)
	if err := cmp.Or(errFrom, errTo); err != nil { // neither client has a connection yet
		return nil, nil, err
	}
	return from, to, nil
}
