package audit

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"strings"

	"meridian/cluster/api/protocol"
	"meridian/cluster/audit/auditlog"
	"meridian/cluster/audit/auditsearch"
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
	Warning            string // set if the node could not check the two fields above

	origin cli.ResponseInfo
}

// searchPager fetches the pages of a search in order. It keeps the cursor in its own copy of the parameters.
type searchPager struct {
	s      *cli.Session
	params map[string]string
}

func newSearchPager(s *cli.Session, params map[string]string) *searchPager {
	return &searchPager{s, maps.Clone(params)}
}

// next fetches the next page. After an error the cursor is unchanged, so next can be retried. It fails if the search
// lists several users or actions and the node is too old for that. Under --explain-api it returns cli.ErrExplained.
func (pager *searchPager) next(ctx context.Context) (*searchPage, error) {
	p := new(searchPage)
	resp, err := pager.s.CallMeridian(ctx, protocol.ActionSearchAuditTrail, pager.params, p)
	if err != nil {
		return nil, err
	} else if pager.s.Explain {
		return nil, cli.ErrExplained
	}
	if p.UnknownCallers == nil && strings.Contains(pager.params["Who"]+pager.params["ActionName"], ",") {
		return nil, errors.New(
			"node " + resp.Node + " runs an earlier release that does not support lists: search for one user and one " +
				"action at a time",
		)
	}
	_, isLaterPage := pager.params["Cursor"]
	if !isLaterPage && p.KeyId == "" && pager.params["KeyId"] != "" {
		pager.s.Warn(
			"%s does not currently refer to a key, so only records that contain this name are found. Decrypt records "+
				"contain only the key id.",
			pager.params["KeyId"],
		)
	}
	pager.params["Cursor"] = p.NextCursor
	p.origin = cli.NewResponseInfo(resp)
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
	lines := fmt.Sprintf("%s, records %d to %d", g.Stream, g.From, g.To)
	switch g.To {
	case 0:
		lines = fmt.Sprintf("%s, any records from %d on", g.Stream, g.From)
	case g.From:
		lines = fmt.Sprintf("%s, record %d", g.Stream, g.From)
	}
	if g.Before != "" {
		lines += " (before " + g.Before + ")"
	}
	switch g.Why {
	case auditsearch.GapRemoved:
		return lines + ": no longer retained."
	case auditsearch.GapGone:
		return lines + ": unavailable, because no member has this chain. Node " +
			auditlog.NodeOf(path.Dir(g.Stream)) + " was removed or has lost these files."
	case auditsearch.GapRolledBack:
		return lines + ": the node's disk was rolled back, and these numbers are being reused for other records."
	}
	return lines + ": corrupt or missing. For details, run meridian audit verify on a copy of the node's directory."
}

// unreachableText names the nodes that did not respond, for use in a sentence.
func unreachableText(nodes []string) string {
	return "no response from " + strings.Join(nodes, ", ") + " (down, or without an audit log)"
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
		"Outcome":      auditsearch.OutcomeOK,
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
