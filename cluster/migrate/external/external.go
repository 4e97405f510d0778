// Package external has the key services that rows can move in from: the transit secrets engine of Vault or OpenBao,
// and AWS KMS. Each is a [remote.Source], and finds its address and credentials as that service's own tools do.
package external

import (
	"context"
	"errors"
	"net/netip"
	"net/url"
	"strings"
	"time"

	"meridian/cluster/migrate/remote"
	"meridian/cluster/migrate/rowfile"
)

// Config says which source to open.
type Config struct {
	// Name is vault:MOUNT/KEY or aws:REGION.
	Name string
	// Timeout limits each attempt of a call.
	Timeout time.Duration
	// InstanceMetadata allows AWS's SDK to ask EC2's instance metadata service for credentials.
	InstanceMetadata bool
	// Warn prints a warning about the connection, and WarnOfMove one about the rows' new ciphertexts. They may be
	// called on any goroutine.
	Warn, WarnOfMove func(format string, args ...any)
}

// Source is a [remote.Source] as [Open] has set it up from the environment.
type Source interface {
	remote.Source
	// Address tells this installation of the service from another one, whose keys may have the same names.
	Address() string
	// Describe says which endpoint and credentials are in use. It reveals no secret.
	Describe() string
	// Check makes sure that the source responds to these credentials, as far as that is possible without a row.
	Check(ctx context.Context) error
	// IsCredential reports whether an environment variable holds or leads to credentials for this kind of source.
	IsCredential(name, value string) bool
}

// maxIdleConnections lets each concurrent call of a run keep its connection.
const maxIdleConnections = 1024

// EnvelopeAdvice ends the error for a value that may hold the source's ciphertext inside another format.
const EnvelopeAdvice = "envelopes of the AWS Encryption SDK, Tink, SOPS and the S3 or DynamoDB encryption clients " +
	"cannot move (docs/guides/move-in.md)"

// ErrNotConfigured means that the environment names no address or no credentials.
var ErrNotConfigured = errors.New("the source is not configured")

// Open returns the source that cfg names. It does not call the source, but may call a provider of credentials.
func Open(ctx context.Context, cfg Config) (Source, error) {
	if region, ok := strings.CutPrefix(cfg.Name, rowfile.AWSPrefix); ok {
		return openAWS(ctx, cfg, region)
	}
	return openVault(cfg, strings.TrimPrefix(cfg.Name, rowfile.VaultPrefix))
}

// parseEndpoint checks the address of a source, and warns if plaintexts would cross a network unencrypted.
func parseEndpoint(cfg Config, address string) (*url.URL, error) {
	u, err := url.Parse(address)
	if err != nil || u.Host == "" || u.User != nil || u.Scheme != "https" && u.Scheme != "http" {
		return nil, errors.New("the address must be a URL without a password, such as https://HOST:PORT")
	}
	ip, _ := netip.ParseAddr(u.Hostname()) // a name is not a loopback address
	if u.Scheme == "http" && !ip.IsLoopback() && u.Hostname() != "localhost" {
		cfg.Warn("%s does not use TLS, so the credentials and the plaintexts cross the network unencrypted.", address)
	}
	return u, nil
}
