package migrate

import (
	"context"
	"slices"

	"meridian/cluster/migrate/remote"
	"meridian/cluster/migrate/rowfile"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/cmd/meridian/internal/kms"
	"meridian/cmd/meridian/internal/target"
	"meridian/crypto"
)

// openSession returns a session for lookups in one of the transfer's regions, which is closed with the transfer.
func (w *transfer) openSession(p *cliout.Printer, t *target.Target) (*cli.Session, error) {
	s, err := (&cli.Session{Printer: p}).WithTarget(t)
	if err != nil {
		return nil, err
	}
	w.closers = append(w.closers, s.Client.Close)
	return s.Probe(), nil
}

// addRegionCheck makes the transfer warn of regions that may not decrypt its rows. The regions of the old keys count
// only between the two regions of a pair: keyComparison covers one region, and any other move is meant to leave them.
func (w *transfer) addRegionCheck(ctx context.Context, destination *cli.Session, source *target.Target) error {
	w.check = &kms.MoveCheck{Destination: &destination.Client, Warn: destination.WarnAlways}
	if source == nil || w.from.ID == w.to.ID || !w.to.IsMeridian() ||
		!slices.Contains(destination.PartnerIDs(ctx), w.from.ID) {
		return nil
	}
	s, err := w.openSession(destination.Printer, source)
	if err != nil {
		return err
	}
	w.check.Source = &s.Client
	return nil
}

// checkRegions checks the keys of some rows. A new key without other regions costs no request, except in a pair.
func (w *transfer) checkRegions(ctx context.Context, from, to crypto.KeyID) {
	switch {
	case w.check.Source != nil:
		w.check.Check(ctx, from, to)
	case w.to.IsShared(to.String()):
		w.check.Check(ctx, crypto.KeyID{}, to)
	}
}

// checkPlannedRegions checks the keys of the rows that a run would move.
func (w *transfer) checkPlannedRegions(ctx context.Context, plan *remote.Plan) {
	for _, g := range plan.Groups {
		from, _ := crypto.ParseKeyID(g.Source) // zero for the key of another service
		to, isKnown := crypto.ParseKeyID(g.Target)
		if isKnown && g.Problem == "" {
			w.checkRegions(ctx, from, to)
		}
	}
}

// Move moves rows and then checks their keys, which some sources reveal only when they decrypt.
func (w *transfer) Move(ctx context.Context, rows []*rowfile.Row) ([]rowfile.Outcome, error) {
	outcomes, err := w.plannableMethod.Move(ctx, rows)
	for i, o := range outcomes {
		moved, errParse := crypto.ParseBlob(o.Blob)
		if o.Status == rowfile.Moved && errParse == nil {
			old, _ := crypto.ParseBlob(rows[i].Blob) // zero for the ciphertext of another service
			w.checkRegions(ctx, old.KeyID, moved.KeyID)
		}
	}
	return outcomes, err
}
