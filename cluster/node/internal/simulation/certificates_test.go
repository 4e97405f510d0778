package simulation

import (
	"bytes"
	"crypto/x509"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"meridian/cluster/membership/authority"
	"meridian/cluster/node"
	"meridian/cluster/protocol"
)

const day = 24 * time.Hour

func (r *region) externalCA() *authority.CA {
	a, err := authority.New("company", time.Now())
	r.must(err)
	return a
}

func (r *region) importCA(at *simNode, a *authority.CA) error {
	_, err := at.members().ImportCA(r.Context(), node.CAImport{Authority: a, Nodes: true, API: r.voters == nil})
	return err
}

func (r *region) certificates(file string) []*x509.Certificate {
	r.Helper()
	certs, err := authority.ReadFile(r.file(file))
	r.must(err)
	return certs
}

// awaitFresh waits until each node has a certificate that was issued today and chains to the given root CA. The
// certificate's file is named with the node's id and the suffix.
func (r *region) awaitFresh(suffix string, root *x509.Certificate) {
	r.Helper()
	for _, n := range r.nodes {
		r.await("a fresh "+n.id+suffix, func() bool {
			shown := r.certificates(n.id + suffix)
			_, err := shown[0].Verify(x509.VerifyOptions{Roots: authority.Pool(root), Intermediates: authority.Pool(shown[1:]...)})
			return err == nil && time.Until(shown[0].NotAfter).Round(day) == 90*day
		})
	}
}

// All certificates expire while the hosts are off, and one node loses its state. The nodes must still accept each
// other, with a warning, and renew their certificates.
func TestAllHostsOffFor100Days(t *testing.T) {
	simulate(t, byInit, func(r *region) {
		n1, _, n3 := r.grownToThree()
		nodes, api := r.certificates("n1-nodes.crt")[0], r.certificates("n1-ca.crt")[0]
		r.write(n1)
		r.kill(r.nodes...)
		time.Sleep(100 * day)
		r.must(os.Remove(filepath.Join(n3.dir, "state.db")))
		r.start(r.nodes...)
		r.awaitFresh(".crt", nodes)
		r.awaitFresh("-api.crt", api)
		if !strings.Contains(r.log(), "has expired; the node is accepted") {
			r.Error("no node has logged a warning about the expired certificates")
		}
	})
}

// A certificate is renewed when it has 30 days left. The node starts 20 seconds before that moment. It must renew the
// certificate after that moment, and not before.
func TestCertificatesAreRenewedWhileTheNodeRuns(t *testing.T) {
	simulate(t, byInit, func(r *region) {
		n1, first := r.nodes[0], r.certificates("n1.crt")[0]
		r.kill(n1)
		time.Sleep(time.Until(first.NotAfter) - 30*day - 20*time.Second)
		r.start(n1)
		r.advance(15 * time.Second)
		if !r.certificates("n1.crt")[0].Equal(first) {
			r.Error("the certificate was renewed more than 30 days before its expiry")
		}
		r.awaitFresh(".crt", r.certificates("n1-nodes.crt")[0])
	})
}

// While a node is down, the region gets a new CA and a new leader that the node has never seen. The node must still be
// able to come back, and all nodes must get certificates from the new CA. Clients that trust only the old CA must be
// able to verify the new API certificates. The CA's key must not be stored in plaintext.
func TestCAIsRotatedWhileANodeIsDown(t *testing.T) {
	simulate(t, byInit, func(r *region) {
		n1, n2, away := r.grownToThree()
		old, company := r.certificates("n1-ca.crt")[0], r.externalCA()
		r.kill(away)
		r.must(r.importCA(n2, company))
		n4 := r.grow(n1, "n4")[0] // The stopped node knows neither n4's key nor the CA of n4's certificate.
		_, err := n1.members().TransferLeader(r.Context(), n4.id, false)
		r.must(err)
		r.start(away)
		r.awaitFresh(".crt", company.Root())
		r.awaitFresh("-api.crt", company.Root())
		r.awaitFresh("-api.crt", old)

		key, err := company.Key()
		r.must(err)
		for _, file := range []string{"state.db", "raft.db"} {
			data, err := os.ReadFile(filepath.Join(n1.dir, file))
			r.must(err)
			if bytes.Contains(data, key[:100]) || bytes.Contains(data, []byte("PRIVATE KEY")) {
				r.Errorf("%s contains the CA's private key in plaintext", file)
			}
		}
	})
}

// A region with manually issued certificates has no CA, so it rejects a host that joins without a certificate.
// Importing a CA needs all members to be up. Afterwards the region issues certificates, and the host can join.
func TestRegionWithManualCertificatesCanImportACA(t *testing.T) {
	simulate(t, 3, func(r *region) {
		leader, second, third := r.leaderAndFollowers()
		company := r.externalCA()
		_, err := r.requestJoin(r.newHost("n4"), r.token(second))
		r.checkRejected(err, "does not issue certificates: pass --node-cert")
		r.kill(third)
		r.checkRejected(r.importCA(second, company), "all members to be serving, and "+third.id+" is not")
		r.start(third)
		r.awaitService(third)
		r.await(second.id+" has reconnected to "+third.id, func() bool {
			all, err := second.open.Load().Members(r.Context())
			return err == nil && !slices.ContainsFunc(all, func(m protocol.MemberStatus) bool { return m.Status == nil })
		})
		r.must(r.importCA(second, company))
		r.awaitFresh(".crt", company.Root())
		r.grow(leader, "n4")
		r.restart(r.nodes...)
	})
}

// trusts reports whether the CA file of a node's host has exactly these roots.
func (r *region) trusts(n *simNode, roots ...*x509.Certificate) bool {
	return slices.EqualFunc(r.certificates(n.id+"-ca.crt"), roots, (*x509.Certificate).Equal)
}

// The hosts print their CA files into the clients' settings, so a replaced root must leave those files at once.
func TestImportDropsThePreviousRootFromEveryHost(t *testing.T) {
	simulate(t, byInit, func(r *region) {
		_, n2, _ := r.grownToThree()
		company := r.externalCA()
		r.must(r.importCA(n2, company))
		for _, n := range r.nodes {
			if !r.trusts(n, company.Root()) {
				r.Errorf("%s trusts %d roots after the import, want only the new one", n.id, len(r.certificates(n.id+"-ca.crt")))
			}
		}
	})
}

// A node that was down during an import still has a certificate of the previous root.
func TestPreviousRootStaysUntilTheLastNodeHasSwitched(t *testing.T) {
	for name, end := range map[string]func(r *region, away *simNode){
		"the node returns": func(r *region, away *simNode) { r.start(away) },
		"an hour passes": func(r *region, _ *simNode) {
			r.kill(r.nodes[:2]...) // Simulating an hour of running nodes is slow.
			time.Sleep(time.Hour)
			r.start(r.nodes[:2]...)
		},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, byInit, func(r *region) {
				n1, n2, away := r.grownToThree()
				old := r.certificates("n1-ca.crt")[0]
				company := r.externalCA()
				r.kill(away)
				r.must(r.importCA(n2, company))
				r.advance(25 * time.Second)
				if !r.trusts(n1, company.Root(), old) {
					r.Error("n1 does not trust both roots while a node is down")
				}
				view, err := n1.members().View(r.Context())
				r.must(err)
				if root, _, err := view.RootChange(); root != nil || err != nil {
					r.Errorf("RootChange returned %q and %v while a node is down, want nothing", root, err)
				}
				end(r, away)
				r.await("n1 trusts only the new root", func() bool { return r.trusts(n1, company.Root()) })
			})
		})
	}
}
