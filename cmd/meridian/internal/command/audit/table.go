package audit

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"net"
	"slices"
	"strings"
	"time"

	"meridian/cmd/meridian/internal/cli"
)

// writeTable writes records as a table. Under --quiet only the first column is printed, so it holds the request id or
// the record id instead of the time.
func writeTable(p *cli.Printer, w io.Writer, lines []auditRecord) {
	var rows [][]string
	for _, l := range lines {
		row := l.row()
		if p.Quiet {
			row[0] = cmp.Or(l.Request, l.Line)
		}
		for i := range row {
			row[i] = cli.Printable(row[i])
		}
		rows = append(rows, row)
	}
	if len(rows) > 0 {
		p.Table(w, []string{"TIME (UTC)", "WHO", "FROM", "ACTION", "KEY", "OUTCOME", "REQUEST", "DETAILS"}, rows)
	}
}

func (l *auditRecord) row() []string {
	when := strings.Replace(l.Time[:min(len(l.Time), len(time.DateTime))], "T", " ", 1)
	if l.Request == "" { // an event of the log itself, such as a checkpoint
		return []string{when, l.Node, "-", "(" + l.Event + ")", "-", "-", "-", l.Line}
	}
	host, _, _ := net.SplitHostPort(l.From) // empty for the region's own actions
	return []string{
		when,
		l.callerText(),
		cmp.Or(host, l.Node),
		cmp.Or(l.Action, "-"),
		l.keyText(),
		cmp.Or(l.Outcome, l.Event),
		l.Request,
		l.detailsText(),
	}
}

// callerText returns the caller's name in the form that --user accepts. For an unauthenticated request it returns the
// access key id that the request claimed, with a question mark.
func (l *auditRecord) callerText() string {
	if l.Who == "" {
		return "(" + cmp.Or(l.AccessKey, "unknown") + "?)"
	}
	who := l.Who[strings.LastIndexByte(l.Who, ':')+1:]
	if who == "user/root" || who == "user/meridian" { // the bare names mean root and the region itself
		return who
	}
	return strings.TrimPrefix(who, "user/")
}

// keyText returns the alias or id of the request's key, or the number of keys if it used several.
func (l *auditRecord) keyText() string {
	keys := map[string]bool{}
	for _, use := range l.Keys {
		keys[use.Key] = true
	}
	if len(keys) > 1 {
		return cli.Counted(uint64(len(keys)), "key", "keys")
	} else if len(keys) == 1 {
		return cmp.Or(l.Alias, l.Keys[0].Key)
	}
	return cmp.Or(l.Alias, l.Key, "-")
}

// detailsText returns the DETAILS column: row counts, parameters, the created resource, the names in the encryption
// context, and the reason.
func (l *auditRecord) detailsText() string {
	var parts []string
	var rows, rejected uint64
	for _, use := range l.Keys {
		rows += use.Rows
		rejected += use.RejectedRows
	}
	if rows+rejected > 0 {
		parts = append(parts, fmt.Sprintf("rows=%d refused=%d", rows, rejected))
	}
	for _, name := range slices.Sorted(maps.Keys(l.Params)) {
		parts = append(parts, name+"="+l.Params[name])
	}
	if l.Made != "" {
		parts = append(parts, "made="+l.Made)
	}
	if len(l.Context) > 0 {
		parts = append(parts, "context="+strings.Join(slices.Sorted(maps.Keys(l.Context)), ","))
	}
	if l.Reason != "" {
		parts = append(parts, `reason="`+l.Reason+`"`)
	}
	return strings.Join(parts, " ")
}
