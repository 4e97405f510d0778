package cliout

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"strings"
	"text/tabwriter"
	"time"
	"unicode"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"meridian/cmd/meridian/internal/cli/clierr"
)

// PrinterFlags holds the flags that control how results are printed.
type PrinterFlags struct {
	Format     string
	Quiet      bool
	NoProgress bool
}

// AddTo declares the flags on a command and its subcommands.
func (f *PrinterFlags) AddTo(c *cobra.Command) {
	p := c.PersistentFlags()
	p.StringVarP(&f.Format, "output", "o", "table", "output `FORMAT`: table, json, yaml or jsonl")
	p.BoolVarP(&f.Quiet, "quiet", "q", false, "print only the result, without hints; tables show only identifiers")
	p.BoolVar(&f.NoProgress, "no-progress", false, "do not show a progress bar")
	formats := cobra.FixedCompletions([]string{"table", "json", "yaml", "jsonl"}, cobra.ShellCompDirectiveNoFileComp)
	_ = c.RegisterFlagCompletionFunc("output", formats) // cannot fail: the flag was just declared
}

// Check returns a usage error for an unknown format. People often mistake --output for a file, so the error says how to
// write to one.
func (f *PrinterFlags) Check(c *cobra.Command) error {
	switch f.Format {
	case "table", "json", "yaml", "jsonl":
		return nil
	}
	if strings.Contains(c.Use, "PLAINTEXT") && !strings.Contains(f.Format, ".") { // it may be a plaintext that begins with -o
		return clierr.UsageError("--output: expected table, json, yaml or jsonl. To write to a file, use --out FILE")
	}
	text := fmt.Sprintf("--output %q: expected table, json, yaml or jsonl", f.Format)
	file := "FILE"
	if strings.ContainsAny(f.Format, "./-") {
		file = f.Format // the value looks like a file name
	}
	if c.Flags().Lookup("out") != nil {
		return clierr.UsageError("%s. This flag selects the format; to write to a file, use --out %s", text, file)
	}
	return clierr.UsageError("%s. This flag selects the format; to write to a file, redirect with > %s", text, file)
}

// Printer writes results to stdout, and hints and warnings to stderr.
type Printer struct {
	PrinterFlags
	Out, Err io.Writer
}

// Printer returns a printer for the output streams of c.
func (f PrinterFlags) Printer(c *cobra.Command) *Printer {
	return &Printer{PrinterFlags: f, Out: c.OutOrStdout(), Err: c.ErrOrStderr()}
}

// IsTerminal reports whether a reader or writer is a terminal.
func IsTerminal(stream any) bool {
	f, ok := stream.(interface{ Fd() uintptr })
	return ok && term.IsTerminal(int(f.Fd()))
}

// supportsColor reports whether a stream is a terminal on which color is not disabled (see no-color.org).
func supportsColor(stream any) bool {
	return IsTerminal(stream) && os.Getenv("NO_COLOR") == "" && os.Getenv("TERM") != "dumb"
}

// IsHuman reports whether the format is the table format for people.
func (p *Printer) IsHuman() bool { return p.Format == "table" }

// Hint writes a line of advice to stderr, but only on a terminal and without --quiet.
func (p *Printer) Hint(format string, args ...any) {
	if !p.Quiet && IsTerminal(p.Err) {
		fmt.Fprintf(p.Err, format+"\n", args...)
	}
}

// Warn writes a line to stderr unless --quiet is set. Unlike Hint, it also writes to a log file or pipe.
func (p *Printer) Warn(format string, args ...any) {
	if !p.Quiet {
		fmt.Fprintln(p.Err, Printable(fmt.Sprintf(format, args...)))
	}
}

// WarnAlways writes a warning that --quiet does not hide, because the command does less than it appears to do.
func (p *Printer) WarnAlways(format string, args ...any) {
	fmt.Fprintln(p.Err, Printable("Warning: "+fmt.Sprintf(format, args...)))
}

// Value prints one result. It encodes v for json, jsonl and yaml, and calls table for the table format; table may be
// nil for the other formats. It wipes its buffer afterwards, because a result may contain a plaintext.
func (p *Printer) Value(v any, table func(w io.Writer)) error {
	var b bytes.Buffer
	switch p.Format {
	case "json":
		text, err := json.MarshalIndent(v, "", "  ")
		if err != nil {
			return err
		}
		appendLineAndWipe(&b, text)
	case "jsonl":
		text, err := json.Marshal(v)
		if err != nil {
			return err
		}
		appendLineAndWipe(&b, text)
	case "yaml":
		if err := writeYAML(&b, v); err != nil {
			return err
		}
	default:
		table(&b)
	}
	defer clear(b.Bytes())
	_, err := p.Out.Write(b.Bytes())
	return err
}

// appendLineAndWipe appends a JSON text, escaped, and a newline to b. It then wipes text, which may hold a plaintext.
func appendLineAndWipe(b *bytes.Buffer, text []byte) {
	escaped := EscapeJSON(text)
	b.Grow(len(escaped) + 1)
	b.Write(escaped)
	b.WriteByte('\n')
	clear(escaped)
	clear(text)
}

// Rows prints a list. For json and yaml, it prints the single object all. For jsonl, it prints each item on a line. For
// the table format, it prints header and the row of each item.
func Rows[T any](p *Printer, all any, items []T, header []string, row func(T) []string) error {
	if p.Format != "jsonl" {
		return p.Value(all, func(w io.Writer) {
			var cells [][]string
			for _, item := range items {
				cells = append(cells, row(item))
			}
			p.Table(w, header, cells)
		})
	}
	for _, item := range items {
		if err := p.Value(item, nil); err != nil {
			return err
		}
	}
	return nil
}

// Table writes a header and rows in aligned columns. With --quiet, it writes only the first cell of each row. Unlike
// Fields, it does not apply Printable.
func (p *Printer) Table(w io.Writer, header []string, cells [][]string) {
	if p.Quiet {
		for _, row := range cells {
			fmt.Fprintln(w, row[0])
		}
		return
	}
	for i, line := range alignColumns(append([][]string{header}, cells...)) {
		if i == 0 && supportsColor(p.Out) {
			line = "\x1b[1m" + line + "\x1b[0m"
		}
		fmt.Fprintln(w, line)
	}
}

// Fields writes label and value pairs in two aligned columns, and omits pairs whose value is empty. It applies
// Printable to the values.
func Fields(w io.Writer, pairs ...string) {
	var rows [][]string
	for i := 0; i+1 < len(pairs); i += 2 {
		if pairs[i+1] != "" {
			rows = append(rows, []string{pairs[i], Printable(pairs[i+1])})
		}
	}
	for _, line := range alignColumns(rows) {
		fmt.Fprintln(w, line)
	}
}

// alignColumns formats rows as lines with aligned columns.
func alignColumns(rows [][]string) (lines []string) {
	var b bytes.Buffer
	t := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
	for _, row := range rows {
		fmt.Fprintln(t, strings.Join(row, "\t"))
	}
	_ = t.Flush() // writing to a bytes.Buffer cannot fail
	for line := range strings.Lines(b.String()) {
		lines = append(lines, strings.TrimRight(line, " \n"))
	}
	return lines
}

// Printable makes untrusted text safe to print on one line of a terminal. Tabs and line breaks become spaces. Other
// control characters, including those that change the text direction, become \u escapes.
func Printable(text string) string {
	var b strings.Builder
	for _, r := range text {
		switch {
		case r == '\t' || r == '\n' || r == '\r':
			b.WriteByte(' ')
		case isControl(r):
			fmt.Fprintf(&b, `\u%04x`, r)
		default:
			b.WriteRune(r)
		}
	}
	return b.String()
}

// isControl reports whether r is a control character, a bidirectional control, or a line or paragraph separator.
func isControl(r rune) bool {
	return unicode.In(r, unicode.Cc, unicode.Bidi_Control, unicode.Zl, unicode.Zp)
}

// ProgressRefreshInterval is how often a progress bar is redrawn.
const ProgressRefreshInterval = 200 * time.Millisecond
