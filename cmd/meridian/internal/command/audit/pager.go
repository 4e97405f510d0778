package audit

import (
	"context"

	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/kms"
)

// findReportRecords returns the audit records of successful RecordReport calls for the report with the given SHA-256,
// in hex. It also returns the unreachable nodes, which may have further records.
func findReportRecords(
	ctx context.Context,
	s *cli.Session,
	digest string,
) (found []kms.AuditRecord, unreachable []string, err error) {
	for p, err := range s.SearchAudit(kms.ReportQuery(digest), s.Warn).Pages(ctx) {
		if err != nil {
			return nil, nil, err
		}
		for _, text := range p.Lines.Line {
			l, err := kms.ParseAuditRecord(text)
			if err != nil {
				return nil, nil, err
			}
			found = append(found, l)
		}
		unreachable = p.SilentNodes.NodeId
	}
	return found, unreachable, nil
}
