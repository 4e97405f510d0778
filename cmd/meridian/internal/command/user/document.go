package user

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"meridian/cluster/protocol"
	"meridian/cluster/protocol/policycatalog"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/store/policy"
	"meridian/store/textfile"
)

// maxPolicyFile bounds a policy file. It allows for the longest policy, indented as `policy get` prints it.
const maxPolicyFile = 64 << 10

func addInFlag(c *cobra.Command) *string {
	return c.Flags().String("in", "", "`FILE` with the policy (default: stdin)")
}

// readDocument reads a policy for users, not a key policy, from a file or stdin and validates it. If the text exceeds
// the API's limit, it is compacted; if it still exceeds the limit, that is an error.
func readDocument(s *cli.Session, path string) (string, error) {
	text, err := readPolicyFile(s, path)
	if err != nil {
		return "", clierr.UsageError("%w", err)
	}
	if _, err := policycatalog.ParsePolicy("", string(text)); err != nil {
		return "", clierr.UsageError("the policy is not valid: %w", err)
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
		return "", clierr.UsageError(
			"the policy is %d bytes without whitespace, but the limit is %d; split it into two policies",
			compact.Len(), protocol.MaxPolicyBytes,
		)
	}
	return compact.String(), nil
}

// readPolicyFile reads the file at path, or stdin if path is empty or "-".
func readPolicyFile(s *cli.Session, path string) ([]byte, error) {
	if path != "" && path != "-" {
		text, err := textfile.ReadFileIndented(path, maxPolicyFile)
		return []byte(policy.NormalizeTimes(string(text))), err
	}
	if cliout.IsTerminal(s.In) {
		s.Hint("Type the policy, then press Ctrl-D.")
	}
	text, err := textfile.ReadIndented(s.In, "the policy", maxPolicyFile)
	return []byte(policy.NormalizeTimes(string(text))), err
}

// writeDocument writes a JSON document with indentation. Terminal control characters become JSON escapes, so the output
// has the same meaning.
func writeDocument(w io.Writer, document string) {
	var pretty bytes.Buffer
	if json.Indent(&pretty, []byte(document), "", "  ") == nil { // a truncated statement is not valid JSON
		document = pretty.String()
	}
	writePrintableLines(w, document)
}

// writePrintableLines writes text line by line, escaping terminal control characters.
func writePrintableLines(w io.Writer, text string) {
	for line := range strings.Lines(text) {
		fmt.Fprintln(w, cliout.Printable(strings.TrimSuffix(line, "\n")))
	}
}
