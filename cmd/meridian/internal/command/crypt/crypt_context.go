package crypt

import (
	"context"

	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/kms"
)

// decryptContext returns the encryption context of a single decryption in JSON. It returns "" and no error if only the
// former reading of --context is valid.
func decryptContext(pairs []string, readings *cli.ContextReadings) (string, error) {
	if err := readings.Err(); err != nil {
		if readings.Former() != nil {
			return "", nil
		}
		return "", err
	}
	return cli.ContextJSON(pairs)
}

// sendWithEitherContext is like sendWithFailover, but tries the former reading of --context once if the current one may
// have caused a failure. readings is nil if the context does not come from that flag.
func (r decryptRequest) sendWithEitherContext(
	ctx context.Context, s *cli.Session, failover *cli.Failover, readings *cli.ContextReadings,
) (kms.CryptoResult, error) {
	if readings == nil || readings.Former() == nil {
		return r.sendWithFailover(ctx, s, failover)
	}
	firstErr := readings.Err()
	if firstErr == nil {
		result, err := r.sendWithFailover(ctx, s, failover)
		if !cli.MayBeWrongContext(err) {
			return result, err
		}
		firstErr = err
	}
	var err error
	r.context, err = cli.ContextJSON(readings.Former())
	if err != nil {
		return kms.CryptoResult{}, err
	}
	readings.UsesFormer = true
	result, err := r.sendWithFailover(ctx, s, failover)
	switch {
	case err == nil:
		s.WarnAlways("The ciphertext decrypts only with --context read as one NAME=VALUE pair, as up to 0.8.0. "+
			"Other commands need %s", readings.FormerSpelling())
	case cli.MayBeWrongContext(err):
		err = clierr.Wrap(firstErr, "--context failed both as JSON and as one NAME=VALUE pair, its reading up to 0.8.0: ")
	}
	return result, err
}
