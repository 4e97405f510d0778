package audit

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"meridian/cluster/api/client"
	"meridian/cluster/api/protocol"
	"meridian/cluster/audit/auditsearch"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/store/textfile"
)

const (
	defaultTailLines = 10

	// Each poll writes an audit record itself, so polling slows down while nothing else happens.
	minPollInterval = time.Second
	maxPollInterval = 5 * time.Second
)

func newTailCommand() *cobra.Command {
	v := &cli.APICommand{}
	filter := &filterFlags{}
	after := ""
	follow := false
	c := &cobra.Command{
		Use:   "tail",
		Short: "Print the lines of all nodes as they come, for a log shipper",
		Long: `Prints lines as JSON, whatever --output says: those among the last ten that meet the
conditions, or all from --since on, or all behind --after. Each has one member more than in its
file, "cursor", which says how far all nodes have been read. Given the last line that has arrived,
or its cursor, --after goes on without losing or repeating one, through any node and across
restarts. Given nothing, as by an empty file, it begins at --since or with the oldest that is kept.

Only lines that are on disk are printed. Those of a node that does not answer come when it does.
Stderr says who is silent, and which lines were removed before they were read. --follow outlasts
nodes that are away, and ends with exit code 0 by Ctrl-C, SIGTERM or a closed pipe; without it the
codes are those of search. It needs meridian:SearchAuditTrail.`,
		Example: `  meridian audit tail --follow --key alias/payments
  touch audit.jsonl; meridian audit tail --follow --after "$(tail -n 1 audit.jsonl)" >> audit.jsonl`,
		Args: cobra.NoArgs,
	}
	c.RunE = v.Run(func(ctx context.Context, s *cli.Session, _ []string) error {
		params, err := filter.params(ctx, s)
		if err != nil {
			return err
		}
		t := &tailRun{Session: s, follow: follow, after: time.After}
		if c.Flags().Changed("after") {
			params["Cursor"], err = parseAfterFlag(after, s.In)
			if err != nil {
				return err
			}
		} else if filter.since == "" {
			params["Last"] = fmt.Sprint(defaultTailLines)
			t.firstPageLimit = defaultTailLines
		}
		signal.Ignore(syscall.SIGPIPE)
		err = t.run(ctx, newSearchPager(s, params))
		if t.pipeClosed || follow && ctx.Err() != nil {
			return nil
		}
		return err
	})
	v.AddTo(c)
	filter.addTo(c)
	c.Flags().StringVar(&after, "after", "",
		"the last `LINE` that this verb has printed, or its cursor; - reads it from stdin")
	c.Flags().BoolVarP(&follow, "follow", "f", false, "wait for more")
	return c
}

// parseAfterFlag returns the cursor from --after, whose value is a cursor, a line that tail printed, or "-" to read
// either from in. An empty value is a valid cursor that means the beginning.
func parseAfterFlag(after string, in io.Reader) (string, error) {
	if after == "-" {
		text, err := textfile.Read(in, "stdin", auditsearch.MaxPageBytes)
		if err != nil {
			return "", clierr.UsageError("--after: %w: want one line", err)
		}
		after = string(text)
	}
	after = strings.TrimSpace(after)
	if strings.HasPrefix(after, "{") {
		var l struct{ Cursor string }
		if json.Unmarshal([]byte(after), &l) != nil {
			return "", clierr.UsageError(
				"--after: this is not one whole line. If it was cut, remove it and give the one before",
			)
		}
		after = l.Cursor
		if after == "" {
			return "", clierr.UsageError(
				`--after: the line has no "cursor". Give one that meridian audit tail has printed, or begin with --since`,
			)
		}
	}
	if _, err := auditsearch.ParseCursor(after); err != nil {
		return "", clierr.UsageError(
			`--after: want a line that meridian audit tail has printed, or the value of its "cursor"`,
		)
	}
	return after, nil
}

// tailRun is the state of one run of `meridian audit tail`.
type tailRun struct {
	*cli.Session
	follow         bool
	firstPageLimit int                                  // print only this many last records of the first page; 0: all
	after          func(time.Duration) <-chan time.Time // time.After, except in tests

	unreachable   []string // the nodes that the last page lacked
	failing       bool     // the last poll failed, and that was reported
	sawCorruption bool     // a page reported corrupt or missing records
	pipeClosed    bool     // the reader of stdout has gone away
}

// run prints the available records. Under --follow it then polls until ctx ends, retrying temporary errors. The poll
// interval grows while the log is idle.
func (t *tailRun) run(ctx context.Context, pager *searchPager) error {
	for interval := minPollInterval; ; interval = min(interval+minPollInterval, maxPollInterval) {
		sawActivity, err := t.catchUp(ctx, pager)
		switch {
		case !t.follow && err == nil:
			return incompleteResultError(t.unreachable, t.sawCorruption)
		case err != nil && (!t.follow || !isRetryable(err) || ctx.Err() != nil):
			return err
		case err != nil && !t.failing:
			t.failing = true
			t.Warn("Waiting: %v", err)
		}
		if sawActivity {
			interval = minPollInterval
		}
		select {
		case <-t.after(interval):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// isRetryable reports whether err is temporary: a server error, throttling, or an unreachable region.
func isRetryable(err error) bool {
	if apiErr, ok := errors.AsType[*client.Error](err); ok {
		return apiErr.Status >= http.StatusInternalServerError || apiErr.Status == http.StatusTooManyRequests
	}
	return clierr.ExitCode(err) == clierr.ExitUnavailable
}

// catchUp prints pages until it reaches the end of the log. It reports whether it saw any request other than an audit
// search.
func (t *tailRun) catchUp(ctx context.Context, pager *searchPager) (sawActivity bool, err error) {
	for {
		p, err := pager.next(ctx)
		if err != nil {
			return sawActivity, err
		}
		t.reportChanges(p)
		pageHadActivity, err := t.printPage(p)
		sawActivity = sawActivity || pageHadActivity
		if err != nil || !p.More {
			return sawActivity, err
		}
	}
}

// reportChanges warns about the page's gaps, and about changes in reachability since the previous page.
func (t *tailRun) reportChanges(p *searchPage) {
	if t.failing {
		t.Warn("The region answers again.")
	}
	if unreachable := p.SilentNodes.NodeId; t.follow && !slices.Equal(unreachable, t.unreachable) {
		if len(unreachable) == 0 {
			t.Warn("All members answer again.")
		} else {
			t.Warn("Going on with %s. Lines from there come later.", unreachableText(unreachable))
		}
	}
	t.failing = false
	t.unreachable = p.SilentNodes.NodeId
	t.sawCorruption = t.sawCorruption || hasCorruptGap(p.Gaps.Gap)
	for _, g := range p.Gaps.Gap {
		t.Warn("%s", g)
	}
}

// printPage prints the page's records, each with an added field "cursor" from which --after can resume. Each record is
// a separate write, so that a killed process is unlikely to leave half a line. It reports whether the page has any
// request other than an audit search.
func (t *tailRun) printPage(p *searchPage) (sawActivity bool, err error) {
	cursor, err := auditsearch.ParseCursor(p.Cursor)
	if err != nil {
		return false, fmt.Errorf("the answer can't be read: %w", err)
	}
	searchAction := []byte(auditsearch.EncodeField("action", protocol.ActionSearchAuditTrail))
	for i, text := range p.Lines.Line {
		l, err := parseLogLine(text)
		if err != nil {
			return sawActivity, err
		}
		cursor.Positions[l.Stream] = l.Number
		isRequest := l.Body.IsEvent(auditsearch.EventRequest) || l.Body.IsEvent(auditsearch.EventBegun)
		sawActivity = sawActivity || isRequest && !bytes.Contains(l.Body, searchAction)
		if t.firstPageLimit > 0 && i < len(p.Lines.Line)-t.firstPageLimit {
			continue
		}
		if _, err := io.WriteString(t.Out, text[:len(text)-1]+`,"cursor":"`+cursor.String()+"\"}\n"); err != nil {
			t.pipeClosed = errors.Is(err, syscall.EPIPE)
			return sawActivity, err
		}
	}
	t.firstPageLimit = 0
	return sawActivity, nil
}
