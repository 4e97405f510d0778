package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"unicode/utf16"

	"github.com/rogpeppe/go-internal/testscript"
)

// savedForms change a text file as Notepad, PowerShell, a wiki or a password manager would when saving it.
var savedForms = map[string]func(string) string{
	"byte order mark and CRLF": func(text string) string { return "\ufeff" + strings.ReplaceAll(text, "\n", "\r\n") },
	"indented, with blanks":    func(text string) string { return "  " + strings.ReplaceAll(text, "\n", " \n  ") + "\n" },
	"UTF-16": func(text string) string {
		var encoded []byte
		for _, unit := range utf16.Encode([]rune("\ufeff" + strings.ReplaceAll(text, "\n", "\r\n"))) {
			encoded = append(encoded, byte(unit), byte(unit>>8))
		}
		return string(encoded)
	},
}

var (
	bracketed = regexp.MustCompile(`<(.*)>`)
	requestID = regexp.MustCompile(`request [0-9a-f-]{36}`)
)

// tryTextInputs is a testscript command that runs each command line in textInputs. It rewrites the command's input file
// in each of the savedForms, and the result must stay the same. A file of garbage must change the result, which proves
// that the command reads the file.
func tryTextInputs(ts *testscript.TestScript, _ bool, _ []string) {
	var failures []string
	for name, line := range textInputs {
		original := bracketed.FindStringSubmatch(line)[1]
		variant := filepath.Join(filepath.Dir(original), "variant")
		args := strings.Fields(os.Expand(bracketed.ReplaceAllString(line, variant), ts.Getenv))
		outcome := func(content string) string {
			ts.Check(os.WriteFile(ts.MkAbs(variant), []byte(content), 0o600))
			if err := ts.Exec("meridian", args...); err != nil {
				return fmt.Sprint(err, ": ", requestID.ReplaceAllString(ts.ReadFile("stderr"), ""))
			}
			return "success"
		}
		text := ts.ReadFile(original)
		want := outcome(text)
		if outcome("?: [\n") == want {
			failures = append(failures, fmt.Sprintf("%s: garbage has the same outcome as the file: %s", name, want))
		}
		for form, save := range savedForms {
			if got := outcome(save(text)); got != want {
				failures = append(failures, fmt.Sprintf("%s, %s: got %s, want %s", name, form, got, want))
			}
		}
	}
	if failures != nil {
		ts.Fatalf("%s", strings.Join(failures, "\n"))
	}
}
