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
	"meridian/cluster/audit"
	"meridian/cmd/meridian/internal/cli"
	"meridian/store/textfile"
)

const (
	lastLines = 10
	// Each question leaves a line itself, so a trail that has nothing else to tell is asked less often.
	leastPause, mostPause = time.Second, 5 * time.Second
)

func newTailCommand() *cobra.Command {
	v := &cli.Verb{}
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
		t := &tail{Session: s, follow: follow, pause: time.After}
		if c.Flags().Changed("after") {
			params["Cursor"], err = cursorOf(after, s.In)
			if err != nil {
				return err
			}
		} else if filter.since == "" {
			params["Last"], t.only = fmt.Sprint(lastLines), lastLines
		}
		signal.Ignore(syscall.SIGPIPE)
		err = t.run(ctx, newPages(s, params))
		if t.closed || follow && ctx.Err() != nil {
			return nil
		}
		return err
	})
	v.AddTo(c)
	filter.addTo(c)
	c.Flags().StringVar(&after, "after", "", "the last `LINE` that this verb has printed, or its cursor; - reads it from stdin")
	c.Flags().BoolVarP(&follow, "follow", "f", false, "wait for more")
	return c
}

// cursorOf reads --after.
func cursorOf(after string, in io.Reader) (string, error) {
	if after == "-" {
		text, err := textfile.Read(in, "stdin", audit.PageBytes)
		if err != nil {
			return "", cli.UsageError("--after: %w: want one line", err)
		}
		after = string(text)
	}
	after = strings.TrimSpace(after)
	if strings.HasPrefix(after, "{") {
		var l struct{ Cursor string }
		if json.Unmarshal([]byte(after), &l) != nil {
			return "", cli.UsageError("--after: this is not one whole line. If it was cut, remove it and give the one before")
		} else if after = l.Cursor; after == "" {
			return "", cli.UsageError(`--after: the line has no "cursor". Give one that meridian audit tail has printed, or begin with --since`)
		}
	}
	if _, err := audit.ParseCursor(after); err != nil {
		return "", cli.UsageError(`--after: want a line that meridian audit tail has printed, or the value of its "cursor"`)
	}
	return after, nil
}

// tail is one under way.
type tail struct {
	*cli.Session
	follow bool
	only   int // of the first page, the last so many lines; 0: all
	pause  func(time.Duration) <-chan time.Time

	silent                   []string
	failing, damaged, closed bool
}

func (t *tail) run(ctx context.Context, ps *pages) error {
	for pause := leastPause; ; pause = min(pause+leastPause, mostPause) {
		news, err := t.catchUp(ctx, ps)
		switch {
		case !t.follow && err == nil:
			return incomplete(t.silent, t.damaged)
		case err != nil && (!t.follow || !mayPass(err) || ctx.Err() != nil):
			return err
		case err != nil && !t.failing:
			t.failing = true
			t.Warn("Waiting: %v", err)
		}
		if news {
			pause = leastPause
		}
		select {
		case <-t.pause(pause):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// mayPass says that it may help to ask again.
func mayPass(err error) bool {
	if refused, ok := errors.AsType[*client.Error](err); ok {
		return refused.Status >= http.StatusInternalServerError || refused.Status == http.StatusTooManyRequests
	}
	return cli.ExitOf(err) == cli.ExitUnavailable
}

// catchUp prints all that there is now, and reports whether anything has happened but searches.
func (t *tail) catchUp(ctx context.Context, ps *pages) (news bool, err error) {
	for {
		p, err := ps.next(ctx)
		if err != nil {
			return news, err
		}
		t.tell(p)
		some, err := t.print(p)
		news = news || some
		if err != nil || !p.More {
			return news, err
		}
	}
}

// tell says what has changed about the nodes, and what is not there.
func (t *tail) tell(p *page) {
	if t.failing {
		t.Warn("The region answers again.")
	}
	if silent := p.SilentNodes.NodeId; t.follow && !slices.Equal(silent, t.silent) {
		if len(silent) == 0 {
			t.Warn("All members answer again.")
		} else {
			t.Warn("Going on with %s. Lines from there come later.", silence(silent))
		}
	}
	t.failing, t.silent, t.damaged = false, p.SilentNodes.NodeId, t.damaged || anyDamaged(p.Gaps.Gap)
	for _, g := range p.Gaps.Gap {
		t.Warn("%s", g)
	}
}

// print gives each line a write of its own, so that a kill hardly cuts one.
func (t *tail) print(p *page) (news bool, err error) {
	cursor, err := audit.ParseCursor(p.Cursor)
	if err != nil {
		return false, fmt.Errorf("the answer can't be read: %w", err)
	}
	own := []byte(audit.Member("action", protocol.ActionSearchAuditTrail))
	for i, text := range p.Lines.Line {
		l, err := head(text)
		if err != nil {
			return news, err
		}
		cursor.Lines[l.Stream] = l.Number
		news = news || (l.Body.Is(audit.EventRequest) || l.Body.Is(audit.EventBegun)) && !bytes.Contains(l.Body, own)
		if t.only > 0 && i < len(p.Lines.Line)-t.only {
			continue
		}
		if _, err := io.WriteString(t.Out, text[:len(text)-1]+`,"cursor":"`+cursor.String()+"\"}\n"); err != nil {
			t.closed = errors.Is(err, syscall.EPIPE)
			return news, err
		}
	}
	t.only = 0
	return news, nil
}
