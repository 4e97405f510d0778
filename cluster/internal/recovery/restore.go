package recovery

import (
	"cmp"
	"context"
	"crypto"
	"fmt"
	"io"
	"slices"

	"meridian/cluster/api/protocol"
	"meridian/cluster/authority"
	"meridian/cluster/backup"
	"meridian/cluster/internal/certs"
	"meridian/cluster/internal/datadir"
	"meridian/cluster/internal/events"
	"meridian/cluster/internal/provision"
	"meridian/cluster/join"
	"meridian/cluster/roster"
	"meridian/store"
	"meridian/store/storepb"
)

// RestoredName returns the id of the node on which a backup is restored, as a joiner would get it.
func RestoredName(b *backup.Checked, a roster.Application) (string, error) {
	return formerRegion(b.Roster, slices.Concat([]protocol.Peer{{ID: a.Former}}, b.Members, b.Sequel.Members)).FreeName(a)
}

// Restore readies a host for the first start of a region from a backup. Nothing is written before Do.
type Restore struct {
	successor
	backup          *backup.Checked
	forNode, forAPI join.Issued
}

// PlanRestore refuses what would not do. apiKey is nil where the API has a ready certificate.
func PrepareRestore(ctx context.Context, cfg RecoveryConfig, b *backup.Checked, nodeKey, apiKey crypto.PublicKey) (*Restore, error) {
	var addresses []string
	former := slices.Concat(b.Members, b.Sequel.Members)
	for _, m := range former {
		addresses = append(addresses, m.Address)
	}
	if seen := cfg.Dialer.Sight(ctx, slices.Compact(slices.Sorted(slices.Values(addresses)))); len(seen) > 0 {
		return nil, fmt.Errorf("%s still answers for region %s at %s, and a restore would make a second one. If it serves, join it; if it has its data, `meridian recover` there loses less; else stop it first",
			seen[0].ID, cfg.Region, seen[0].Address)
	}
	if err := cmp.Or(ctx.Err(), checkClock(cfg.Now(), b.Time)); err != nil {
		return nil, err
	}
	return planRestore(&cfg, b, formerRegion(b.Roster, former), nodeKey, apiKey)
}

// PlanDrill is PlanRestore for a node that knows nothing of the region's others, and has no certificate that they would take.
func PrepareDrill(cfg RecoveryConfig, b *backup.Checked, nodeKey crypto.PublicKey) (*Restore, error) {
	return planRestore(&cfg, b, formerRegion(new(storepb.Roster), nil), nodeKey, nil)
}

func planRestore(cfg *RecoveryConfig, b *backup.Checked, former *roster.Region, nodeKey, apiKey crypto.PublicKey) (*Restore, error) {
	r := &Restore{backup: b, successor: successor{cfg: cfg, action: events.ActionRestore}}
	r.inherit(&b.Manifest, b.Changes, b.Sequel)
	r.compare(b.Inventory)
	if err := b.Unopened(); err != nil {
		r.Warnings = append(r.Warnings, backup.Named("The backup", err).Error())
	}
	r.date()
	r.takeOver(former)
	return r, cmp.Or(r.certifyNode(nodeKey), r.certifyAPI(apiKey))
}

func (r *Restore) certifyNode(key crypto.PublicKey) (err error) {
	node, _ := r.cfg.Certs.Renewers()
	r.forNode, _, err = r.certify(&r.roster.Nodes, node, key)
	if err != nil {
		return err
	}
	own, err := authority.Decode(r.forNode.Certificate)
	if err == nil {
		r.roster.Seat(r.cfg.NodeID).Key = authority.Fingerprint(own[0])
	}
	return err
}

func (r *Restore) certifyAPI(key crypto.PublicKey) (err error) {
	if key == nil {
		r.forAPI, err = certs.BesideReady(r.roster.Api)
		return err
	}
	_, api := r.cfg.Certs.Renewers()
	var fresh bool
	r.forAPI, fresh, err = r.certify(&r.roster.Api, api, key)
	if fresh {
		r.Warnings = append(r.Warnings, "The backup has no authority for the API that is still good, so there is a new one: give "+api.CAFile+
			" to the clients, or bring in the one that they trust: meridian cluster authority import")
	}
	return err
}

// certify has an authority of the roster issue a certificate. It is a fresh one if the region was formed by hand, or its own has ended.
func (r *Restore) certify(record **storepb.Authority, of *authority.Renewer, key crypto.PublicKey) (issued join.Issued, fresh bool, err error) {
	sealed := certs.NewAuthorities(r.cfg.Certs, r.backup.Ring())
	fresh = *record == nil
	if !fresh {
		a, _, err := sealed.Open(r.roster.Roster, of.Use) // Unopened tells of one that does not
		fresh = err != nil || !r.cfg.Certs.CertNow().Before(a.End())
	}
	if fresh {
		a, err := certs.NewAuthority(r.cfg.Certs, of.Use)
		if err == nil {
			*record, err = sealed.Seal(a)
		}
		if err != nil {
			return issued, fresh, err
		}
	}
	of.Subject.Key = key
	issued, err = sealed.Issue(r.roster.Roster, of.Use, of.Subject)
	return issued, fresh, err
}

// Do writes the certificates and the data, from the backup's file. It may be repeated until ChangeOver, or the node's start.
func (r *Restore) Do(ctx context.Context, file io.Reader) error {
	if err := provision.Furnish(&r.cfg.HostConfig, r.forNode, r.forAPI); err != nil {
		return err
	}
	folder, err := datadir.LockFolder(r.cfg.DataDir)
	if err != nil {
		return err
	}
	defer folder.Close()
	return folder.Decide(func(dir string) error {
		return r.build(ctx, dir, func(state *store.Store) error { return r.backup.Load(ctx, file, state) })
	})
}
