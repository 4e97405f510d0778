package cli

import (
	"context"

	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/kms"
)

// PartnerWithDefaultKey returns the id of the region's partner if alias/default names k there, or else "". It resolves
// that alias's ARN, because DescribePair needs another permission, and waits for the partner.
func (s *Session) PartnerWithDefaultKey(ctx context.Context, k kms.Key) (string, error) {
	if !k.Pairing.IsPaired() {
		return "", nil
	}
	names, err := s.RegionNames(ctx)
	partner := names.Partner
	if err != nil || partner.RegionID == "" {
		return "", err
	}
	arn := awsARN{region: partner.RegionID, account: partner.AccountID, resource: protocol.FirstAlias}
	found, err := s.Probe().Describe(ctx, arn.native())
	switch {
	case IsPermissionDenied(err), clierr.ExitCode(err) == clierr.ExitNotFound:
		return "", nil // it is not k, which the caller can describe
	case kms.HasErrorCode(err, protocol.CodeInvalidParameterWrongRegion): // the partner shares no default key
		return "", nil
	case err != nil, found.ID != k.ID:
		return "", err
	}
	return partner.RegionID, nil
}

// WarnOfPartnerDefault warns before a deletion if the key is the partner's default key, which its aliases in
// this region do not show.
func (s *Session) WarnOfPartnerDefault(ctx context.Context, k kms.Key) {
	partner, err := s.PartnerWithDefaultKey(ctx, k)
	if err != nil {
		s.WarnAlways("could not check whether key %s is %s in the partner: %v", k.ID, protocol.FirstAlias, err)
	} else if partner != "" {
		s.WarnAlways("key %s is %s in %s. That alias stops working when the key is deleted there.",
			k.ID, protocol.FirstAlias, partner)
	}
}
