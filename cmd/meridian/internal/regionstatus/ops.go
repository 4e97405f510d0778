package regionstatus

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"meridian/cluster/node"
	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/config"
	"meridian/cmd/meridian/internal/nodeconfig"
)

const (
	opsPort             = "9412" // the default port of listen.ops
	opsTimeout          = 4 * time.Second
	maxOpsResponseBytes = 1 << 20
)

// fetchOpsStatuses queries all ops listeners concurrently. It returns the statuses that it got, and one message for
// each listener that failed or reported no node status.
func fetchOpsStatuses(ctx context.Context, urls []string) (statuses []*protocol.OpsStatus, failed []string) {
	all := make([]*protocol.OpsStatus, len(urls))
	errs := make([]error, len(urls))
	var wg sync.WaitGroup
	for i, url := range urls {
		wg.Go(func() { all[i], errs[i] = fetchOpsStatus(ctx, url) })
	}
	wg.Wait()
	for i, url := range urls {
		err := errs[i]
		if err == nil && all[i].Status == nil {
			err = errors.New("the server is still starting")
		}
		switch {
		case err == nil:
			statuses = append(statuses, all[i])
		case strings.Contains(err.Error(), url):
			failed = append(failed, "--ops: "+err.Error())
		default:
			failed = append(failed, "--ops "+url+": "+err.Error())
		}
	}
	return statuses, failed
}

// fetchPeerStatuses queries the other members on their cluster ports, using the certificate of this host's node, which
// is down. It returns one status for each member that responded, and one message for each that did not.
func fetchPeerStatuses(ctx context.Context, cfg *config.Config) (statuses []*protocol.OpsStatus, failed []string) {
	members, err := node.QueryMemberStatuses(ctx, nodeconfig.From(cfg))
	if err != nil {
		return nil, []string{"cannot query the other members from this host: " + err.Error()}
	}
	for _, m := range members {
		switch {
		case m.Status != nil:
			statuses = append(statuses, &protocol.OpsStatus{Status: m.Status, Members: members})
		case m.ID != cfg.Node.ID:
			failed = append(failed, m.ID+" is not responding ("+rootCause(m.Error)+")")
		}
	}
	return statuses, failed
}

// fetchOpsStatus gets /status from a node's ops listener. A url without a scheme means HTTP.
func fetchOpsStatus(ctx context.Context, url string) (*protocol.OpsStatus, error) {
	ctx, cancel := context.WithTimeout(ctx, opsTimeout)
	defer cancel()
	if !strings.Contains(url, "://") {
		url = "http://" + url
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, strings.TrimSuffix(url, "/")+"/status", nil)
	if err != nil {
		return nil, err
	}
	transport := &http.Transport{DisableKeepAlives: true}
	defer transport.CloseIdleConnections()
	resp, err := (&http.Client{Transport: transport}).Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf(
			"%s responded with status %d. Check that this is a node's listen.ops address (default port %s)",
			url, resp.StatusCode, opsPort,
		)
	}
	var status protocol.OpsStatus
	return &status, json.NewDecoder(io.LimitReader(resp.Body, maxOpsResponseBytes)).Decode(&status)
}

// member is the status of a cluster member: as the member itself reported it if it was queried, and otherwise as
// another node reported it.
type member struct {
	protocol.MemberStatus
	ready    bool   // it was queried directly and passed its readiness check
	notReady string // why it failed that check

	lostLinks []*member // see findLostLinks
	hasLink   bool      // to any other running member
}

// mergeMembers merges the statuses of one or more nodes into one member list. The list comes from base, the node that
// reached the most members, so that a partitioned node is used only as a last resort. A node's report on itself
// overrides what others report about it. nonMembers are the nodes that responded but are not in base's region or list.
func mergeMembers(statuses []*protocol.OpsStatus) (base *protocol.OpsStatus, members []*member, nonMembers []*protocol.OpsStatus) {
	maxReached := -1
	for _, a := range statuses {
		if n := countReached(a); n > maxReached {
			base = a
			maxReached = n
		}
	}
	known := map[string]*member{}
	for _, m := range base.Members {
		entry := &member{MemberStatus: m}
		known[m.ID] = entry
		members = append(members, entry)
	}
	for _, a := range statuses {
		entry := known[a.Status.NodeID]
		switch {
		case len(base.Members) == 0 && entry == nil: // the region has no member list yet
			entry = &member{MemberStatus: protocol.MemberStatus{ID: a.Status.NodeID, Address: a.Status.Address}}
			known[entry.ID] = entry
			members = append(members, entry)
		case entry == nil || a.Status.Region != base.Status.Region:
			nonMembers = append(nonMembers, a)
			continue
		}
		entry.ready = a.Ready
		entry.notReady = a.NotReady
		entry.Status = a.Status
		entry.Error = ""
	}
	return base, members, nonMembers
}

// countReached returns the number of members whose status the reporting node obtained.
func countReached(o *protocol.OpsStatus) int {
	n := 0
	for _, m := range o.Members {
		if m.Status != nil {
			n++
		}
	}
	return n
}

// statusFromOps evaluates a region's status from the reports of one or more of its nodes.
func statusFromOps(statuses ...*protocol.OpsStatus) Status {
	base, members, nonMembers := mergeMembers(statuses)
	baseNode := base.Status
	view := Status{
		ID:        baseNode.Region,
		Source:    "ops",
		ClusterID: baseNode.ClusterID,
		Leader:    baseNode.LeaderID,
		Term:      baseNode.Term,
		Problems:  []Problem{},
		Nodes:     []Node{},
	}
	view.Root = base.Root
	view.hasMembers = true
	findLostLinks(members)
	summary := summarizeMembers(members)
	if summary.leader != nil {
		view.Leader = summary.leader.ID
		view.Term = summary.leader.Status.Term
	}
	var maxApplied uint64
	for _, m := range members {
		if m.Status != nil {
			maxApplied = max(maxApplied, m.Status.Applied)
			view.FeatureLevel = max(view.FeatureLevel, m.Status.FeatureLevel)
			view.NewestLevel = max(view.NewestLevel, m.Status.BuildLevel)
		}
	}
	for _, m := range members {
		n := m.nodeStatus(&summary, maxApplied)
		if m.Status != nil && !isForming(m.Status) && !m.Status.Sealed && m.Status.Healthy {
			view.Unsealed++
		}
		view.Nodes = append(view.Nodes, n)
	}
	view.evaluate(&summary, cli.NoQuorumText(baseNode.Lease, baseNode.Hold))
	view.addLostLinks(members)
	duplicates := duplicateNodes(members)
	for _, m := range members {
		view.addMemberProblems(m, &summary, duplicates)
	}
	view.addDuplicateNodes(members, duplicates)
	view.addBackupStatus(members, time.Now())
	view.addConflicts(members)
	view.addPairStatus(members, summary.leader)
	view.addReplicationStatus(members, summary.leader)
	view.addCalledKeys(members)
	view.addKeyringStatus(members, summary.leader, time.Now())
	view.addIssuerProblems(members)
	view.addUnsafeTrusts(members)
	view.addUnusableKeys(members)
	view.addOverdueKeys(summary.leader)
	view.addExpiringCertificates(members, time.Now())
	view.addExpiringKeys(members, time.Now())
	view.addNearLimits(members)
	view.addNonceLimits(members)
	view.addHandshakeQueues(members)
	view.addUncheckedPair(members)
	view.addMisdirectedChanges(members)
	view.addShortAuditLogs(members)
	view.addDifferingSettings(members)
	view.addFileProblems(members)
	view.addOldBuilds(members)
	view.addClocks(members, time.Now())
	if view.Voters == 2 && view.hasLeader { // without a leader, no host can join
		view.addProblem(runbookOneFaultAway, "the region has two voters, so it stops if either fails. To add a third, "+
			"promote a non-voter, or run meridian cluster token, then on a new host: meridian join TOKEN "+
			"(with the Helm chart, a new pod joins by itself)")
	}
	for _, s := range nonMembers {
		view.addProblem("", fmt.Sprintf(
			"%s of region %s is not a member of region %s: query nodes of one region at a time",
			s.Status.NodeID, s.Status.Region, view.ID,
		))
	}
	return view
}

// nodeStatus returns the member's row in the result. maxApplied is the highest index that any member has applied, from
// which the lag is computed.
func (m *member) nodeStatus(summary *memberSummary, maxApplied uint64) Node {
	n := Node{
		ID:            m.ID,
		Role:          "non-voter",
		Address:       m.Address,
		LatencyMillis: milliseconds(m.Took),
		NotServing:    m.notServingReason(),
	}
	for _, other := range m.lostLinks {
		n.LostLinks = append(n.LostLinks, other.ID)
	}
	if leader := summary.leader; leader != nil && leader.Status.Leading != nil && m.Status != nil {
		n.DistanceMillis = milliseconds(leader.Status.Leading.RoundTrips[m.ID])
	}
	if m.Error != "" && m.Status != nil { // Another member has relayed the status.
		n.LatencyMillis = 0
	}
	if m.Voter {
		n.Role = "voter"
	}
	if m.Status != nil {
		n.DiskProblem = m.Status.Disk.Problem
		n.Build = m.Status.Build
		n.Endpoint = m.Status.Endpoint
		n.Certificates = m.Status.Certificates
	}
	switch {
	case m.Status == nil:
		n.Role = "down"
		n.Error = cmp.Or(m.Error, "no response")
	case isForming(m.Status):
		n.Role = "forming"
	case m.Status.Role == "waiting": // not admitted, so its seal state and index mean nothing yet
		n.DiskLow = m.Status.Disk.Low
	default:
		n.Applied = m.Status.Applied
		n.Lag = maxApplied - m.Status.Applied
		n.Sealed = m.Status.Sealed
		n.DiskLow = m.Status.Disk.Low
		if m == summary.leader {
			n.Role = "leader"
		}
	}
	return n
}

// isForming reports whether a node has no region yet, because it waits for other voters or for the leader to bootstrap
// the region. Such a node also reports itself as sealed, but unlike a node that lacks its root key it has no cluster id
// and no seal error.
func isForming(s *protocol.NodeStatus) bool {
	hasNoRegion := s.Sealed && s.SealError == "" && s.ClusterID == ""
	return s.Role == "forming" || hasNoRegion && s.Role != "rebuilding" && s.Role != "waiting"
}

// isStarting reports whether a node has not joined Raft yet.
func isStarting(s *protocol.NodeStatus) bool {
	return s.Role == "forming" || slices.Contains(s.Refuses, protocol.NotReadyStarting)
}

// isOpening reports whether a starting node waits only for its own disk: it has not opened its data directory yet, or
// has data of the region and waits for no other node.
func isOpening(s *protocol.NodeStatus) bool {
	return s.Role == "forming" && slices.Contains(s.Refuses, protocol.NotReadyStarting) &&
		(s.Disk.Dir == "" || s.DataEpoch != "")
}
