package membership

import (
	"crypto/x509"

	"meridian/cluster/authority"
	"meridian/cluster/internal/clusterpb"
	"meridian/cluster/roster"
)

// Certified is what a member has answered when it was to look at its certificates.
type Certified struct {
	ID        string
	Node, API *x509.Certificate // nil: not known, or none
	Error     string            // why they may not be new

	response *clusterpb.CertifyResponse // nil: none
}

// Import says how an authority is brought in.
type Import struct {
	Authority      *authority.Authority
	Nodes, API     bool // what it is for
	ClientsTrustIt bool // so it need not be vouched for by the one that the API has now
	DryRun         bool
}

// checkImportable refuses an import for a member's sake. The first needs all of them: one that is away could not come back.
func (c *Certified) checkImportable(first bool, problem string) error {
	switch {
	case first && c.Node == nil:
		return roster.Refuse("the first authority comes in while all members serve, and %s does not (%s): start it, or meridian cluster remove %[1]s", c.ID, c.Error)
	case problem != "":
		return roster.Refuse("%s could not renew its certificate: %s", c.ID, problem)
	}
	return nil
}
