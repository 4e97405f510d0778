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

// writeTable writes lines for people; under --quiet what names each.
func writeTable(p *cli.Printer, w io.Writer, lines []line) {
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

func (l *line) row() []string {
	when := strings.Replace(l.Time[:min(len(l.Time), len(time.DateTime))], "T", " ", 1)
	if l.Request == "" { // the trail speaks of itself
		return []string{when, l.Node, "-", "(" + l.Event + ")", "-", "-", "-", l.Line}
	}
	host, _, _ := net.SplitHostPort(l.From) // the region itself has none
	return []string{when, l.who(), cmp.Or(host, l.Node), cmp.Or(l.Action, "-"), l.key(), cmp.Or(l.Outcome, l.Event), l.Request, l.details()}
}

// who is as --user takes it.
func (l *line) who() string {
	if l.Who == "" {
		return "(" + cmp.Or(l.AccessKey, "unknown") + "?)"
	}
	who := l.Who[strings.LastIndexByte(l.Who, ':')+1:]
	if who == "user/root" || who == "user/meridian" { // the bare names are root and the region itself
		return who
	}
	return strings.TrimPrefix(who, "user/")
}

func (l *line) key() string {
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

func (l *line) details() string {
	var parts []string
	var rows, refused uint64
	for _, use := range l.Keys {
		rows = rows + use.Rows
		refused = refused + use.Refused
	}
	if rows+refused > 0 {
		parts = append(parts, fmt.Sprintf("rows=%d refused=%d", rows, refused))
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
