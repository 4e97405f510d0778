package audit

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"meridian/cluster/audit"
	"meridian/cmd/meridian/internal/cli"
)

// defaultLimit is for the formats that are written when all is there.
const defaultLimit = 1000

// searchView is what was found.
type searchView struct {
	Lines       []line   `json:"lines"`
	More        bool     `json:"more"` // than --limit
	SilentNodes []string `json:"silent_nodes,omitempty"`
	Gaps        []gap    `json:"gaps,omitempty"`
	// SampledCallers have requests that were only counted.
	SampledCallers []string `json:"sampled_callers,omitempty"`
	cli.Answered
}

func newSearchCommand() *cobra.Command {
	v := &cli.Verb{}
	filter := &filterFlags{}
	until := ""
	all := false
	limit := 0
	c := &cobra.Command{
		Use:   "search",
		Short: "Find who did what, on all nodes",
		Long: `Shows the requests that meet all conditions, the oldest first, from the trails of all members.
The table has a row for a request. json, yaml and jsonl have the lines with all their members,
and for a write two: begun and ended. The values of --context go to one node, which looks for
their digests.

It needs meridian:SearchAuditTrail, as the policy MeridianAuditAccess gives it. What was found is
printed also if a node did not answer (exit code 5) or lines are damaged (6). The search warns
of lines that are out of reach, because they were evicted or went with a removed node.`,
		Example: `  meridian audit search --key alias/payments --since 24h
  meridian audit search --context customer=42 --action Decrypt --output jsonl
  meridian audit search --user app --outcome refused --since 2026-12-01 --until 2026-12-08`,
		Args: cobra.NoArgs,
	}
	c.RunE = v.Run(func(ctx context.Context, s *cli.Session, _ []string) error {
		if limit < 0 {
			return cli.UsageError("--limit is a number of lines, or 0 for all")
		} else if !c.Flags().Changed("limit") && s.Format != "jsonl" {
			limit = defaultLimit
		}
		params, err := filter.params(ctx, s)
		if err != nil {
			return err
		}
		if err := addTime(s.Printer, params, "Until", until); err != nil {
			return err
		}
		if until != "" && params["Until"] <= params["Since"] {
			return cli.UsageError("--until %s is not after --since %s", until, filter.since)
		}
		params["OnlyRequests"], params["BestEffort"] = fmt.Sprint(!all), "true"
		found := &search{Session: s, limit: limit, view: searchView{Lines: []line{}}, begun: map[string]int{}}
		if err := found.gather(ctx, newPages(s, params)); err != nil {
			return err
		}
		return found.conclude()
	})
	v.AddTo(c)
	filter.addTo(c)
	c.Flags().StringVar(&until, "until", "", "`TIME` to end before, as for --since")
	c.Flags().BoolVar(&all, "all", false, "also what a trail says of itself: checkpoints, starts, losses, counts of refusals")
	c.Flags().IntVar(&limit, "limit", 0, fmt.Sprintf("`NUMBER` of rows or lines at the most; 0: all (default %d, and all for jsonl)", defaultLimit))
	return c
}

// search is one under way.
type search struct {
	*cli.Session
	limit, taken int
	view         searchView
	begun        map[string]int // the rows of writes that have not ended, by request
	first        *page
	next         string // the time of the first line beyond the limit
}

func (s *search) gather(ctx context.Context, ps *pages) error {
	for more := true; more && !s.view.More; {
		p, err := ps.next(ctx)
		if err != nil {
			return err
		}
		// Who was silent before has caught up.
		more = p.More
		s.view.SilentNodes = p.SilentNodes.NodeId
		s.view.Answered = p.answered
		s.view.Gaps = append(s.view.Gaps, p.Gaps.Gap...)
		s.view.SampledCallers = append(s.view.SampledCallers, p.SampledCallers.Who...)
		slices.Sort(s.view.SampledCallers)
		s.view.SampledCallers = slices.Compact(s.view.SampledCallers)
		s.first = cmp.Or(s.first, p)
		take := s.keep
		if s.Format == "jsonl" {
			take = s.stream
		}
		if err := take(p.Lines.Line); err != nil {
			return err
		}
	}
	return nil
}

// admits counts a line, if the limit has room for it.
func (s *search) admits(text string) (bool, error) {
	if s.limit == 0 || s.taken < s.limit {
		s.taken++
		return true, nil
	}
	if s.view.More {
		return false, nil
	}
	l, err := parseLine(text)
	s.view.More = true
	s.next = l.Time
	return false, err
}

// stream prints lines as the files have them.
func (s *search) stream(texts []string) error {
	var out []byte
	for _, text := range texts {
		if ok, err := s.admits(text); err != nil {
			return err
		} else if ok {
			out = append(append(out, text...), '\n')
		}
	}
	_, err := s.Out.Write(out)
	return err
}

// keep gathers lines. For people a later one of a write takes the place of that which has begun it.
func (s *search) keep(texts []string) error {
	for _, text := range texts {
		l, err := parseLine(text)
		if err != nil {
			return err
		}
		if row, ok := s.begun[l.Request]; ok {
			l.Time = s.view.Lines[row].Time
			s.view.Lines[row] = l
		} else if ok, err := s.admits(text); err != nil {
			return err
		} else if ok {
			if s.Human() && l.Event == audit.EventBegun {
				s.begun[l.Request] = len(s.view.Lines)
			}
			s.view.Lines = append(s.view.Lines, l)
		}
	}
	return nil
}

// conclude prints what is not yet, and says what the result lacks.
func (s *search) conclude() error {
	if s.Format != "jsonl" {
		if err := s.Value(s.view, func(w io.Writer) { writeTable(s.Printer, w, s.view.Lines) }); err != nil {
			return err
		}
	}
	s.warnOfMissing()
	if s.view.More {
		s.Warn("There are more than these %d: go on with --since %s, or give --limit 0.", s.limit, s.next)
	} else if s.taken == 0 && s.Human() {
		s.Warn("No line matches.")
	}
	return incomplete(s.view.SilentNodes, anyDamaged(s.view.Gaps))
}

// warnOfMissing names every reason why a request that happened may be missing from the result.
func (s *search) warnOfMissing() {
	for _, g := range s.view.Gaps {
		s.WarnAlways("%s", g)
	}
	if callers := s.view.SampledCallers; len(callers) > 0 {
		s.Warn("Some rejected requests of %s were only counted; --all --user NAME shows the counts.", strings.Join(callers, ", "))
	}
	if s.first.RestoreDate != "" {
		s.Warn("The region was restored or recovered at %s. Earlier records are found only on hosts that kept their disks.", s.first.RestoreDate)
	}
	if unknown := s.first.UnknownCallers; unknown != nil && len(unknown.Who) > 0 && s.taken == 0 {
		s.Warn("The region has no user or access key %s now. Names are case-sensitive.", strings.Join(unknown.Who, ", "))
	}
}

func anyDamaged(gaps []gap) bool {
	return slices.ContainsFunc(gaps, func(g gap) bool { return g.Why == audit.GapDamaged })
}

// incomplete is nil for a result that has all lines that are kept.
func incomplete(silent []string, damaged bool) error {
	switch {
	case len(silent) > 0:
		return cli.Fail(cli.ExitUnavailable, errors.New("the result is incomplete: "+silence(silent)))
	case damaged:
		return cli.Fail(cli.ExitVerification, errors.New("the result is incomplete: lines are damaged or missing"))
	}
	return nil
}
