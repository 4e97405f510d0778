package user

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"meridian/cluster/api/catalog"
	"meridian/cluster/api/protocol"
	"meridian/cmd/meridian/internal/cli"
	"meridian/store/textfile"
)

// maxPolicyFile leaves room for the blanks of the longest policy, as `policy get` writes it.
const maxPolicyFile = 64 << 10

func addIn(c *cobra.Command) *string {
	return c.Flags().String("in", "", "`FILE` with the policy (default: stdin)")
}

// readDocument reads and checks a policy, from a file or stdin. One that is too long loses its blanks.
func readDocument(s *cli.Session, path string) (string, error) {
	text, err := readFile(s, path)
	if err != nil {
		return "", cli.UsageError("%w", err)
	}
	if _, err := catalog.ParsePolicy("", string(text)); err != nil {
		return "", cli.UsageError("the policy is not valid: %w", err)
	}
	text = bytes.TrimSpace(text)
	if len(text) <= protocol.MaxPolicyBytes {
		return string(text), nil
	}
	var compact bytes.Buffer
	if err := json.Compact(&compact, text); err != nil {
		return "", err
	}
	if compact.Len() > protocol.MaxPolicyBytes {
		return "", cli.UsageError("the policy has %d bytes without its blanks, and %d are the most: make two of it", compact.Len(), protocol.MaxPolicyBytes)
	}
	return compact.String(), nil
}

func readFile(s *cli.Session, path string) ([]byte, error) {
	if path != "" && path != "-" {
		return textfile.ReadFileIndented(path, maxPolicyFile)
	}
	if cli.IsTerminal(s.In) {
		s.Hint("Type the policy; Ctrl-D ends it.")
	}
	return textfile.ReadIndented(s.In, "the policy", maxPolicyFile)
}

// normal is JSON in the one form by which it is compared: an item a line, members in the order of their names.
func normal(document string) string {
	d := json.NewDecoder(strings.NewReader(document))
	d.UseNumber()
	var value any
	if d.Decode(&value) != nil {
		return document
	}
	var b strings.Builder
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	e.SetIndent("", "  ")
	if e.Encode(value) != nil {
		return document
	}
	return b.String()
}

// writeDocument writes JSON for people. What would steer a terminal becomes an escape of JSON, so it means the same.
func writeDocument(w io.Writer, document string) {
	var pretty bytes.Buffer
	if json.Indent(&pretty, []byte(document), "", "  ") == nil { // the beginning of a long statement is no JSON
		document = pretty.String()
	}
	writeLines(w, document)
}

func writeLines(w io.Writer, text string) {
	for line := range strings.Lines(text) {
		fmt.Fprintln(w, cli.Printable(strings.TrimSuffix(line, "\n")))
	}
}
