package migrate

import (
	"bufio"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"

	"meridian/cluster/migrate/journal"
	"meridian/cluster/migrate/report"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
)

// Limits of table output.
const (
	maxShownErrors = 20 // different errors
	maxNamedRows   = 10 // for each error
)

// writeFailures prints the first errors of a list, each once. If that leaves rows unnamed, including the omitted ones
// that the list lacks, it prints their number and a hint on how to see them.
func writeFailures(w io.Writer, list []journal.Failure, omitted int64, hint string) {
	groups := report.GroupFailures(list)
	unnamed := int64(len(list)) + omitted
	for _, rows := range groups[:min(len(groups), maxShownErrors)] {
		named := min(len(rows), maxNamedRows)
		writeSharedError(w, rows, named, omitted > 0)
		unnamed -= int64(named)
	}
	if unnamed > 0 {
		fmt.Fprintf(w, "%s not named here: %s\n", formatRows(unnamed), hint)
	}
}

// writeSharedError prints an error with the number of its rows, and names the first of them. For isPartial, see
// [report.SharedError.Count].
func writeSharedError(w io.Writer, rows report.SharedError, named int, isPartial bool) {
	first := rows[0]
	if len(rows) == 1 {
		fmt.Fprintln(w, failureLine(withoutRepeatedID(first)))
		return
	}
	var names []string
	for _, f := range rows[:named] {
		names = append(names, failureName(f))
	}
	if named < len(rows) {
		names = append(names, "...")
	}
	fmt.Fprintln(w, cliout.Printable(fmt.Sprintf("%s: %s: %s", rows.Count(isPartial), first.Code, first.Reason)))
	fmt.Fprintln(w, cliout.Printable("  "+strings.Join(names, ", ")))
}

// withoutRepeatedID drops the id of a table's row if the row's number is the same.
func withoutRepeatedID(f journal.Failure) journal.Failure {
	if failurePosition(f) == "row "+f.ID {
		f.ID = ""
	}
	return f
}

// jsonHint returns the hint that JSON output lists more failures.
func jsonHint(list []journal.Failure, omitted int64) string {
	if omitted > 0 {
		return fmt.Sprintf("--output json lists the first %s", cliout.FormatNumber(uint64(len(list))))
	}
	return "--output json lists them"
}

// failureLine describes a failed row in one line.
func failureLine(f journal.Failure) string {
	parts := []string{failurePosition(f), f.ID, f.Code + ":", f.Reason}
	return cliout.Printable(strings.Join(slices.DeleteFunc(parts, func(s string) bool { return s == "" }), " "))
}

// failureName identifies a failed row in a list of rows.
func failureName(f journal.Failure) string {
	if f.ID != "" && f.Line > 0 {
		return fmt.Sprintf("%s (line %d)", f.ID, f.Line)
	}
	return cmp.Or(f.ID, failurePosition(f))
}

// failurePosition says where a failed row is in the input.
func failurePosition(f journal.Failure) string {
	if f.Line == 0 { // a table or directory has no lines
		return fmt.Sprintf("row %d", f.Row)
	}
	return fmt.Sprintf("line %d", f.Line)
}

// failureStream prints failures as they are found, without holding them in memory. A nil stream prints nothing.
type failureStream struct {
	out  *bufio.Writer
	json bool
	err  error
}

// streamFailures returns a stream to standard output if wanted is true, and otherwise nil. It returns a usage error,
// which names flag, if a stream is wanted with --output json or yaml.
func streamFailures(p *cliout.Printer, flag string, wanted bool) (*failureStream, error) {
	switch {
	case !wanted:
		return nil, nil
	case p.Format == "json", p.Format == "yaml":
		return nil, clierr.UsageError(
			"--%s streams rows, but --output %s prints a single object; use table, or jsonl, which prints one line per "+
				"row and then the result",
			flag, p.Format,
		)
	}
	return &failureStream{out: bufio.NewWriter(p.Out), json: p.Format == "jsonl"}, nil
}

// callback returns the function that prints a failure, or nil for a nil stream.
func (s *failureStream) callback() func(journal.Failure) error {
	if s == nil {
		return nil
	}
	return s.add
}

// add prints one failure.
func (s *failureStream) add(f journal.Failure) error {
	if s.json {
		s.err = json.NewEncoder(cliout.JSONWriter(s.out)).Encode(f)
	} else {
		_, s.err = fmt.Fprintln(s.out, failureLine(f))
	}
	return s.err
}

// flush writes any buffered output and returns the stream's first error.
func (s *failureStream) flush() error {
	if s == nil {
		return nil
	}
	return cmp.Or(s.err, s.out.Flush())
}
