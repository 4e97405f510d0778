package console

import (
	"context"
	"time"

	"meridian/cluster/api/protocol"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/regionstatus"
)

// certificateWarning is how long before its expiry a certificate is highlighted.
const certificateWarning = 14 * 24 * time.Hour

// overview is the body of the first page.
type overview struct {
	Regions []regionOverview
	Wide    regionMap
	Tall    *regionMap // for narrow screens; nil if there are too many regions
	Updated string
}

// regionOverview is the health of one region.
type regionOverview struct {
	Region
	shell
	// Status comes from other sources than DescribeStatus if StatusFailure is set, and may then have fewer details.
	Status        regionstatus.Status
	StatusFailure *failure
	Holders       result[[]protocol.KeyHolder]
	Trust         result[*cli.Trust]
}

func loadOverview(ctx context.Context, f *frame) overview {
	page := overview{Regions: make([]regionOverview, len(f.Regions))}
	var loaders []func()
	for i, region := range f.Regions {
		r := &page.Regions[i]
		r.Region = region
		r.shell = shell{flags: region.Flags, menus: f.menus}
		if region.Err != nil {
			r.StatusFailure = newFailure(region.Err)
			continue
		}
		loaders = append(loaders,
			func() { r.loadStatus(ctx) },
			func() { r.Holders = newResult(fetchHolders(ctx, r.Session)) },
			func() { r.Trust = newResult(r.Session.Trust(ctx)) },
		)
	}
	concurrently(loaders...)
	page.Wide = drawRegions(page.Regions, wideLayout)
	if len(page.Wide.Boxes) <= 2 {
		page.Tall = new(drawRegions(page.Regions, tallLayout))
	}
	page.Updated = time.Now().UTC().Format(time.TimeOnly)
	return page
}

// RefreshSeconds returns how often the page reloads. It does so less often if a permission is missing, because each
// reload adds the same denied calls to the audit log.
func (page overview) RefreshSeconds() int {
	for _, r := range page.Regions {
		for _, f := range []*failure{r.StatusFailure, r.Holders.Failure, r.Trust.Failure} {
			if f != nil && (f.Denied || f.Rejected) {
				return 120
			}
		}
	}
	return 10
}

// loadStatus asks the API. A region without a quorum cannot authorize a user, and an older build lacks the action, so
// after an error it uses the sources of `meridian status`. If the permission is missing, it only probes the endpoints.
func (r *regionOverview) loadStatus(ctx context.Context) {
	var err error
	r.Status, err = regionstatus.Describe(ctx, r.Session)
	if err == nil {
		return
	}
	r.StatusFailure = newFailure(err)
	if r.StatusFailure.Rejected {
		return
	}
	target := regionstatus.NewTarget(r.Session)
	if r.StatusFailure.Denied {
		target.OpsURLs = nil
	}
	r.Status = target.Fetch(ctx)
}

func fetchHolders(ctx context.Context, s *cli.Session) ([]protocol.KeyHolder, error) {
	report, err := s.DescribeKeyring(ctx, "")
	if err != nil {
		return nil, err
	}
	return report.Keyring.Holders, nil
}

// health is the state of a region or node in one word, with the class that colours it.
type health struct {
	Label string
	Class string // good, warn, bad or plain
}

var unavailable = health{"Unavailable", "bad"}

// Health returns the region's state.
func (r regionOverview) Health() health {
	switch r.Status.State {
	case regionstatus.StateOK:
		if len(r.Status.Problems) > 0 {
			return health{"Serving, with warnings", "warn"}
		}
		if !r.HasDetails() {
			return health{"Serving", "good"}
		}
		return health{"Healthy", "good"}
	case regionstatus.StateDegraded:
		return health{"Degraded", "warn"}
	case regionstatus.StateUnavailable:
		return unavailable
	}
	return health{"Unknown", "plain"}
}

// HasDetails reports whether a member reported on the region, so that lag, backups and certificates are known.
func (r regionOverview) HasDetails() bool { return r.Status.Voters > 0 }

// Repeats reports whether the region's problems already explain a failure.
func (r regionOverview) Repeats(f *failure) bool {
	return !f.Denied && r.Status.State == regionstatus.StateUnavailable
}

// expiresSoon reports whether a certificate needs attention.
func expiresSoon(end time.Time) bool { return time.Until(end) < certificateWarning }
