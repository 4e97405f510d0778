package console

import (
	"context"
	"slices"
	"time"

	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/kms"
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

// regionOverview is the section of one region.
type regionOverview struct {
	Region
	shell
	regionReport
	ReportedBy     string // the partner whose pair status stands in for Status, if any
	reportedHealth health
}

// regionReport is the health of one region.
type regionReport struct {
	// Status comes from other sources than DescribeStatus if StatusFailure is set, and may then have fewer details.
	Status        regionstatus.Status
	StatusFailure *failure
	Holders       result[[]protocol.KeyHolder]
	Trust         result[*kms.Trust]
	Time          time.Time // when the report was complete; zero if there is none yet
	Slow          bool      // the page stopped waiting for a current report
}

// overviewLoader returns the loader of the overview. Its calls may outlast a page, and end with lifetime.
func (c *Console) overviewLoader(lifetime context.Context) func(context.Context, *frame) overview {
	pollers := make([]poller, len(c.regions))
	for i, region := range c.regions {
		pollers[i].wait = c.regionWait
		pollers[i].fetch = func() regionReport { return fetchReport(lifetime, region) }
	}
	return func(ctx context.Context, f *frame) overview { return loadOverview(ctx, f, pollers) }
}

func loadOverview(ctx context.Context, f *frame, pollers []poller) overview {
	page := overview{Regions: make([]regionOverview, len(f.Regions))}
	var loaders []func()
	for i, region := range f.Regions {
		r := &page.Regions[i]
		r.Region = region
		r.shell = shell{flags: region.Flags, menus: f.menus}
		loaders = append(loaders, func() { r.regionReport = pollers[i].report(ctx) })
	}
	concurrently(loaders...)
	page.Regions = describePartners(page.Regions)
	page.Wide = drawRegions(page.Regions, wideLayout)
	if len(page.Wide.Boxes) <= 2 {
		page.Tall = new(drawRegions(page.Regions, tallLayout))
	}
	page.Updated = time.Now().UTC().Format(time.TimeOnly)
	return page
}

// describePartners takes the state of each partner that the console cannot inspect from the other region's pair status.
// It appends the partners that are not among the regions.
func describePartners(regions []regionOverview) []regionOverview {
	for _, r := range regions {
		if r.Status.Pair == nil {
			continue
		}
		at := slices.IndexFunc(regions, func(other regionOverview) bool { return r.IsPairedWith(other.ID) })
		if at < 0 {
			at = len(regions)
			regions = append(regions, regionOverview{Region: Region{ID: r.Status.Pair.Partner}})
		}
		partner := &regions[at]
		hasOwnReport := partner.HasDetails() || partner.Status.Pair != nil || len(partner.Status.Problems) > 0
		// An earlier report of its own is out of date, unless it already shows the outage.
		isSilent := partner.Slow && r.Status.Pair.Unreachable && partner.Status.State != regionstatus.StateUnavailable
		if isSilent || !partner.Slow && !hasOwnReport {
			partner.Slow = false
			partner.Status = regionstatus.Status{} // A probe also succeeds in a region that was declared lost.
			partner.Time = r.Time
			partner.ReportedBy = r.ID
			partner.reportedHealth = r.partnerHealth()
		}
	}
	return regions
}

// RefreshSeconds returns the refresh interval. It is short while a report is missing.
func (page overview) RefreshSeconds() int {
	if slices.ContainsFunc(page.Regions, regionOverview.IsAwaited) {
		return 2
	}
	return 10
}

func fetchReport(ctx context.Context, region Region) (r regionReport) {
	if region.Err != nil {
		r.StatusFailure = newFailure(region.Err)
		return r
	}
	ctx, cancel := context.WithTimeout(ctx, pageTimeout)
	defer cancel()
	s := region.Session
	concurrently(
		func() { r.loadStatus(ctx, s) },
		func() { r.Holders = newResult(fetchHolders(ctx, s)) },
		func() { r.Trust = newResult(s.Trust(ctx)) },
	)
	return r
}

// loadStatus asks the API. A region without a quorum cannot authorize a user, so after an error it uses the sources of
// `meridian status`. If the permission is missing, it only probes the endpoints.
func (r *regionReport) loadStatus(ctx context.Context, s *cli.Session) {
	var err error
	r.Status, err = regionstatus.Describe(ctx, s)
	if err == nil {
		return
	}
	r.StatusFailure = newFailure(err)
	if r.StatusFailure.Rejected {
		return
	}
	target := regionstatus.NewTarget(s)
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

var (
	unavailable = health{"Unavailable", "bad"}
	awaited     = health{"No response yet", "warn"}
)

// isUnreachable reports whether the links of a region in this state cannot be assumed to work.
func (h health) isUnreachable() bool { return h == unavailable || h == awaited }

// IsAwaited reports whether the page has no report of the region yet.
func (r regionOverview) IsAwaited() bool { return r.Time.IsZero() }

// Health returns the region's state.
func (r regionOverview) Health() health {
	if r.IsAwaited() {
		return awaited
	}
	if r.ReportedBy != "" {
		return r.reportedHealth
	}
	switch r.Status.State {
	case regionstatus.StateOK:
		if r.Slow { // The region may have failed since its report.
			return health{"Slow to respond", "warn"}
		}
		if len(r.Status.Problems) > 0 {
			return health{"Serving, with warnings", "warn"}
		}
		if !r.HasDetails() {
			return health{"Serving", "good"}
		}
		if r.LacksBackup() {
			return health{"Serving, without a backup", "warn"}
		}
		return health{"Healthy", "good"}
	case regionstatus.StateDegraded:
		return health{"Degraded", "warn"}
	case regionstatus.StateUnavailable:
		return unavailable
	}
	return health{"Unknown", "plain"}
}

// partnerHealth returns the state of the region's partner. The region must be paired.
func (r regionOverview) partnerHealth() health {
	switch pair := r.Status.Pair; {
	case pair.State == protocol.PairSurvivor:
		return health{"Declared lost", "bad"}
	case pair.Unreachable:
		return health{"Unreachable", "bad"}
	case r.Slow || !pair.Compared: // The report may be out of date, or is not the leader's.
		return health{"Unknown", "plain"}
	case !pair.Ready || pair.HasFaults() || pair.PartnerCorrupt || pair.UnusableKeys > 0:
		return health{"Not ready", "warn"}
	}
	return health{"Ready", "good"}
}

// HasDetails reports whether a member reported on the region, so that lag, backups and certificates are known.
func (r regionOverview) HasDetails() bool { return r.Status.Voters > 0 }

// LacksBackup reports whether the region schedules no backups, or has not verified one yet. The regions of
// "meridian dev" are only for trials, and need none.
func (r regionOverview) LacksBackup() bool {
	isDev := r.Session != nil && r.Session.Target.IsDev()
	return !isDev && r.HasDetails() && (r.Status.Backups == nil || r.Status.Backups.Newest == nil)
}

// IsPairedWith reports whether the region with this id is the region's partner.
func (r regionOverview) IsPairedWith(id string) bool {
	return r.Status.Pair != nil && r.Status.Pair.Partner == id
}

// Repeats reports whether the region's problems already explain a failure.
func (r regionOverview) Repeats(f *failure) bool {
	return !f.Denied && r.Status.State == regionstatus.StateUnavailable
}

// expiresSoon reports whether a certificate needs attention.
func expiresSoon(end time.Time) bool { return time.Until(end) < certificateWarning }
