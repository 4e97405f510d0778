package recovery

import (
	"cmp"
	"context"
	"crypto"
	"fmt"
	"io"
	"slices"

	"meridian/cluster/backup"
	"meridian/cluster/membership/authority"
	"meridian/cluster/membership/join"
	"meridian/cluster/membership/roster"
	"meridian/cluster/node/internal/certs"
	"meridian/cluster/node/internal/datadir"
	"meridian/cluster/node/internal/provision"
	"meridian/cluster/protocol"
	"meridian/store"
	"meridian/store/storepb"
)

// RestoredName returns the id for the node on which a backup is restored, chosen as for a joining node. In a region
// that accepted a join secret, hosts keep their names, so a name that is taken gets a number.
func RestoredName(b *backup.Checked, a roster.Application) (string, error) {
	a.AnyName = a.AnyName || len(b.Roster.JoinSecret) > 0
	former := slices.Concat([]protocol.Peer{{ID: a.Former}}, b.Members, b.Sequel.Members)
	return formerMembership(b.Roster, former).FreeName(a)
}

// Restore is a plan to start a new region from a backup on this host. Nothing is written before Do.
type Restore struct {
	newRegion
	backup            *backup.Checked
	nodeCert, apiCert join.Issued
}

// PlanRestore plans a restore. It fails if a former member still responds or this host's clock is far behind the
// backup. apiKey is nil if the API has an externally issued certificate.
func PlanRestore(
	ctx context.Context, cfg Config, b *backup.Checked, nodeKey, apiKey crypto.PublicKey,
) (*Restore, error) {
	var addresses []string
	former := slices.Concat(b.Members, b.Sequel.Members)
	for _, m := range former {
		addresses = append(addresses, m.Address)
	}
	if seen := cfg.Dialer.Probe(ctx, slices.Compact(slices.Sorted(slices.Values(addresses)))); len(seen) > 0 {
		return nil, fmt.Errorf(
			"%s still responds for region %s at %s, and a restore would create a second region. If it is serving, join "+
				"it; if it has its data, `meridian recover` there loses less; otherwise stop it first",
			seen[0].ID, cfg.Region, seen[0].Address,
		)
	}
	if err := cmp.Or(ctx.Err(), checkClock(cfg.Now(), b.Time)); err != nil {
		return nil, err
	}
	r, err := planRestore(&cfg, b, formerMembership(b.Roster, former), nodeKey, apiKey)
	if err != nil {
		return nil, err
	}
	return r, r.planKeyring(b.OpenedKeyring(), b.KeyringRegion())
}

// PlanDrill is PlanRestore for a trial. The node knows none of the region's members and has no certificate that they
// would accept. The keyring stays as it is.
func PlanDrill(cfg Config, b *backup.Checked, nodeKey crypto.PublicKey) (*Restore, error) {
	return planRestore(&cfg, b, formerMembership(new(storepb.Roster), nil), nodeKey, nil)
}

// planRestore prepares the restore of b as a region whose only member is this node. It fills in the report, edits
// former to drop the other members, and issues the node certificate and, unless apiKey is nil, the API certificate. A
// secret in the backup that cannot be unwrapped is only a warning.
func planRestore(
	cfg *Config, b *backup.Checked, former *roster.Region, nodeKey, apiKey crypto.PublicKey,
) (*Restore, error) {
	r := &Restore{backup: b, newRegion: newRegion{cfg: cfg, action: protocol.EventRestore}}
	r.recordSource(&b.Manifest, b.Changes, b.Sequel)
	r.recordDifferences(b.Inventory)
	if err := b.UnwrapError(); err != nil {
		r.Warnings = append(r.Warnings, backup.WithFileName("The backup", err).Error())
	}
	if warning := b.DateWarning(cfg.Now()); warning != "" {
		r.Warnings = append(r.Warnings, warning)
	}
	r.setTime()
	r.makeSoleMember(former)
	return r, cmp.Or(r.certifyNode(nodeKey), r.certifyAPI(apiKey))
}

// SetHost records the name of the node's host, by which the host replaces the node if it loses its data and joins with
// the join secret.
func (r *Restore) SetHost(name string) {
	r.desired.EnsureSpec(r.cfg.NodeID).Host = name
}

// certifyNode issues the node's cluster certificate and pins its key in the desired membership.
func (r *Restore) certifyNode(key crypto.PublicKey) (err error) {
	node, _ := r.cfg.Certs.Renewers()
	r.nodeCert, _, err = r.certify(&r.desired.Nodes, node, key)
	if err != nil {
		return err
	}
	chain, err := authority.Decode(r.nodeCert.Certificate)
	if err == nil {
		r.desired.EnsureSpec(r.cfg.NodeID).Key = authority.Fingerprint(chain[0])
	}
	return err
}

// certifyAPI issues the API certificate, unless key is nil. It adds a warning if that needs a new CA.
func (r *Restore) certifyAPI(key crypto.PublicKey) (err error) {
	if key == nil {
		r.apiCert, err = certs.ForExternalCert(r.desired.Api)
		return err
	}
	_, api := r.cfg.Certs.Renewers()
	var fresh bool
	r.apiCert, fresh, err = r.certify(&r.desired.Api, api, key)
	if fresh {
		r.Warnings = append(
			r.Warnings,
			"The backup has no API CA that is still valid, so a new one is generated: give "+api.CAFile+
				" to the clients, or import the CA that they trust: meridian cluster authority import",
		)
	}
	return err
}

// certify issues a certificate from the CA in *record. It first replaces that CA with a fresh one if the region has
// none, or if the CA has expired or cannot be unwrapped.
func (r *Restore) certify(
	record **storepb.Authority, renewer *authority.Renewer, key crypto.PublicKey,
) (issued join.Issued, fresh bool, err error) {
	cas := certs.NewCAs(r.cfg.Certs, r.backup.OpenedKeyring())
	fresh = *record == nil
	if !fresh {
		// planRestore has already warned of such an error
		a, _, err := cas.Unwrap(r.desired.Roster, renewer.Use)
		fresh = err != nil || !r.cfg.Certs.CertNow().Before(a.NotAfter())
	}
	if fresh {
		a, err := certs.NewCA(r.cfg.Certs, renewer.Use)
		if err == nil {
			*record, err = cas.Wrap(a)
		}
		if err != nil {
			return issued, fresh, err
		}
	}
	renewer.Subject.Key = key
	issued, err = cas.Issue(r.desired.Roster, renewer.Use, renewer.Subject)
	return issued, fresh, err
}

// Do writes the certificates and stages the data from the backup's file. It may be repeated until the staged files are
// installed, explicitly or by the node's start.
func (r *Restore) Do(ctx context.Context, file io.Reader) error {
	if err := provision.PrepareHost(&r.cfg.Host, r.nodeCert, r.apiCert); err != nil {
		return err
	}
	lock, err := datadir.Acquire(r.cfg.DataDir)
	if err != nil {
		return err
	}
	defer lock.Close()
	return lock.Stage(func(dir string) error {
		return r.build(ctx, dir, func(state *store.Store) error { return r.backup.Load(ctx, file, state) })
	})
}
