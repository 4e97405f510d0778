package region

import (
	"context"
	"errors"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"meridian/cluster/api/protocol"
	"meridian/cmd/meridian/internal/cli"
)

// NewStatusCommand is `meridian status`.
func NewStatusCommand() *cobra.Command {
	v := &cli.Verb{}
	var ops []string
	var check bool
	c := &cobra.Command{
		Use:   "status",
		Short: "Show on one screen what callers of a region get",
		Long: `Says whether reads, cryptography and writes are answered, how many more nodes
may fail before they are not, and for each shortfall why and what to do.

Where the address of a node's listen.ops is known (--ops, or the dev instance),
that node asks all members. Without it the endpoints are tried: that tells
neither whether the disks have room nor how many more nodes may fail. --ops
alone needs no endpoint and no access key; of several addresses all are asked.

If this host's own node is down, the command asks the other members.

The exit code is 5 if reads or writes are refused, else 0. --check prints one
line, for cron and monitoring, and ends with 1 if the region works but not at
full strength. An answer takes some seconds at most: an election that is under
way is waited for, a node that hangs is not.`,
		Args: cli.NoArgs,
	}
	ask := v.Run(func(ctx context.Context, s *cli.Session, _ []string) error {
		if s.Explain {
			_, err := s.Call(ctx, protocol.ActionDescribeRegions, nil, nil)
			return err
		}
		return showStatus(ctx, s.Printer, statusRegions(ctx, s, v), check)
	})
	c.RunE = func(c *cobra.Command, args []string) error {
		if len(ops) == 0 || v.Explain {
			return ask(c, args)
		}
		if err := v.Output.Check(c); err != nil {
			return err
		}
		ctx, stop := cli.Interruptible(c.Context())
		defer stop()
		return showStatus(ctx, v.Output.Printer(c), []statusRegion{{ops: ops}}, check)
	}
	v.AddTo(c)
	c.Flags().StringSliceVar(&ops, "ops", nil, "`URL` of a node's health listener (listen.ops), or several of one region")
	c.Flags().BoolVar(&check, "check", false, "one line for cron and monitoring; exit code 0: full strength, 1: it works and bears less, 5: refused")
	return c
}

// showStatus asks about regions, all at once, and prints what they give.
func showStatus(ctx context.Context, p *cli.Printer, regions []statusRegion, check bool) error {
	view := statusView{Regions: make([]regionStatus, len(regions))}
	var wg sync.WaitGroup
	for i, r := range regions {
		wg.Go(func() { view.Regions[i] = r.settled(ctx) })
	}
	wg.Wait()
	if ctx.Err() != nil {
		return cli.Fail(cli.ExitInterrupted, errors.New("interrupted"))
	}
	if check {
		return view.check(p)
	}
	return view.show(p)
}

// statusRegion is a region to ask about.
type statusRegion struct {
	id  string
	ops []string
	s   *cli.Session // nil: its API is not known
}

// statusRegions is the region that is called; all of the dev instance, or of
// --regions, if none was chosen.
func statusRegions(ctx context.Context, s *cli.Session, v *cli.Verb) []statusRegion {
	known := s.Target.Known
	if known == nil {
		return []statusRegion{{s: s}}
	}
	regions := []cli.ReadyRegion{*known}
	if v.Flags.Region == "" && len(v.Flags.Endpoints) == 0 && !s.Target.OnHost() {
		file, err := cli.ReadDevFile()
		if v.Flags.RegionsFile != "" {
			file, err = cli.ReadRegionsFile(v.Flags.RegionsFile)
		}
		if err == nil {
			regions = file.Regions
		}
	}
	var all []statusRegion
	for i := range regions {
		r := statusRegion{id: regions[i].ID, s: s}
		for _, n := range regions[i].Nodes {
			if n.Ops != "" {
				r.ops = append(r.ops, n.Ops)
			}
		}
		if other, err := v.InRegion(ctx, s, &regions[i]); err == nil {
			r.s = other
		}
		all = append(all, r)
	}
	return all
}

const (
	// electionTime is how long a region may be without a leader before that
	// counts: writes are held meanwhile, not refused.
	electionTime = 4 * time.Second
	electionLook = 200 * time.Millisecond
)

// settled asks, again while an election is under way.
func (r statusRegion) settled(ctx context.Context) regionStatus {
	end := time.Now().Add(electionTime)
	for {
		view := r.status(ctx)
		if !view.electing || !time.Now().Before(end) {
			return view
		}
		select {
		case <-time.After(electionLook):
		case <-ctx.Done():
			return view
		}
	}
}

// status asks the ops listeners, and the API if none of them answers.
func (r statusRegion) status(ctx context.Context) regionStatus {
	answers, failed := askOps(ctx, r.ops)
	switch {
	case len(answers) > 0:
		view := opsView(answers...)
		if len(failed) > view.down() { // else they are those of members that are down
			view.Problems = append(view.Problems, failed...)
		}
		return view
	case r.s != nil:
		return r.withoutOps(ctx)
	}
	return regionStatus{
		Source: "ops", State: stateRefused, Reads: readsNone, Writes: writesUnknown, Nodes: []nodeStatus{},
		Problems: []string{"no node that was asked answers: " + strings.Join(failed, "; ")},
	}
}

// withoutOps asks the API. If that is this host's node and it is down, it asks the other members.
func (r statusRegion) withoutOps(ctx context.Context) regionStatus {
	view := apiStatus(ctx, r.s, r.id)
	if !r.s.Target.OnHost() || view.down() < len(view.Nodes) {
		return view
	}
	answers, failed := askOtherNodes(ctx, r.s.Target.HostNode())
	if len(answers) > 0 {
		return opsView(answers...)
	}
	view.Problems = append(view.Problems, failed...)
	return view
}
