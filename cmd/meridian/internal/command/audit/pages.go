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

// searchPage is one response of SearchAuditTrail.
type searchPage struct {
	Lines              struct{ Line []string }
	More               bool
	Cursor, NextCursor string
	KeyId              string
	SilentNodes        struct{ NodeId []string }
	Gaps               struct{ Gap []auditGap }
	SampledCallers     struct{ Who []string }
	UnknownCallers     *struct{ Who []string } // nil if the node runs an earlier release
	RestoreDate        string

	origin cli.Answered
}

// searchPager fetches the pages of a search in order. It keeps the cursor in its own copy of the parameters.
type searchPager struct {
	s      *cli.Session
	params map[string]string
}

func newSearchPager(s *cli.Session, params map[string]string) *searchPager {
	return &searchPager{s, maps.Clone(params)}
}

// next fetches the next page. After an error the cursor is unchanged, so next can be retried. Under --explain-api it
// returns cli.ErrExplained.
func (pager *searchPager) next(ctx context.Context) (*searchPage, error) {
	p := new(searchPage)
	resp, err := pager.s.CallOwn(ctx, protocol.ActionSearchAuditTrail, pager.params, p)
	if err != nil {
		return nil, err
	} else if pager.s.Explain {
		return nil, cli.ErrExplained
	}
	if p.UnknownCallers == nil && strings.Contains(pager.params["Who"]+pager.params["ActionName"], ",") {
		return nil, errors.New(
			"node " + resp.Node + " runs an earlier release, which takes no lists: " +
				"search for one user and one action at a time",
		)
	}
	_, isLaterPage := pager.params["Cursor"]
	if !isLaterPage && p.KeyId == "" && pager.params["KeyId"] != "" {
		pager.s.Warn(
			"%s names no key now, so only lines with that name are found. A Decrypt has the key's id alone.",
			pager.params["KeyId"],
		)
	}
	pager.params["Cursor"] = p.NextCursor
	p.origin = cli.AnsweredBy(resp)
	return p, nil
}

// auditGap is a range of records that is missing from a stream of the audit log.
type auditGap struct {
	Stream string `json:"stream"`
	From   uint64 `json:"from"`
	To     uint64 `json:"to,omitempty"` // 0 if the end is unknown
	Why    string `json:"why"`
	Before string `json:"before,omitempty"` // the time of the next record
}

func (g auditGap) String() string {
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
		return lines + ": out of reach, because no member has this chain. Node " +
			auditlog.NodeOf(path.Dir(g.Stream)) + " was removed, or has lost these files."
	case audit.GapWentBack:
		return lines + ": the node's disk has gone back, and gives these numbers to other lines."
	}
	return lines + ": damaged or missing. On a copy of the node's folder meridian audit verify says more."
}

// unreachableText names the nodes that did not respond, for use in a sentence.
func unreachableText(nodes []string) string {
	return "no answer from " + strings.Join(nodes, ", ") + " (down, or without an audit trail)"
}

// auditRecord is one line of the audit log. The fields are those of a request record; they serve the table and the JSON
// schema. JSON output is the original line, with all fields that it has.
type auditRecord struct {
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
	Keys          []batchKeyUse     `json:"keys,omitempty"`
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

	raw string // the line as the server sent it
}

// batchKeyUse counts the rows that a batch request processed with one key version.
type batchKeyUse struct {
	Key          string `json:"key"`
	Version      string `json:"version,omitempty"`
	Rows         uint64 `json:"rows,omitempty"`
	RejectedRows uint64 `json:"refused,omitempty"`
}

// MarshalJSON returns the record exactly as the server sent it.
func (l auditRecord) MarshalJSON() ([]byte, error) { return []byte(l.raw), nil }

// parseLogLine parses the fields that every audit record has, and checks that the line arrived as it was written.
func parseLogLine(text string) (auditlog.Line, error) {
	l, err := auditlog.ParseLine([]byte(text + "\n"))
	if err != nil {
		return l, fmt.Errorf("the answer can't be read: %w", err)
	}
	return l, nil
}

func parseRecord(text string) (auditRecord, error) {
	l := auditRecord{raw: text}
	if err := json.Unmarshal([]byte(text), &l); err != nil {
		return l, fmt.Errorf("the answer can't be read: %w", err)
	}
	return l, nil
}

// findReportRecords returns the audit records of successful RecordReport calls for the report with the given SHA-256,
// in hex. It also returns the unreachable nodes, which may have further records.
func findReportRecords(
	ctx context.Context,
	s *cli.Session,
	digest string,
) (found []auditRecord, unreachable []string, err error) {
	pager := newSearchPager(s, map[string]string{
		"ActionName":   protocol.ActionRecordReport,
		"ReportDigest": digest,
		"Outcome":      audit.OutcomeOK,
		"File":         string(auditlog.Changes),
		"BestEffort":   "true",
	})
	for {
		p, err := pager.next(ctx)
		if err != nil {
			return nil, nil, err
		}
		for _, text := range p.Lines.Line {
			l, err := parseRecord(text)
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
