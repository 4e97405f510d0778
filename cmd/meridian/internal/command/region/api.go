package region

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"sync"
	"time"

	"meridian/cluster/api/client"
	"meridian/cluster/api/protocol"
	"meridian/cmd/meridian/internal/cli"
)

// probeLimit bounds each call to an endpoint: longer than an election takes, so
// that one is waited for.
const probeLimit = 4 * time.Second

// endpointAnswers is what one endpoint came to.
type endpointAnswers struct {
	node     nodeStatus
	region   string
	peers    []string
	leading  bool // a majority has confirmed its leader, or nobody can say
	problems []string
}

// apiStatus is what the endpoints answer for themselves, all asked at once.
func apiStatus(ctx context.Context, s *cli.Session, id string) regionStatus {
	view := regionStatus{ID: id, Source: "api", Problems: []string{}, Nodes: []nodeStatus{}}
	found := make([]endpointAnswers, len(s.Target.Endpoints))
	var wg sync.WaitGroup
	for i, e := range s.Target.Endpoints {
		wg.Go(func() { found[i] = tryEndpoint(ctx, s, e) })
	}
	wg.Wait()
	leading := false
	reached := false
	for _, f := range found {
		if f.region != "" {
			view.ID = f.region
		}
		if f.peers != nil {
			view.Peers = f.peers
		}
		if f.node.Refuses == "" {
			view.Answering++
		}
		leading = leading || f.leading
		reached = reached || f.node.Error == ""
		view.Nodes = append(view.Nodes, f.node)
		view.Problems = append(view.Problems, f.problems...)
	}
	view.judgeAPI(leading, reached)
	return view
}

// judgeAPI says what callers get, as far as the API shows: whether any endpoint
// could be asked, and one found a leader with a majority.
func (r *regionStatus) judgeAPI(leading, reached bool) {
	r.Unsealed = r.Answering
	r.Reads = readsBy(r.Answering, len(r.Nodes))
	r.Writes = writesRefused
	why := ""
	switch {
	case leading:
		r.Writes = writesUnknown
		r.Unknown = []string{"whether the disks have room for writes", "how many more nodes may fail"}
	case reached:
		why = "no leader with a majority of the region answers: writes are refused. Start the nodes that are down; a node's listen.ops tells which (--ops URL)"
	default:
		why = "no endpoint could be asked"
	}
	if why != "" {
		r.Problems = append([]string{why}, r.Problems...)
	}
	r.setState()
}

// tryEndpoint asks one endpoint who it is, for something that takes a lease and
// the keyring, and for what only a leader with a majority can vouch for.
func tryEndpoint(ctx context.Context, s *cli.Session, endpoint string) endpointAnswers {
	f := endpointAnswers{node: nodeStatus{ID: endpoint, Role: "node", Address: endpoint}}
	t := *s.Target
	t.Endpoints = []string{endpoint}
	t.Timeout = min(t.Timeout, probeLimit)
	t.Linearizable = false
	plain, err := s.With(&t)
	if err != nil {
		return f.down(err)
	}
	defer plain.Client.Close()
	t.Linearizable = true
	linearizable, err := s.With(&t)
	if err != nil {
		return f.down(err)
	}
	defer linearizable.Client.Close()

	var crypto, leader error
	var wg sync.WaitGroup
	wg.Go(func() { _, crypto = plain.Client.CallOwn(ctx, protocol.ActionGetTransportKey, nil, nil) })
	wg.Go(func() {
		_, leader = linearizable.Client.Call(ctx, protocol.ActionListKeys, map[string]string{"PageSize": "1"}, nil)
	})
	err = f.identify(ctx, plain)
	wg.Wait()
	if err != nil {
		return f.down(err)
	}
	f.leading = unavailable(leader) == ""
	if why := unavailable(crypto); why != "" && cli.ReasonOf(crypto) != protocol.ReasonNoTransportKey {
		f.node.Refuses = refusesNotReady
		f.node.Sealed = cli.ReasonOf(crypto) == protocol.ReasonSealed
		if f.node.Sealed {
			f.node.Refuses = protocol.RefusesSealed
		}
		f.problems = append(f.problems, f.node.ID+" refuses: "+why)
	}
	return f
}

// identify asks for the region and its peers, which every server of the API tells.
func (f *endpointAnswers) identify(ctx context.Context, s *cli.Session) error {
	var answer struct {
		Regions struct{ Region []struct{ RegionId string } }
	}
	began := time.Now()
	resp, err := s.Send(ctx, protocol.ActionDescribeRegions, nil, &answer)
	if err != nil {
		return err
	}
	f.node.Answered = milliseconds(time.Since(began))
	f.region = resp.Region
	f.node.Applied = resp.Index
	if resp.Node != "" {
		f.node.ID = resp.Node
	}
	for _, r := range answer.Regions.Region {
		if r.RegionId != resp.Region {
			f.peers = append(f.peers, r.RegionId)
		}
	}
	return nil
}

// down notes that an endpoint does not answer.
func (f endpointAnswers) down(err error) endpointAnswers {
	f.node.Role, f.node.Refuses, f.node.Error = "down", refusesDown, err.Error()
	text := strings.TrimPrefix(err.Error(), "no node answers: ") // others may
	if !strings.Contains(text, f.node.Address) {
		text = f.node.Address + ": " + text
	}
	f.problems = append(f.problems, text)
	return f
}

// unavailable is why a node cannot answer now, empty if it can. A call that it
// refuses for another reason, or that a service does not know, tells nothing
// against it.
func unavailable(err error) string {
	var refused *client.Error
	switch {
	case err == nil:
		return ""
	case !errors.As(err, &refused):
		return "no answer in time"
	case refused.Status == http.StatusServiceUnavailable:
		return cli.PlainMessage(refused)
	}
	return ""
}
