package audit

import (
	"fmt"
	"io"
	"strconv"
	"time"

	"meridian/cluster/audit/verify"
	"meridian/cmd/meridian/internal/cli/cliout"
)

// write prints the result as text. Under --quiet it prints only the findings that fail verification.
func (v *verifyView) write(p *cliout.Printer, w io.Writer) {
	if len(v.Streams) > 0 && !p.Quiet {
		var rows [][]string
		for _, s := range v.Streams {
			rows = append(rows, streamRow(s))
		}
		p.Table(w, []string{"STREAM", "RECORDS", "SINCE", "PROVED TO", "COVERED TO", "UNCOVERED", "FAULTS"}, rows)
		fmt.Fprintln(w)
	}
	for _, f := range v.Findings {
		if f.Fault {
			fmt.Fprintln(w, "FAULT", f)
		} else if !p.Quiet {
			fmt.Fprintln(w, "note ", f)
		}
	}
	if p.Quiet {
		return
	}
	if v.Omitted > 0 {
		fmt.Fprintf(w, "and %s more\n", cliout.FormatNumber(uint64(v.Omitted)))
	}
	if len(v.Streams) > 0 {
		v.writeVerdict(w)
	}
	for _, report := range v.Reports {
		for _, r := range v.Records {
			if r.Digest == report.Digest {
				text := fmt.Sprintf("%s was recorded by %s at %s, in %s. %s",
					report.File, r.Who, r.Time.Format(time.RFC3339), r.RecordID, v.evidenceText(r))
				fmt.Fprintln(w, cliout.Printable(text))
			}
		}
	}
}

// streamRow returns a stream's table cells: name, range of records, start time, the Proved and Covered positions, and
// the numbers of uncovered records and faults.
func streamRow(s verify.StreamResult) []string {
	line := func(n uint64) string {
		if n == 0 {
			return "-"
		}
		return strconv.FormatUint(n, 10)
	}
	lines := "-"
	since := "-"
	if s.Records > 0 {
		lines = fmt.Sprintf("%d-%d", s.First, s.Last)
	}
	if !s.Since.IsZero() {
		since = s.Since.UTC().Format(time.RFC3339)
	}
	return []string{
		s.Name, lines, since, line(s.Proved), line(s.Covered), fmt.Sprint(s.Uncovered()), fmt.Sprint(s.Faults),
	}
}

// writeVerdict prints the signing key and, if verification succeeded, how much of the log the checkpoints cover.
func (v *verifyView) writeVerdict(w io.Writer) {
	var lines, proved, uncovered uint64
	for _, s := range v.Streams {
		lines += s.Records
		uncovered += s.Uncovered()
		if s.Proved > 0 {
			proved += s.Proved + 1 - s.First
		}
	}
	if v.Key != "" {
		fmt.Fprintln(w, "Key:", cliout.Printable(v.Key))
	}
	if v.Faults > 0 {
		return
	}
	fmt.Fprintf(w, "No faults found in %s. ", cliout.FormatCount(lines, "record", "records"))
	if uncovered > 0 {
		fmt.Fprintf(w,
			"No checkpoint covers %s. ", cliout.FormatCount(uncovered, "trailing record", "trailing records"))
	}
	if v.Trimmed {
		fmt.Fprint(w, "Older change records were removed: compare SINCE with your retention requirements. ")
	}
	if v.Checkpoint {
		fmt.Fprintf(w, "Your checkpoint proves %s.\n", cliout.FormatCount(proved, "record", "records"))
	} else {
		fmt.Fprintln(w, "Without --checkpoint, this shows only that the log is consistent with itself.")
	}
}

// evidenceText says how strong the evidence for a report's record is.
func (v *verifyView) evidenceText(r verify.ReportRecord) string {
	switch {
	case len(v.Streams) == 0:
		return "The region reported this; to prove it, verify the audit log directories."
	case r.Proved:
		return "Your checkpoint proves that record."
	case r.Covered:
		return "One of the log's own checkpoints covers that record."
	}
	return "No checkpoint covers that record."
}
