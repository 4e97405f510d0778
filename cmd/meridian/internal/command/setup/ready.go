package setup

import (
	"crypto/tls"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"meridian/cluster/authority"
	"meridian/cluster/transport"
	"meridian/cmd/meridian/internal/cli"
)

// pair is a key as PEM, with its certificates if they came ready.
type pair struct {
	shown      tls.Certificate
	chain, key []byte
}

func readPair(use, certFile, keyFile string) (p pair, err error) {
	if certFile == "" || keyFile == "" {
		return p, cli.UsageError("--%s-cert and --%[1]s-key go together", use)
	}
	p.shown, err = transport.LoadPair(certFile, keyFile)
	if err == nil && time.Now().After(p.shown.Leaf.NotAfter) {
		err = fmt.Errorf("%s has run out: have a new one made, or set this host's clock", certFile)
	}
	if err != nil {
		return p, cli.UsageError("--%s-cert: %w", use, err)
	}
	p.chain, p.key, err = authority.EncodePair(p.shown)
	return p, err
}

// readyAPI are the files of a certificate for the API that the region does not issue.
type readyAPI struct{ cert, key, ca string }

func (r *readyAPI) addFlags(c *cobra.Command) {
	f := c.Flags()
	f.StringVar(&r.cert, "api-cert", "", "PEM `FILE` with a ready certificate for the API")
	f.StringVar(&r.key, "api-key", "", "PEM `FILE` with its key")
	f.StringVar(&r.ca, "api-ca", "", "PEM `FILE` with its authority, for the command line on this host")
}

// authority is that of --api-ca, nil without.
func (r *readyAPI) authority() ([]byte, error) {
	if r.ca == "" {
		return nil, nil
	}
	roots, err := authority.ReadFile(r.ca)
	return authority.Encode(roots...), err
}
