package target

import (
	"errors"
	"io/fs"
	"time"

	"meridian/cluster/membership/authority"
	"meridian/cmd/meridian/internal/cli/cliout"
)

// NewRootAdvice says what an operator must do after replacing the API's root CA.
const NewRootAdvice = "Give every client the new root, and repeat meridian region pair or region trust with each " +
	"region that calls this one"

// PinExpiredHostCertificate lets the target reach this host's node although its API certificate, or a CA above it, has
// expired. The target then trusts no CA, but only the certificate in the node's own file, so the server must still
// prove that it has the node's private key. Other targets stay unchanged.
func (t *Target) PinExpiredHostCertificate(p *cliout.Printer, now time.Time) error {
	if !t.IsHostNode() || len(t.host.ca) == 0 {
		return nil
	}
	path := t.host.Listen.API.TLS.Cert
	chain, err := authority.ReadFile(path)
	if errors.Is(err, fs.ErrPermission) { // the caller has its own access key, and verifies the node like any client
		return nil
	}
	if err != nil { // the node keeps its previous certificate, which may be valid
		p.WarnAlways("cannot check the API certificate of this host's node: %v", err)
		return nil
	}
	trusted, err := authority.Decode(t.host.ca)
	if err != nil {
		return hostError(err)
	}
	leaf := chain[0]
	end := authority.Earlier(leaf.NotAfter, authority.IssuersEnd(chain, trusted))
	if !now.After(end) {
		return nil
	}
	t.CA = authority.Encode(leaf)
	t.OnlyCA = true
	t.VerifyAt = leaf.NotAfter
	p.WarnAlways("the node's API certificate expired on %s, so this command accepts only the certificate in %s. "+
		"If the next CA has a new root, clients and other regions fail until they trust it",
		cliout.FormatTime(end), path)
	return nil
}
