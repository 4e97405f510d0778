package stall

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"meridian/cluster/disk"
	"meridian/cluster/internal/clusterpb"
	"meridian/cluster/internal/nodeerr"
	"meridian/cluster/internal/raftnode"
	"meridian/cluster/settings"
	"meridian/cluster/transport"
)

// padding makes a probe and its response larger than a jumbo frame.
var padding = make([]byte, transport.ProbeSize)

// errPath marks the failure of a check of the network.
var errPath = errors.New("large messages do not pass between it and a majority of the voters")

// Prober checks this node's disk and its network path to the other voters, and serves their checks. Its errors describe
// the checked node as "it".
type Prober struct {
	Timing    settings.Timing
	Raft      *raftnode.Replica
	Disk      *disk.Dir
	Transport *transport.Transport
}

// CheckLeader returns an error if this node's own disk or path can explain slow writes. It tolerates a slower disk than
// a successor may have, so that leadership does not move between similar nodes.
func (p *Prober) CheckLeader(ctx context.Context) error {
	if err := p.checkDisk(ctx, 2*p.syncLimit()); err != nil {
		return err
	}
	return p.CheckPath(ctx)
}

// CheckRecovered returns an error unless this node's disk and path are good enough for a successor.
func (p *Prober) CheckRecovered(ctx context.Context) error {
	if err := p.checkDisk(ctx, p.syncLimit()); err != nil {
		return err
	}
	return p.CheckPath(ctx)
}

// CheckPath returns an error unless large messages pass in both directions between this node and a majority.
func (p *Prober) CheckPath(ctx context.Context) error {
	ignoreDisk := func(*clusterpb.ProbeResponse) error { return nil }
	if p.probeMajority(ctx, "", ignoreDisk) != nil {
		return errPath
	}
	return nil
}

// AskToLead returns an error unless another voter confirms that it can lead without this node.
func (p *Prober) AskToLead(ctx context.Context, id raft.ServerID) error {
	ctx, cancel := context.WithTimeout(ctx, p.Timing.Lease)
	defer cancel()
	return p.call(id, func(peer clusterpb.InternodeClient) error {
		response, err := peer.CanLead(ctx, &clusterpb.CanLeadRequest{CommitIndex: p.Raft.CommitIndex()})
		return cmp.Or(err, problemError(response.GetProblem()))
	})
}

// ServeCanLead serves AskToLead of the given leader.
func (p *Prober) ServeCanLead(
	ctx context.Context, leader string, request *clusterpb.CanLeadRequest,
) *clusterpb.CanLeadResponse {
	return &clusterpb.CanLeadResponse{Problem: nodeerr.Message(p.checkSuccessor(ctx, leader, request.CommitIndex))}
}

// checkSuccessor returns an error unless this node can win an election and commit without the leader.
func (p *Prober) checkSuccessor(ctx context.Context, leader string, committed uint64) error {
	if p.Raft.LastIndex() < committed {
		return errors.New("its log is behind")
	}
	if err := p.Raft.CheckTakeover(raft.ServerID(leader)); err != nil {
		return err
	}
	if err := p.checkDisk(ctx, p.syncLimit()); err != nil {
		return err
	}
	return p.probeMajority(ctx, raft.ServerID(leader), func(r *clusterpb.ProbeResponse) error {
		return problemError(r.DiskProblem)
	})
}

// ServeProbe serves another voter's probe.
func (p *Prober) ServeProbe(ctx context.Context) *clusterpb.ProbeResponse {
	return &clusterpb.ProbeResponse{Padding: padding, DiskProblem: nodeerr.Message(p.checkDisk(ctx, p.syncLimit()))}
}

// syncLimit returns the longest sync with which a node can take part in an election. A vote takes six syncs, and a
// candidate waits for one to two heartbeat timeouts.
func (p *Prober) syncLimit() time.Duration { return p.Timing.Heartbeat / 4 }

// checkDisk returns an error if a sync takes longer than syncLimit now, or a recent storage call was slow. A write
// needs two such calls on the leader, so the limit for each is half of the delay at which a Watch begins its checks.
func (p *Prober) checkDisk(ctx context.Context, syncLimit time.Duration) error {
	if call := p.Disk.SlowestRecent(); call >= p.Timing.Hold/8 {
		return fmt.Errorf("its disk is slow: a write has taken %v", call.Round(100*time.Millisecond))
	}
	if err := p.Disk.ProbeSync(ctx, syncLimit); err != nil {
		return fmt.Errorf("its disk is slow or failing: %w", err)
	}
	return nil
}

// probeMajority probes the other voters, except one, until those whose responses pass check form a majority with this
// node.
func (p *Prober) probeMajority(
	ctx context.Context, except raft.ServerID, check func(*clusterpb.ProbeResponse) error,
) error {
	ctx, cancel := context.WithTimeout(ctx, p.Timing.Lease/2)
	defer cancel()
	voters := p.Raft.OtherVoters()
	missing := (len(voters) + 1) / 2
	voters = slices.DeleteFunc(voters, func(s raft.Server) bool { return s.ID == except })
	results := make(chan error)
	for _, voter := range voters {
		go func() { results <- p.probe(ctx, voter.ID, check) }()
	}
	errs := []error{errors.New("it reaches no healthy majority")}
	for range voters {
		err := <-results
		errs = append(errs, err)
		if err == nil {
			missing--
		}
		if missing == 0 {
			cancel()
		}
	}
	if missing > 0 {
		return errors.Join(errs...)
	}
	return nil
}

func (p *Prober) probe(ctx context.Context, id raft.ServerID, check func(*clusterpb.ProbeResponse) error) error {
	err := p.call(id, func(peer clusterpb.InternodeClient) error {
		response, err := peer.Probe(ctx, &clusterpb.ProbeRequest{Padding: padding})
		switch {
		case status.Code(err) == codes.Unimplemented:
			return nil // A voter before version 0.4.0 can only show that it is reachable.
		case err != nil:
			return err
		}
		return check(response)
	})
	if err != nil {
		return fmt.Errorf("%s: %w", id, err)
	}
	return nil
}

// call runs f with a connection of its own. The shared connection may be blocked by a large message, and a probe that
// does not arrive must not block it.
func (p *Prober) call(id raft.ServerID, f func(clusterpb.InternodeClient) error) error {
	conn, err := p.Transport.Connect(string(id), "")
	if err != nil {
		return err
	}
	defer conn.Close()
	return f(clusterpb.NewInternodeClient(conn))
}

// problemError converts a problem that a peer has reported to an error, and "" to nil.
func problemError(problem string) error {
	if problem == "" {
		return nil
	}
	return errors.New(problem)
}
