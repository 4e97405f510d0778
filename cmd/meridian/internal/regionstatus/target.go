package regionstatus

import (
	"context"
	"strings"
	"time"

	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/kms"
)

// Target is a region whose status is wanted, with the ways to reach it.
type Target struct {
	ID      string
	OpsURLs []string
	Session *cli.Session // nil if the region's API is not known
}

const (
	// maxElectionWait is how long a region may be without a leader before that is reported. During an election writes
	// are held, not rejected.
	maxElectionWait      = 4 * time.Second
	electionPollInterval = 200 * time.Millisecond
)

// NewTarget returns the target for the region that s calls, with the ops listeners that its description lists.
func NewTarget(s *cli.Session) Target {
	t := Target{Session: s}
	if known := s.Target.Known; known != nil {
		t.ID = known.ID
		t.OpsURLs = known.OpsURLs()
	}
	return t
}

// Fetch fetches the region's status, and retries for up to maxElectionWait during an election.
func (r Target) Fetch(ctx context.Context) Status {
	return awaitElection(ctx, r.fetchStatus)
}

// FetchPartner is like Fetch for the partner of the caller's region, which must not delay the result by its silence.
func (r Target) FetchPartner(ctx context.Context) Status {
	limited, cancel := context.WithTimeout(ctx, kms.PartnerTimeout)
	defer cancel()
	_, _, err := r.Session.RegionIDs(limited)
	if err == nil || limited.Err() == nil {
		return r.Fetch(ctx)
	}
	return Status{
		ID: r.ID, Source: "api", State: StateUnavailable, Reads: readsNone, Writes: writesUnknown, Nodes: []Node{},
		Problems: []Problem{{"the region did not respond within " + kms.PartnerTimeout.String(), runbookRegionDown}},
	}
}

// awaitElection calls fetch until the region is not electing a leader, for at most maxElectionWait.
func awaitElection(ctx context.Context, fetch func(context.Context) Status) Status {
	deadline := time.Now().Add(maxElectionWait)
	for {
		view := fetch(ctx)
		if !view.electing || !time.Now().Before(deadline) {
			return view
		}
		select {
		case <-time.After(electionPollInterval):
		case <-ctx.Done():
			return view
		}
	}
}

// fetchStatus queries the region's ops listeners, and falls back to its API if none of them responds.
func (r Target) fetchStatus(ctx context.Context) Status {
	statuses, failed := fetchOpsStatuses(ctx, r.OpsURLs)
	switch {
	case len(statuses) > 0:
		view := statusFromOps(statuses...)
		// Report failed listeners only if the members that are down cannot account for them all.
		if len(failed) > view.countDown() {
			view.addProblems("", failed)
		}
		return view
	case r.Session != nil:
		return r.fetchStatusWithoutOps(ctx)
	}
	return Status{
		Source: "ops", State: StateUnavailable, Reads: readsNone, Writes: writesUnknown, Nodes: []Node{},
		Problems: []Problem{{"none of the queried nodes responded: " + strings.Join(failed, "; "), runbookRegionDown}},
	}
}

// fetchStatusWithoutOps probes the API. If the target is this host's node and it is down, it queries the other members
// instead.
func (r Target) fetchStatusWithoutOps(ctx context.Context) Status {
	view := statusFromAPI(ctx, r.Session, r.ID)
	if !r.Session.Target.IsHostNode() || view.countDown() < len(view.Nodes) {
		return view
	}
	statuses, failed := fetchPeerStatuses(ctx, r.Session.Target.HostNode())
	if len(statuses) > 0 {
		return statusFromOps(statuses...)
	}
	view.addProblems(runbookNodeDown, failed)
	return view
}

func (r *Status) addProblems(runbook Runbook, texts []string) {
	for _, text := range texts {
		r.addProblem(runbook, text)
	}
}
