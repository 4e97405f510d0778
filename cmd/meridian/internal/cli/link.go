package cli

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"meridian/cluster/api/client"
	"meridian/cluster/api/protocol"
	"meridian/cmd/meridian/internal/cli/clierr"
)

// TrustRegion makes the session's region trust the region that d describes. A dry run that passes returns nil.
func (s *Session) TrustRegion(ctx context.Context, d RegionDescriptor, dryRun bool) error {
	_, err := s.CallMeridian(ctx, protocol.ActionTrustRegion, map[string]string{
		"Region":      d.ID,
		"Fingerprint": d.TransportKey,
		"Endpoints":   strings.Join(d.Endpoints, ","),
		"CA":          d.CA,
		"DryRun":      strconv.FormatBool(dryRun),
	}, nil)
	return IgnorePassedDryRun(err)
}

// IgnorePassedDryRun returns nil if err is the response to a dry run that has passed, and otherwise err.
func IgnorePassedDryRun(err error) error {
	if e, ok := errors.AsType[*client.Error](err); ok && e.Code == protocol.CodeDryRunOperationError {
		return nil
	}
	return err
}

// KeepLinkedKey returns d with the transport key that an existing link pins, if there is one. TrustRegion cannot change
// that key, so a caller that links again passes the result to TrustRegion, and LinkRegions then pins the new key.
func (t *Trust) KeepLinkedKey(d RegionDescriptor) RegionDescriptor {
	if t.IsLinked(d.ID) {
		d.TransportKey = t.Find(d.ID).TransportKey
	}
	return d
}

// LinkRegions links two regions that trust each other, with a new secret, and pins their current transport keys.
func LinkRegions(ctx context.Context, a, b *Session) error {
	keyA, err := a.transportKeyParams(ctx)
	if err != nil {
		return err
	}
	keyB, err := b.transportKeyParams(ctx)
	if err != nil {
		return err
	}
	first := struct{ Invitation string }{Placeholder("Invitation", protocol.ActionLinkRegion)}
	if _, err := a.CallMeridian(ctx, protocol.ActionLinkRegion, keyB, &first); err != nil {
		return clierr.Wrap(err, "region %s: ", keyA["Region"])
	}
	keyA["Invitation"] = first.Invitation
	if _, err := b.CallMeridian(ctx, protocol.ActionLinkRegion, keyA, nil); err != nil {
		return clierr.Wrap(err, "region %s: ", keyB["Region"])
	}
	return nil
}

// transportKeyParams returns the parameters with which LinkRegion in another region names the session's region.
func (s *Session) transportKeyParams(ctx context.Context) (map[string]string, error) {
	var key client.GetTransportKeyResponse
	if _, err := s.CallMeridian(ctx, protocol.ActionGetTransportKey, nil, &key); err != nil {
		return nil, err
	}
	if s.Explain {
		return map[string]string{
			"Region":              Placeholder("RegionId", protocol.ActionGetTransportKey),
			"PublicKey":           Placeholder("PublicKey", protocol.ActionGetTransportKey),
			"TransportKeyVersion": Placeholder("TransportKeyVersion", protocol.ActionGetTransportKey),
		}, nil
	}
	return map[string]string{
		"Region":              key.RegionID,
		"PublicKey":           base64.StdEncoding.EncodeToString(key.PublicKey),
		"TransportKeyVersion": fmt.Sprint(key.TransportKeyVersion),
	}, nil
}
