package remote

import (
	"context"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/subtle"
	"crypto/x509"
	"encoding/base64"
	"fmt"

	"golang.org/x/sync/errgroup"

	"meridian/cluster/migrate"
	"meridian/cluster/migrate/rowfile"
	"meridian/cluster/protocol"
	"meridian/crypto"
)

// Verify has both regions export the data keys under an ephemeral RSA key, so both must allow exports to any public
// key. Each worker decrypts one pair at a time in this process's memory, compares it and wipes it.
func (s *Standard) Verify(
	ctx context.Context, pairs migrate.Pairs, choose func() bool, workers int,
) (*Verification, error) {
	pair, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		return nil, err
	}
	der, err := x509.MarshalPKIXPublicKey(pair.Public())
	if err != nil {
		return nil, err
	}
	v := &standardVerifier{method: s, pair: pair, public: base64.StdEncoding.EncodeToString(der)}
	v.verifyCollector = verifyCollector{sideOf: s.sideOf, decrypt: v.decryptEach}
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(max(workers, 1))
	readErr := v.forEachMoved(ctx, pairs, choose, func(before, after *rowfile.Row) error {
		group.Go(func() error { return v.compare(ctx, before, after) })
		return ctx.Err()
	})
	return v.finish(group, readErr)
}

type standardVerifier struct {
	verifyCollector
	method *Standard
	pair   *rsa.PrivateKey
	public string
}

// compare fetches the data keys of a row's old and new blob and records whether they are equal.
func (v *standardVerifier) compare(ctx context.Context, before, after *rowfile.Row) error {
	if err := v.method.from.AwaitRate(ctx, 1); err != nil {
		return err
	}
	oldKey, rowErr, err := v.fetchDataKey(ctx, v.method.from, before)
	defer oldKey.Wipe()
	var newKey crypto.Secret
	if rowErr == nil && err == nil {
		newKey, rowErr, err = v.fetchDataKey(ctx, v.method.to, after)
	}
	defer newKey.Wipe()
	if err != nil {
		return err
	}
	if rowErr == nil && subtle.ConstantTimeCompare(oldKey, newKey) != 1 {
		rowErr = errDiffers()
	}
	return v.recordComparison(before, rowErr)
}

// decryptEach has a region decrypt rows, by asking it to export their data keys. It returns an error or nil for each.
func (v *standardVerifier) decryptEach(
	ctx context.Context, s side, rows []*rowfile.Row,
) ([]*rowfile.RowError, error) {
	r := v.method.to
	if s == sideSource {
		r = v.method.from
	}
	rejected := make([]*rowfile.RowError, len(rows))
	calls, ctx := errgroup.WithContext(ctx)
	calls.SetLimit(migrate.DefaultParallel)
	for i, row := range rows {
		calls.Go(func() (err error) {
			err = r.Call(ctx, protocol.ActionExportDataKey, exportParams(row, v.public), nil)
			rejected[i], err = SplitRowError(err)
			return err
		})
	}
	if err := calls.Wait(); err != nil {
		return nil, err
	}
	return rejected, nil
}

// fetchDataKey has a region export a row's data key under the ephemeral key, and decrypts it. The caller must wipe the
// result.
func (v *standardVerifier) fetchDataKey(
	ctx context.Context, r *Region, row *rowfile.Row,
) (crypto.Secret, *rowfile.RowError, error) {
	var exported struct{ ExportedDataKey string }
	err := r.Call(ctx, protocol.ActionExportDataKey, exportParams(row, v.public), &exported)
	if rowErr, err := SplitRowError(err); rowErr != nil || err != nil {
		return nil, rowErr, err
	}
	ciphertext, err := base64.StdEncoding.DecodeString(exported.ExportedDataKey)
	if err != nil {
		return nil, nil, fmt.Errorf("%s: ExportDataKey returned invalid Base64", r.ID)
	}
	dataKey, err := rsa.DecryptOAEP(sha256.New(), nil, v.pair, ciphertext, nil)
	if err != nil {
		return nil, nil, fmt.Errorf("%s: cannot decrypt the data key that ExportDataKey returned", r.ID)
	}
	return dataKey, nil, nil
}
