package remote

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"regexp"
	"strings"

	"meridian/cluster/api/client"
	"meridian/cluster/migrate/journal"
	"meridian/cluster/migrate/rowfile"
	"meridian/cluster/protocol"
	"meridian/crypto"
)

// Plaintext transfers rows by calling Decrypt in the source and Encrypt in the destination, so each data key is briefly
// in this process's memory. It needs neither a transport key nor permission to export, and carries any plaintext that
// the destination accepts. This package wipes its own buffers, but not the copies made by the runtime, HTTP and TLS.
type Plaintext struct {
	*router
	// PlanDecrypts allows a plan to decrypt a sample of the rows. Otherwise the plan checks no encryption context.
	PlanDecrypts bool
}

// NewPlaintext returns the plaintext method between two regions.
func NewPlaintext(from, to *Region, mapping Mapping) *Plaintext {
	p := &Plaintext{router: newRouter(from, to, mapping)}
	p.allowsText = true
	return p
}

// BatchSize returns 1: each row needs its own calls.
func (p *Plaintext) BatchSize() int { return 1 }

// Move transfers the rows and returns an outcome for each.
func (p *Plaintext) Move(ctx context.Context, rows []*rowfile.Row) ([]rowfile.Outcome, error) {
	return moveEach(ctx, rows, p.router, p)
}

// exportKey has the source decrypt a row's blob. The caller must wipe the plaintext.
func (p *Plaintext) exportKey(ctx context.Context, row *rowfile.Row) (exportedKey, *rowfile.RowError, error) {
	var decrypted struct {
		Plaintext           client.Plaintext
		KeyId, KeyVersionId string
	}
	err := p.from.Call(ctx, protocol.ActionDecrypt, decryptParams(row), &decrypted)
	rowErr, err := SplitRowError(err)
	if err == nil && rowErr == nil && len(decrypted.Plaintext) == 0 {
		err = fmt.Errorf("%s: Decrypt returned no plaintext", p.from.ID)
	}
	return exportedKey{
		plaintext: crypto.Secret(decrypted.Plaintext), key: decrypted.KeyId, version: decrypted.KeyVersionId,
	}, rowErr, err
}

// decryptParams returns the parameters of the Decrypt call for a row.
func decryptParams(row *rowfile.Row) map[string]string {
	return map[string]string{
		"CiphertextBlob": base64.StdEncoding.EncodeToString(row.Blob), "EncryptionContext": contextParam(row.Context),
	}
}

// encryptParams returns the parameters of the Encrypt call for a row.
func encryptParams(row *rowfile.Row, target string, plaintext string) map[string]string {
	return map[string]string{
		"KeyId": target, "Plaintext": plaintext, "EncryptionContext": contextParam(row.TargetContext()),
	}
}

// wrapKey has the destination encrypt a data key. Its errors never contain the data key.
func (p *Plaintext) wrapKey(
	ctx context.Context, row *rowfile.Row, target string, o exportedKey,
) (wrappedKey, *rowfile.RowError, error) {
	var resp client.EncryptResponse
	err := p.to.callSecret(
		ctx, protocol.ActionEncrypt, encryptParams(row, target, client.Plaintext(o.plaintext).Param()), &resp,
	)
	if rowErr, err := SplitRowError(err); rowErr != nil || err != nil {
		return wrappedKey{}, rowErr, err
	}
	if len(resp.CiphertextBlob) == 0 {
		return wrappedKey{}, nil, fmt.Errorf("%s: Encrypt returned no ciphertext", p.to.ID)
	}
	return wrappedKey{blob: resp.CiphertextBlob, key: resp.KeyID, version: resp.KeyVersionID}, nil, nil
}

// callSecret is like Call for a request that contains a plaintext. A failure response might echo the plaintext, so only
// its status and code are kept.
func (r *Region) callSecret(ctx context.Context, action string, params map[string]string, out any) error {
	return r.retry(ctx, func(c *client.Client) (client.Response, error) {
		resp, err := c.Call(ctx, action, params, out)
		clear(resp.Body)
		if err != nil {
			resp.RequestID = ""
		}
		return resp, redactError(err, params["Plaintext"])
	})
}

// redactError replaces the message of an API error, which might echo the plaintext in any encoding. It keeps the error
// code only if that looks like a code and does not contain the plaintext. Other errors are returned unchanged.
func redactError(err error, plaintext string) error {
	var apiErr *client.Error
	if !errors.As(err, &apiErr) {
		return err
	}
	clean := client.Error{Status: apiErr.Status, Code: apiErr.Code, Endpoint: apiErr.Endpoint,
		Message: "the region rejected the request; its message is hidden because it may contain the plaintext"}
	if !errorCodePattern.MatchString(clean.Code) || strings.Contains(clean.Code, plaintext) {
		clean.Code = "NotShown"
	}
	return fmt.Errorf("encrypting: %w", &clean)
}

// errorCodePattern matches well-formed API error codes.
var errorCodePattern = regexp.MustCompile(`^[A-Z][A-Za-z]{2,40}(\.[A-Z][A-Za-z]{2,40}){0,3}$`)

// Plan is like [Standard.Plan] for the plaintext method.
func (p *Plaintext) Plan(ctx context.Context, rows rowfile.Format, each func(journal.Failure) error) (*Plan, error) {
	return planRows(ctx, p, p.router, rows, each)
}

// dryRunSource checks by a dry run that the source would decrypt the row's blob.
func (p *Plaintext) dryRunSource(ctx context.Context, row *rowfile.Row, _ route) error {
	return p.from.dryRun(ctx, protocol.ActionDecrypt, decryptParams(row))
}

// dryRunDestination checks by a dry run, with an all-zero data key, that the destination would encrypt the row.
func (p *Plaintext) dryRunDestination(ctx context.Context, row *rowfile.Row, rt route) error {
	return p.to.dryRun(ctx, protocol.ActionEncrypt, encryptParams(
		row, rt.target, base64.StdEncoding.EncodeToString(make([]byte, 32)),
	))
}
