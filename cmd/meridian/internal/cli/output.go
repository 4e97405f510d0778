package cli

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
	"go.yaml.in/yaml/v3"
	"golang.org/x/term"
)

// OutputFlags say how results look.
type OutputFlags struct {
	Format     string
	Quiet      bool
	NoProgress bool
}

// AddTo declares the flags on a verb and those below it.
func (f *OutputFlags) AddTo(c *cobra.Command) {
	p := c.PersistentFlags()
	p.StringVarP(&f.Format, "output", "o", "table", "`FORMAT` of the result: table, json, yaml or jsonl")
	p.BoolVarP(&f.Quiet, "quiet", "q", false, "only the result, without hints; tables shrink to what names a thing")
	p.BoolVar(&f.NoProgress, "no-progress", false, "no progress bar")
	CompleteFlag(c, "output", []string{"table", "json", "yaml", "jsonl"})
}

// Check refuses a format that there is not.
func (f *OutputFlags) Check(c *cobra.Command) error {
	switch f.Format {
	case "table", "json", "yaml", "jsonl":
		return nil
	}
	text := fmt.Sprintf("--output %q: want table, json, yaml or jsonl", f.Format)
	file := "FILE"
	if strings.ContainsAny(f.Format, "./-") {
		file = f.Format // looks like one
	}
	if c.Flags().Lookup("out") != nil {
		return UsageError("%s. It is the format; a file to write to is --out %s", text, file)
	}
	return UsageError("%s. It is the format; the result goes to a file by > %s", text, file)
}

// Printer writes results to stdout, and hints, which may be missing, to stderr.
type Printer struct {
	OutputFlags
	Out, Err io.Writer
}

// Printer writes the results of a verb as its flags say.
func (f OutputFlags) Printer(c *cobra.Command) *Printer {
	return &Printer{OutputFlags: f, Out: c.OutOrStdout(), Err: c.ErrOrStderr()}
}

// IsTerminal says that a stream is one.
func IsTerminal(stream any) bool {
	f, ok := stream.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}

// decorated says that a stream may carry colours: a terminal that wants them
// (no-color.org).
func decorated(stream any) bool {
	return IsTerminal(stream) && os.Getenv("NO_COLOR") == "" && os.Getenv("TERM") != "dumb"
}

// Human says that results are for people.
func (p *Printer) Human() bool { return p.Format == "table" }

// Hint writes a line for people beside the result.
func (p *Printer) Hint(format string, args ...any) {
	if !p.Quiet && IsTerminal(p.Err) {
		fmt.Fprintf(p.Err, format+"\n", args...)
	}
}

// Warn is Hint for what should reach a log too.
func (p *Printer) Warn(format string, args ...any) {
	if !p.Quiet {
		fmt.Fprintln(p.Err, Printable(fmt.Sprintf(format, args...)))
	}
}

// WarnAlways writes a warning that --quiet does not hide, because the command does less than it appears to do.
func (p *Printer) WarnAlways(format string, args ...any) {
	fmt.Fprintln(p.Err, Printable("Warning: "+fmt.Sprintf(format, args...)))
}

// Value writes one result: v for programs, what table writes for people.
func (p *Printer) Value(v any, table func(w io.Writer)) error {
	var b bytes.Buffer
	switch p.Format {
	case "json":
		text, err := json.MarshalIndent(v, "", "  ")
		if err != nil {
			return err
		}
		moveLine(&b, text)
	case "jsonl":
		text, err := json.Marshal(v)
		if err != nil {
			return err
		}
		moveLine(&b, text)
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

// moveLine makes a line of a text, and leaves no other copy: it may hold a plaintext.
func moveLine(b *bytes.Buffer, text []byte) {
	b.Grow(len(text) + 1)
	b.Write(text)
	b.WriteByte('\n')
	clear(text)
}

// Rows writes a list: one object with everything for json and yaml, one line an
// item for jsonl, a table with a header for people, of which --quiet leaves the
// first column.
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

// Table writes aligned columns.
func (p *Printer) Table(w io.Writer, header []string, cells [][]string) {
	if p.Quiet {
		for _, row := range cells {
			fmt.Fprintln(w, row[0])
		}
		return
	}
	for i, line := range aligned(append([][]string{header}, cells...)) {
		if i == 0 && decorated(p.Out) {
			line = "\x1b[1m" + line + "\x1b[0m"
		}
		fmt.Fprintln(w, line)
	}
}

// Fields writes names and values under each other; empty values are left out.
func Fields(w io.Writer, pairs ...string) {
	var rows [][]string
	for i := 0; i+1 < len(pairs); i += 2 {
		if pairs[i+1] != "" {
			rows = append(rows, []string{pairs[i], Printable(pairs[i+1])})
		}
	}
	for _, line := range aligned(rows) {
		fmt.Fprintln(w, line)
	}
}

// aligned are the lines of rows whose columns stand below each other.
func aligned(rows [][]string) (lines []string) {
	var b bytes.Buffer
	t := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
	for _, row := range rows {
		fmt.Fprintln(t, strings.Join(row, "\t"))
	}
	_ = t.Flush() // into memory
	for line := range strings.Lines(b.String()) {
		lines = append(lines, strings.TrimRight(line, " \n"))
	}
	return lines
}

// Printable is text of others, safe on one line of a terminal: tabs and line ends are blanks, and what else steers a
// terminal, or turns the direction of the text round, is shown as an escape.
func Printable(text string) string {
	var b strings.Builder
	for _, r := range text {
		switch {
		case r == '\t' || r == '\n' || r == '\r':
			b.WriteByte(' ')
		case steers(r):
			fmt.Fprintf(&b, `\u%04x`, r)
		default:
			b.WriteRune(r)
		}
	}
	return b.String()
}

// steers says that a character does more to a line than to be on it.
func steers(r rune) bool {
	return unicode.In(r, unicode.Cc, unicode.Bidi_Control, unicode.Zl, unicode.Zp)
}

// writeYAML writes v as YAML with the names and the order of its JSON.
func writeYAML(w io.Writer, v any) error {
	text, err := json.Marshal(v)
	if err != nil {
		return err
	}
	defer clear(text)
	var node yaml.Node
	if err := yaml.Unmarshal(text, &node); err != nil {
		return err
	}
	plainStyle(&node)
	e := yaml.NewEncoder(w)
	e.SetIndent(2)
	if err := e.Encode(&node); err != nil {
		return err
	}
	return e.Close()
}

// plainStyle takes JSON's brackets and quotes off.
func plainStyle(n *yaml.Node) {
	if n.Kind != yaml.ScalarNode && len(n.Content) > 0 || n.Kind == yaml.ScalarNode {
		n.Style = 0
	}
	for _, c := range n.Content {
		plainStyle(c)
	}
}

// BarRefresh is how often a progress bar is drawn.
const BarRefresh = 200 * time.Millisecond
