package audit

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"path"
	"strings"

	"meridian/cluster/api/protocol"
	"meridian/cluster/audit"
	"meridian/cluster/audit/auditlog"
	"meridian/cmd/meridian/internal/cli"
)

// page is an answer of SearchAuditTrail.
type page struct {
	Lines              struct{ Line []string }
	More               bool
	Cursor, NextCursor string
	KeyId              string
	SilentNodes        struct{ NodeId []string }
	Gaps               struct{ Gap []gap }
	SampledCallers     struct{ Who []string }
	UnknownCallers     *struct{ Who []string } // nil: the node has an earlier release
	RestoreDate        string

	answered cli.Answered
}

// pages asks for one page after the other.
type pages struct {
	s      *cli.Session
	params map[string]string
}

func newPages(s *cli.Session, params map[string]string) *pages { return &pages{s, maps.Clone(params)} }

// next can be called again after an error. Under --explain-api it ends the verb.
func (ps *pages) next(ctx context.Context) (*page, error) {
	p := new(page)
	resp, err := ps.s.CallOwn(ctx, protocol.ActionSearchAuditTrail, ps.params, p)
	if err != nil {
		return nil, err
	} else if ps.s.Explain {
		return nil, cli.ErrExplained
	}
	if p.UnknownCallers == nil && strings.Contains(ps.params["Who"]+ps.params["ActionName"], ",") {
		return nil, errors.New("node " + resp.Node + " runs an earlier release, which takes no lists: search for one user and one action at a time")
	}
	if _, later := ps.params["Cursor"]; !later && p.KeyId == "" && ps.params["KeyId"] != "" {
		ps.s.Warn("%s names no key now, so only lines with that name are found. A Decrypt has the key's id alone.", ps.params["KeyId"])
	}
	ps.params["Cursor"], p.answered = p.NextCursor, cli.AnsweredBy(resp)
	return p, nil
}

// gap is lines that are not there.
type gap struct {
	Stream string `json:"stream"`
	From   uint64 `json:"from"`
	To     uint64 `json:"to,omitempty"`
	Why    string `json:"why"`
	Before string `json:"before,omitempty"` // the time of the next line
}

func (g gap) String() string {
	lines := fmt.Sprintf("%s, lines %d to %d", g.Stream, g.From, g.To)
	switch g.To {
	case 0:
		lines = fmt.Sprintf("%s, any lines from %d on", g.Stream, g.From)
	case g.From:
		lines = fmt.Sprintf("%s, line %d", g.Stream, g.From)
	}
	if g.Before != "" {
		lines += " (before " + g.Before + ")"
	}
	switch g.Why {
	case audit.GapRemoved:
		return lines + ": no longer kept."
	case audit.GapGone:
		return lines + ": out of reach, because no member has this chain. Node " + auditlog.NodeOf(path.Dir(g.Stream)) + " was removed, or has lost these files."
	case audit.GapWentBack:
		return lines + ": the node's disk has gone back, and gives these numbers to other lines."
	}
	return lines + ": damaged or missing. On a copy of the node's folder meridian audit verify says more."
}

func silence(nodes []string) string {
	return "no answer from " + strings.Join(nodes, ", ") + " (down, or without an audit trail)"
}

// line is one of a trail. It is printed with all members that it has; these are those of requests.
type line struct {
	Line          string            `json:"line"`
	Time          string            `json:"time"`
	Node          string            `json:"node"`
	Event         string            `json:"event"`
	Request       string            `json:"request,omitempty"`
	Action        string            `json:"action,omitempty"`
	Who           string            `json:"who,omitempty"`
	AccessKey     string            `json:"access_key,omitempty"`
	From          string            `json:"from,omitempty"`
	Key           string            `json:"key,omitempty"`
	Version       string            `json:"version,omitempty"`
	Keys          []keyUse          `json:"keys,omitempty"`
	Alias         string            `json:"alias,omitempty"`
	Made          string            `json:"made,omitempty"`
	SourceContext map[string]string `json:"source_context,omitempty"`
	Context       map[string]string `json:"context,omitempty"`
	Params        map[string]string `json:"params,omitempty"`
	Reason        string            `json:"reason,omitempty"`
	Command       string            `json:"command,omitempty"`
	Change        string            `json:"change,omitempty"`
	Outcome       string            `json:"outcome,omitempty"`
	Micros        uint64            `json:"micros,omitempty"`

	text string
}

type keyUse struct {
	Key     string `json:"key"`
	Version string `json:"version,omitempty"`
	Rows    uint64 `json:"rows,omitempty"`
	Refused uint64 `json:"refused,omitempty"`
}

func (l line) MarshalJSON() ([]byte, error) { return []byte(l.text), nil }

// head reads what every line has, and finds out whether it has come as it was written.
func head(text string) (auditlog.Line, error) {
	l, err := auditlog.ParseLine([]byte(text + "\n"))
	if err != nil {
		return l, fmt.Errorf("the answer can't be read: %w", err)
	}
	return l, nil
}

func parseLine(text string) (line, error) {
	l := line{text: text}
	if err := json.Unmarshal([]byte(text), &l); err != nil {
		return l, fmt.Errorf("the answer can't be read: %w", err)
	}
	return l, nil
}

// findRecords returns the lines which say that the region has recorded a report of a SHA-256, in hex. Silent nodes may have more.
func findRecords(ctx context.Context, s *cli.Session, digest string) (found []line, silent []string, err error) {
	ps := newPages(s, map[string]string{
		"ActionName": protocol.ActionRecordReport, "ReportDigest": digest, "Outcome": audit.OutcomeOK, "File": string(auditlog.Changes), "BestEffort": "true",
	})
	for {
		p, err := ps.next(ctx)
		if err != nil {
			return nil, nil, err
		}
		for _, text := range p.Lines.Line {
			l, err := parseLine(text)
			if err != nil {
				return nil, nil, err
			}
			found = append(found, l)
		}
		if !p.More {
			return found, p.SilentNodes.NodeId, nil
		}
	}
}
