package cli

import (
	"context"
	"path/filepath"
	"slices"
	"strings"

	"meridian/cmd/meridian/internal/kms"
	"meridian/cmd/meridian/internal/target"
)

// OwnAccessKey returns the access key with which the session signs, and asks the region whose it is.
func (s *Session) OwnAccessKey(ctx context.Context) (target.StoredAccessKey, error) {
	own := kms.Credentials{AccessKeyID: s.Target.AccessKeyID, AccessKeySecret: string(s.Target.Secret)}
	key := target.StoredAccessKey{Credentials: own}
	caller, _, err := s.CallerIdentity(ctx)
	switch {
	case err != nil:
		return target.StoredAccessKey{}, err
	case caller.IdentityType == "RAMUser":
		_, key.User, _ = strings.Cut(caller.ARN, ":user/")
	default:
		key.Root = true
	}
	return key, nil
}

// ConnectionInfo returns what another host needs in order to call the session's region, except for an access key. The
// endpoints are those of UpdatedEndpoints, or the target's own if the caller may not list the members.
func (s *Session) ConnectionInfo(ctx context.Context) (*target.ReadyRegion, error) {
	caller, info, err := s.CallerIdentity(ctx)
	if err != nil {
		return nil, err
	}
	t := s.Target
	r := &target.ReadyRegion{ID: info.Region, Account: caller.AccountID, Endpoints: t.Advertised(t.Endpoints...)}
	trusted, err := t.TrustedCAs()
	if err != nil {
		return nil, err
	}
	r.CA = trusted
	endpoints, err := s.UpdatedEndpoints(ctx)
	switch {
	case err == nil:
		r.Endpoints = endpoints
		if r.CA, err = s.updatedCA(ctx, trusted); err != nil {
			return nil, err
		}
	case !IsPermissionDenied(err):
		return nil, err
	case t.Login != nil:
		s.WarnAlways("you lack meridian:DescribeCluster, so the output has the nodes and the CA of your file from " +
			"meridian user login-settings, which may be out of date")
	}
	if t.CAFile == "" || r.CA != trusted {
		return r, nil
	}
	r.CAFile, err = filepath.Abs(t.CAFile)
	return r, err
}

// RegionDescriptor asks the session's region for its descriptor. The result has only TLS endpoints and no access key.
// Its CA is the one that this session trusts, unless the region has replaced that.
func (s *Session) RegionDescriptor(ctx context.Context) (*kms.RegionDescriptor, error) {
	key, _, err := s.GetTransportKey(ctx)
	if err != nil {
		return nil, err
	}
	endpoints, err := s.Target.CurrentEndpoints(ctx, &s.Client)
	if err != nil {
		return nil, err
	}
	ca, err := s.Target.TrustedCAs()
	if err == nil {
		ca, err = s.updatedCA(ctx, ca)
	}
	return &kms.RegionDescriptor{
		ID:           key.RegionID,
		Endpoints:    slices.DeleteFunc(endpoints, target.LacksTLS),
		TransportKey: key.Fingerprint,
		CA:           ca,
	}, err
}
