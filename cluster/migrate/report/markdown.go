package report

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"

	"meridian/cluster/migrate/journal"
)

// Markdown writes the report as a Markdown document.
func (r Report) Markdown(w io.Writer) error {
	p := markdownDoc{}
	p.line("# Data keys moved from %s to %s", escapeCell(r.From), escapeCell(r.To))
	p.line("")
	p.table([]string{"", ""}, r.summaryRows())
	p.section("Rows by the key that they were sealed under")
	p.keys(r.Sources, true)
	p.section("Rows that were moved, by the key that they are sealed under now")
	p.keys(r.Targets, false)
	p.section("Failed rows")
	p.failures(r)
	p.section("Starts")
	p.starts(r.Starts)
	p.section("What the regions were asked")
	p.traffic(r.Traffic)
	if len(r.Options) > 0 {
		p.section("Options")
		var rows [][]string
		for _, name := range slices.Sorted(maps.Keys(r.Options)) {
			if r.Options[name] == "" {
				continue // an empty option is the same as an unset one
			}
			rows = append(rows, []string{name, r.Options[name]})
		}
		p.table([]string{"option", "value"}, rows)
	}
	p.line("")
	p.line(
		"Made by meridian %s from the journal %s. It is not signed: it says what the journal says.", escapeCell(r.Tool),
		escapeCell(r.Journal),
	)
	_, err := io.WriteString(w, p.text.String())
	return err
}

// summaryRows returns the rows of the report's first table.
func (r Report) summaryRows() [][]string {
	outside := "no: in this run data keys left a region only encrypted for the other one"
	if r.Method == journal.MethodPlaintext {
		outside = "yes: data keys were in clear in the memory of the mover"
	}
	if r.Exposures.Times > 0 {
		outside += fmt.Sprintf(
			"; yes in verify --open, which had them in clear in its memory: begun %s times, last at %s",
			formatCount(r.Exposures.Times), formatTime(r.Exposures.Last),
		)
	}
	output := "output"
	if r.InPlace {
		output = "replaced in place, undo file"
	}
	ended := "ended"
	if !r.Done {
		ended = "last checkpoint"
	}
	return [][]string{
		{"state", State(r.Done, r.RunStatus, r.Status)}, {"way", r.Method}, {"plaintext outside", outside},
		{"rows", formatCount(r.Rows)}, {"moved", formatCount(r.Counts.Moved)}, {"kept", formatCount(r.Counts.Kept)},
		{"skipped", formatCount(r.Counts.Skipped)}, {"failed", formatCount(r.Counts.Failed)},
		{"began", formatTime(r.Started)}, {ended, formatTime(r.Ended)}, {"input", r.Input.summary()},
		{output, r.Output.summary()},
	}
}

// summary describes the file in one line.
func (d FileDigest) summary() string {
	parts := []string{d.Name}
	if d.Bytes > 0 {
		parts = append(parts, formatCount(d.Bytes)+" bytes")
	}
	if d.Digest != "" {
		parts = append(parts, "SHA-256 "+d.Digest)
	}
	if d.Problem != "" {
		parts = append(parts, d.Problem)
	}
	return strings.Join(parts, ", ")
}

// markdownDoc builds a Markdown document.
type markdownDoc struct{ text strings.Builder }

func (p *markdownDoc) line(format string, args ...any) { fmt.Fprintf(&p.text, format+"\n", args...) }

func (p *markdownDoc) section(title string) { p.line("\n## %s\n", title) }

func (p *markdownDoc) table(header []string, rows [][]string) {
	p.line("| %s |", strings.Join(header, " | "))
	p.line("|%s", strings.Repeat(" --- |", len(header)))
	for _, row := range rows {
		cells := make([]string, len(row))
		for i := range row {
			cells[i] = escapeCell(row[i])
		}
		p.line("| %s |", strings.Join(cells, " | "))
	}
}

// keys writes a table of counts by key version. With outcomes it adds columns for kept, skipped and failed rows.
func (p *markdownDoc) keys(list []KeyCount, outcomes bool) {
	if len(list) == 0 {
		p.line("None.")
		return
	}
	header := []string{"region", "key", "version", "moved"}
	if outcomes {
		header = append(header, "kept", "skipped", "failed")
	}
	var rows [][]string
	for _, k := range list {
		row := []string{cmp.Or(k.Region, "no ciphertext"), k.Key, k.Version, formatCount(k.Moved)}
		if outcomes {
			row = append(row, formatCount(k.Kept), formatCount(k.Skipped), formatCount(k.Failed))
		}
		rows = append(rows, row)
	}
	p.table(header, rows)
}

func (p *markdownDoc) failures(r Report) {
	if len(r.Codes) == 0 {
		p.line("None.")
		return
	}
	var rows [][]string
	for _, c := range r.Codes {
		rows = append(rows, []string{c.Code, formatCount(c.Rows)})
	}
	p.table([]string{"code", "rows"}, rows)
	p.line("")
	rows = nil
	for _, f := range r.Failures {
		rows = append(rows, []string{formatCount(f.Row), formatCount(f.Line), f.ID, f.Code, f.Reason})
	}
	p.table([]string{"row", "line", "id", "code", "reason"}, rows)
	if r.Omitted > 0 {
		p.line("\nAnd %s more, which `meridian migrate status --list-failed` names.", formatCount(r.Omitted))
	}
}

func (p *markdownDoc) starts(list []journal.Start) {
	var rows [][]string
	for i, s := range list {
		row := []string{strconv.Itoa(i + 1), formatTime(s.At), formatTime(s.Last), s.Tool, strconv.Itoa(s.Parallel)}
		var ids []string
		for _, t := range s.Traffic {
			if t.First != "" {
				ids = append(ids, t.Region+" "+t.First+" to "+t.Last)
			}
		}
		rows = append(rows, append(row, strings.Join(ids, ", ")))
	}
	p.table([]string{"start", "at", "last checkpoint", "meridian", "at once", "request ids, first to last"}, rows)
}

func (p *markdownDoc) traffic(list []journal.Traffic) {
	var rows [][]string
	for _, t := range list {
		rows = append(rows, []string{
			t.Region, formatCount(t.Calls), formatCount(t.Throttled), formatCount(t.Unreached),
		})
	}
	p.table([]string{"region", "calls", "told to come later", "nodes not reached"}, rows)
}

// escapeCell makes untrusted text safe for a table cell. It escapes Markdown and HTML syntax and replaces unprintable
// characters with spaces.
func escapeCell(text string) string {
	var escaped strings.Builder
	for _, r := range text {
		if strings.ContainsRune("\\|`*_~[]<>&$", r) {
			escaped.WriteByte('\\')
		}
		if !unicode.IsPrint(r) {
			r = ' '
		}
		escaped.WriteRune(r)
	}
	return escaped.String()
}

// formatCount formats a number with a space between groups of three digits.
func formatCount(n int64) string {
	text := strconv.FormatInt(n, 10)
	for i := len(text) - 3; i > 0; i -= 3 {
		text = text[:i] + " " + text[i:]
	}
	return text
}

// formatTime formats a time in UTC. The zero time gives an empty string.
func formatTime(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return t.UTC().Format("2006-01-02 15:04:05 UTC")
}
