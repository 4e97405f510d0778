package setup

import (
	"crypto/tls"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"meridian/cluster/membership/authority"
	"meridian/cluster/membership/transport"
	"meridian/cmd/meridian/internal/cli/clierr"
)

// keyPair is a private key with its certificate. chainPEM is nil unless the operator supplied the certificate.
type keyPair struct {
	tlsCert          tls.Certificate
	chainPEM, keyPEM []byte
}

// readKeyPair reads the files of --USE-cert and --USE-key, and rejects an expired certificate.
func readKeyPair(use, certFile, keyFile string) (p keyPair, err error) {
	if certFile == "" || keyFile == "" {
		return p, clierr.UsageError("--%s-cert and --%[1]s-key must be used together", use)
	}
	p.tlsCert, err = transport.LoadPair(certFile, keyFile)
	if err == nil && time.Now().After(p.tlsCert.Leaf.NotAfter) {
		err = fmt.Errorf("%s has expired: get a new certificate, or correct this host's clock", certFile)
	}
	if err != nil {
		return p, clierr.UsageError("--%s-cert: %w", use, err)
	}
	p.chainPEM, p.keyPEM, err = authority.EncodePair(p.tlsCert)
	return p, err
}

// apiCertFlags names the files of an API certificate that the operator supplies instead of having the region issue one.
type apiCertFlags struct{ cert, key, ca string }

func (a *apiCertFlags) addFlags(c *cobra.Command) {
	f := c.Flags()
	f.StringVar(&a.cert, "api-cert", "", "PEM `FILE` with an existing certificate for the API")
	f.StringVar(&a.key, "api-key", "", "PEM `FILE` with the private key for --api-cert")
	f.StringVar(&a.ca, "api-ca", "", "PEM `FILE` with the CA of --api-cert, for CLI commands on this host")
}

// readCA returns the PEM certificates in the --api-ca file, or nil if the flag is not set.
func (a *apiCertFlags) readCA() ([]byte, error) {
	if a.ca == "" {
		return nil, nil
	}
	roots, err := authority.ReadFile(a.ca)
	return authority.Encode(roots...), err
}
