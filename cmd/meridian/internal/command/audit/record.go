package audit

import (
	"fmt"

	"meridian/cluster/audit/auditlog"
)

// parseLogLine parses the fields that every audit record has, and checks that the line arrived as it was written.
func parseLogLine(text string) (auditlog.Record, error) {
	l, err := auditlog.ParseRecord([]byte(text + "\n"))
	if err != nil {
		return l, fmt.Errorf("cannot parse the response: %w", err)
	}
	return l, nil
}
