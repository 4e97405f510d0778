package region

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"time"

	"meridian/cluster"
	"meridian/cluster/api/protocol"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/config"
)

const (
	opsPort      = "9412" // unless it is configured
	opsTimeout   = 4 * time.Second
	maxOpsAnswer = 1 << 20
)

// askOps asks all ops listeners at once. Those that do not answer are told of in
// words.
func askOps(ctx context.Context, urls []string) (answers []*cli.OpsStatus, failed []string) {
	all := make([]*cli.OpsStatus, len(urls))
	errs := make([]error, len(urls))
	var wg sync.WaitGroup
	for i, url := range urls {
		wg.Go(func() { all[i], errs[i] = readOps(ctx, url) })
	}
	wg.Wait()
	for i, url := range urls {
		err := errs[i]
		if err == nil && all[i].Status == nil {
			err = errors.New("the server only starts")
		}
		switch {
		case err == nil:
			answers = append(answers, all[i])
		case strings.Contains(err.Error(), url):
			failed = append(failed, "--ops: "+err.Error())
		default:
			failed = append(failed, "--ops "+url+": "+err.Error())
		}
	}
	return answers, failed
}

// askOtherNodes asks the members on their cluster ports, with the certificate of this host's node, which is down. If
// none answers, it says why in failed.
func askOtherNodes(ctx context.Context, node *config.Config) (answers []*cli.OpsStatus, failed []string) {
	members, err := cluster.AskOthers(ctx, node.Member())
	if err != nil {
		return nil, []string{"the other members cannot be asked from this host: " + err.Error()}
	}
	for _, m := range members {
		switch {
		case m.Status != nil:
			answers = append(answers, &cli.OpsStatus{Status: m.Status, Members: members})
		case m.ID != node.Node.ID:
			failed = append(failed, m.ID+" "+noAnswer+" ("+causeOf(m.Error)+")")
		}
	}
	return answers, failed
}

// readOps reads /status of a node's health listener.
func readOps(ctx context.Context, url string) (*cli.OpsStatus, error) {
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
		return nil, fmt.Errorf("%s answered with status %d. Is it a node's listen.ops, port %s unless configured?", url, resp.StatusCode, opsPort)
	}
	var answer cli.OpsStatus
	return &answer, json.NewDecoder(io.LimitReader(resp.Body, maxOpsAnswer)).Decode(&answer)
}

// member is a node of a region, as others tell of it or, better, it of itself.
type member struct {
	protocol.MemberStatus
	ready    bool   // it said so itself, having tried
	notReady string // or that it is not, and why
}

// membersOf puts together what nodes of a region told, each of all members. The
// list is of the one that reached most of them, which is a node that is cut off
// last; what a node says itself counts before what others heard. Strangers are
// those that answered and are not on the list.
func membersOf(answers []*cli.OpsStatus) (base *cli.OpsStatus, members []*member, strangers []*cli.OpsStatus) {
	most := -1
	for _, a := range answers {
		if n := reached(a); n > most {
			base = a
			most = n
		}
	}
	known := map[string]*member{}
	for _, m := range base.Members {
		one := &member{MemberStatus: m}
		known[m.ID] = one
		members = append(members, one)
	}
	for _, a := range answers {
		one := known[a.Status.NodeID]
		switch {
		case len(base.Members) == 0 && one == nil: // nobody knows members yet
			one = &member{MemberStatus: protocol.MemberStatus{ID: a.Status.NodeID, Address: a.Status.Address}}
			known[one.ID] = one
			members = append(members, one)
		case one == nil || a.Status.Region != base.Status.Region:
			strangers = append(strangers, a)
			continue
		}
		one.ready = a.Ready
		one.notReady = a.NotReady
		one.Status = a.Status
		one.Error = ""
	}
	return base, members, strangers
}

// reached counts the members that a node has an answer of.
func reached(o *cli.OpsStatus) int {
	n := 0
	for _, m := range o.Members {
		if m.Status != nil {
			n++
		}
	}
	return n
}

// opsView sums up what nodes told about all members of their region.
func opsView(answers ...*cli.OpsStatus) regionStatus {
	base, members, strangers := membersOf(answers)
	own := base.Status
	view := regionStatus{ID: own.Region, Source: "ops", ClusterID: own.ClusterID, Leader: own.LeaderID, Term: own.Term, Problems: []string{}, Nodes: []nodeStatus{}}
	view.Root = base.Root
	t := tallyOf(members)
	if t.leader != nil {
		view.Leader = t.leader.ID
		view.Term = t.leader.Status.Term
	}
	var last uint64 // the newest index that anybody applied
	for _, m := range members {
		if m.Status != nil {
			last = max(last, m.Status.Applied)
			view.FeatureLevel = max(view.FeatureLevel, m.Status.FeatureLevel)
			view.NewestLevel = max(view.NewestLevel, m.Status.BuildLevel)
		}
	}
	for _, m := range members {
		n := m.view(&t, last)
		if m.Status != nil && !forming(m.Status) && !m.Status.Sealed && m.Status.Healthy {
			view.Unsealed++
		}
		view.Nodes = append(view.Nodes, n)
	}
	view.judge(&t, cli.WithoutQuorum(own.Lease, own.Hold))
	for _, m := range members {
		view.Problems = append(view.Problems, m.troubles(&t)...)
	}
	view.Problems = withStrays(view.Problems, members)
	view.noteBackups(members, time.Now())
	view.noteConflicts(members)
	for _, s := range strangers {
		view.Problems = append(view.Problems, fmt.Sprintf("--ops: %s of region %s is no member of region %s: ask nodes of one region at a time", s.Status.NodeID, s.Status.Region, view.ID))
	}
	return view
}

// view is a member as the result shows it; last is the newest index of the region.
func (m *member) view(t *tally, last uint64) nodeStatus {
	n := nodeStatus{ID: m.ID, Role: "non-voter", Address: m.Address, Answered: milliseconds(m.Took), Refuses: m.refusal(t.led()), Error: m.Error}
	if m.Voter {
		n.Role = "voter"
	}
	if m.Status != nil {
		n.Build = m.Status.Build
	}
	switch {
	case m.Status == nil:
		n.Role = "down"
		if n.Error == "" {
			n.Error = "no answer"
		}
	case forming(m.Status):
		n.Role = "forming"
	case m.Status.Role == "waiting": // it has not tried its root key, nor told how far it is
		n.DiskLow = m.Status.Disk.Low
	default:
		n.Applied, n.Lag, n.Sealed, n.DiskLow = m.Status.Applied, last-m.Status.Applied, m.Status.Sealed, m.Status.Disk.Low
		if m == t.leader {
			n.Role = "leader"
		}
	}
	return n
}

// forming says that a node has no region yet: it waits for other voters, or for
// the leader to make it. A sealed node is one that has a region and no key to it.
func forming(s *protocol.NodeStatus) bool {
	return s.Role == "forming" || s.Sealed && s.SealError == "" && s.ClusterID == "" && s.Role != "rebuilding" && s.Role != "waiting"
}
