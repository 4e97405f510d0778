package audit

import (
	"cmp"
	"io"
	"slices"

	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/cmd/meridian/internal/kms"
)

// writeTable writes records as a table, or nothing if there are none. Under --quiet only the first column is printed,
// so it holds the request id or the record id instead of the time.
func writeTable(p *cliout.Printer, w io.Writer, lines []kms.AuditRecord) {
	header := []string{"TIME (UTC)", "WHO", "FROM", "ACTION", "KEY", "OUTCOME", "REQUEST", "DETAILS"}
	hasRegions := len(lines) > 0 && lines[0].Region != ""
	if hasRegions {
		header = slices.Insert(header, 1, "REGION")
	}
	var rows [][]string
	for _, l := range lines {
		row := l.Row()
		if hasRegions {
			row = slices.Insert(row, 1, l.Region)
		}
		if p.Quiet {
			row[0] = cmp.Or(l.Request, l.Line)
		}
		for i := range row {
			row[i] = cliout.Printable(row[i])
		}
		rows = append(rows, row)
	}
	if len(rows) > 0 {
		p.Table(w, header, rows)
	}
}
