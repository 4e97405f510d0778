package audit

import (
	"context"

	"meridian/cluster/api/protocol"
	"meridian/cluster/audit/auditlog"
	"meridian/cluster/audit/auditsearch"
	"meridian/cmd/meridian/internal/auditclient"
	"meridian/cmd/meridian/internal/cli"
)

// findReportRecords returns the audit records of successful RecordReport calls for the report with the given SHA-256,
// in hex. It also returns the unreachable nodes, which may have further records.
func findReportRecords(
	ctx context.Context,
	s *cli.Session,
	digest string,
) (found []auditclient.Record, unreachable []string, err error) {
	pager := auditclient.NewPager(s, map[string]string{
		"ActionName":   protocol.ActionRecordReport,
		"ReportDigest": digest,
		"Outcome":      auditsearch.OutcomeOK,
		"File":         string(auditlog.Changes),
		"BestEffort":   "true",
	})
	for {
		p, err := pager.Next(ctx)
		if err != nil {
			return nil, nil, err
		}
		for _, text := range p.Lines.Line {
			l, err := auditclient.ParseRecord(text)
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
