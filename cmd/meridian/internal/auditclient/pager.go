package auditclient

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

// Page is one response of SearchAuditTrail.
type Page struct {
	Lines              struct{ Line []string }
	More               bool
	Cursor, NextCursor string
	KeyId              string
	SilentNodes        struct{ NodeId []string }
	Gaps               struct{ Gap []Gap }
	SampledCallers     struct{ Who []string }
	UnknownCallers     *struct{ Who []string } // nil if the node runs an earlier release
	RestoreDate        string
	Warning            string // set if the node could not check the two fields above

	Origin cli.ResponseInfo
}

// Caveats returns the reasons, other than gaps and sampling, why the search that began with this page may have missed a
// request. isEmpty says that it found nothing.
func (p *Page) Caveats(isEmpty bool) (texts []string) {
	if p.Warning != "" {
		texts = append(texts, p.Warning)
	}
	if p.RestoreDate != "" {
		texts = append(texts, "The region was restored or recovered at "+p.RestoreDate+
			". Earlier records are found only on hosts that kept their disks.")
	}
	if isEmpty && p.UnknownCallers != nil && len(p.UnknownCallers.Who) > 0 {
		texts = append(texts, "The region has no user or access key "+strings.Join(p.UnknownCallers.Who, ", ")+
			" now. Names are case-sensitive.")
	}
	return texts
}

// Pager fetches the pages of a search in order. It keeps the cursor in its own copy of the parameters.
type Pager struct {
	s      *cli.Session
	params map[string]string
}

// NewPager returns a pager for the parameters of SearchAuditTrail.
func NewPager(s *cli.Session, params map[string]string) *Pager {
	return &Pager{s, maps.Clone(params)}
}

// Next fetches the next page. After an error the cursor is unchanged, so Next can be retried. It fails if the search
// lists several users or actions and the node is too old for that. Under --explain-api it returns cli.ErrExplained.
func (pager *Pager) Next(ctx context.Context) (*Page, error) {
	p := new(Page)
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
	p.Origin = cli.NewResponseInfo(resp)
	return p, nil
}

// Gap is a range of records that is missing from a stream of the audit log.
type Gap struct {
	Stream string `json:"stream"`
	From   uint64 `json:"from"`
	To     uint64 `json:"to,omitempty"` // 0 if the end is unknown
	Why    string `json:"why"`
	Before string `json:"before,omitempty"` // the time of the next record
}

func (g Gap) String() string {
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

// UnreachableText names the nodes that did not respond, for use in a sentence.
func UnreachableText(nodes []string) string {
	return "no response from " + strings.Join(nodes, ", ") + " (down, or without an audit log)"
}
