package login

import (
	"context"
	"fmt"
	"slices"
	"time"

	"meridian/cluster/api/client"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/cmd/meridian/internal/kms"
	"meridian/cmd/meridian/internal/signin"
	"meridian/cmd/meridian/internal/target"
)

// refreshTimeout limits how long updating the settings delays a login.
const refreshTimeout = 10 * time.Second

// refresher updates the settings of a login with its new session.
type refresher struct {
	printer  *cliout.Printer
	settings *signin.Settings
	session  client.Session
}

// refresh asks a region of the settings for its current nodes and partner. The settings stay usable if it fails.
func (r *refresher) refresh(ctx context.Context, id string) error {
	ctx, cancel := context.WithTimeout(ctx, refreshTimeout)
	defer cancel()
	regions := r.settings.Regions
	i := slices.IndexFunc(regions, func(region signin.Region) bool { return region.ID == id })
	s, err := r.open(regions[i])
	if err != nil {
		return err
	}
	defer s.Client.Close()
	if err := refreshNodes(ctx, s, &regions[i]); err != nil {
		return err
	}
	partners := s.PartnerIDs(ctx)
	switch {
	case len(regions) == 1 && len(partners) == 0:
		return nil
	case len(regions) == 2 && slices.Contains(partners, regions[1-i].ID) && r.refreshPartner(ctx, &regions[1-i]):
		return nil
	}
	return r.replacePartner(ctx, s, regions[i])
}

func (r *refresher) open(region signin.Region) (*cli.Session, error) {
	return (&cli.Session{Printer: r.printer}).WithTarget(&target.Target{Config: client.Config{
		Endpoints: region.Endpoints,
		CA:        []byte(region.CA),
		Session:   func() (client.Session, error) { return r.session, nil },
	}})
}

// refreshNodes updates the endpoints of the session's region, if the user may list its members.
func refreshNodes(ctx context.Context, s *cli.Session, region *signin.Region) error {
	endpoints, err := s.UpdatedEndpoints(ctx)
	if err == nil {
		region.Endpoints = endpoints
	} else if !cli.IsPermissionDenied(err) {
		return err
	}
	return nil
}

// refreshPartner updates the partner's endpoints, and reports whether it has accepted the session.
func (r *refresher) refreshPartner(ctx context.Context, partner *signin.Region) bool {
	ctx, cancel := context.WithTimeout(ctx, kms.PartnerTimeout)
	defer cancel()
	s, err := r.open(*partner)
	if err != nil {
		return false
	}
	defer s.Client.Close()
	return refreshNodes(ctx, s, partner) == nil
}

// replacePartner gives the settings the partner as the region own knows it, unless the user is local.
func (r *refresher) replacePartner(ctx context.Context, s *cli.Session, own signin.Region) error {
	trust, err := s.Probe().Trust(ctx)
	if err != nil {
		return fmt.Errorf("cannot look up the partner: %w", err)
	}
	if trust.Partner == "" {
		r.settings.Regions = []signin.Region{own}
		return nil
	}
	d := trust.Find(trust.Partner)
	partner := signin.Region{ID: d.ID, Endpoints: slices.DeleteFunc(d.Endpoints, target.LacksTLS), CA: d.CA}
	if len(partner.Endpoints) == 0 {
		return fmt.Errorf("the region knows no endpoint of its partner %s", trust.Partner)
	}
	user, err := s.Probe().GetUser(ctx, r.settings.User)
	if err != nil && !cli.IsPermissionDenied(err) {
		return err
	}
	if err == nil && !user.Pairing.IsPaired() {
		r.settings.Regions = []signin.Region{own}
		return nil
	}
	// A known partner keeps its addresses during an outage, because the region's may not work from this machine.
	isNew := err == nil && !r.settings.HasRegion(partner.ID)
	if !r.refreshPartner(ctx, &partner) && !isNew {
		return fmt.Errorf("the partner %s is unreachable, or does not have your user", partner.ID)
	}
	r.settings.Regions = []signin.Region{own, partner}
	return nil
}
