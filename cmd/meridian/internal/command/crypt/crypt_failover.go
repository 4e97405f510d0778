package crypt

import (
	"context"
	"encoding/base64"
	"errors"

	"meridian/cluster/api/client"
	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/kms"
)

// decryptRequest is the work of `meridian decrypt`, independently of the region that does it.
type decryptRequest struct {
	blob       []byte
	context    string // in JSON
	asymmetric asymmetricFlags
	dryRun     bool
}

// send decrypts in the session's region. The caller wipes the result's Plaintext.
func (r decryptRequest) send(ctx context.Context, s *cli.Session) (kms.CryptoResult, error) {
	ciphertext := base64.StdEncoding.EncodeToString(r.blob)
	request := kms.DecryptRequest{CiphertextBlob: ciphertext, EncryptionContext: r.context, DryRun: r.dryRun}
	if r.asymmetric.selectsAsymmetricKey(r.blob) {
		return r.asymmetric.decrypt(ctx, s, request)
	}
	if err := r.asymmetric.checkSymmetricKey(ctx, s, r.blob); err != nil {
		return kms.CryptoResult{}, err
	}
	return s.Decrypt(ctx, request)
}

// sendWithFailover is like send, but starts again in the failover region, unless that is nil, if the session's region
// is unreachable. It does not use client.Config.Failover, because the lookups of an asymmetric key's algorithm and
// versions have to fail over too. A dry run that succeeds in the first region is repeated in the second, to find a
// missing replica or a wrong access key before an outage.
func (r decryptRequest) sendWithFailover(
	ctx context.Context, s *cli.Session, failover *cli.Failover,
) (kms.CryptoResult, error) {
	result, firstErr := r.send(ctx, s)
	if failover == nil {
		return result, firstErr
	}
	inReplica := r
	inReplica.asymmetric.key = cli.WithoutRegion(r.asymmetric.key)
	if r.dryRun && firstErr == nil {
		if _, err := inReplica.send(ctx, failover.Session); err != nil {
			return result, clierr.Wrap(err, "%s would decrypt, but the failover region %s would not: ",
				failover.First, failover.ID)
		}
	}
	if !errors.Is(firstErr, client.ErrUnreachable) {
		return result, firstErr
	}
	result, err := inReplica.send(ctx, failover.Session)
	if err != nil && ctx.Err() == nil { // the first region may only have lost one connection attempt
		if again, errAgain := r.send(ctx, s); !errors.Is(errAgain, client.ErrUnreachable) {
			return again, errAgain
		}
	}
	if err != nil {
		return result, clierr.Wrap(err, "%s is unreachable (%v), and the failover region %s also failed: ",
			failover.First, firstErr, failover.ID)
	}
	s.Warn("Warning: %s is unreachable, so the failover region %s served the request. See %s",
		failover.First, failover.ID, protocol.LostRegionPage)
	return result, nil
}
