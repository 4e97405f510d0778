package audit

import (
	"cmp"
	"io"

	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/cmd/meridian/internal/kms"
)

// writeTable writes records as a table, or nothing if there are none. Under --quiet only the first column is printed,
// so it holds the request id or the record id instead of the time.
func writeTable(p *cliout.Printer, w io.Writer, lines []kms.AuditRecord) {
	var rows [][]string
	for _, l := range lines {
		row := l.Row()
		if p.Quiet {
			row[0] = cmp.Or(l.Request, l.Line)
		}
		for i := range row {
			row[i] = cliout.Printable(row[i])
		}
		rows = append(rows, row)
	}
	if len(rows) > 0 {
		p.Table(w, []string{"TIME (UTC)", "WHO", "FROM", "ACTION", "KEY", "OUTCOME", "REQUEST", "DETAILS"}, rows)
	}
}
