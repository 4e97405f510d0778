package e2e

import (
	"strings"
	"testing"
	_ "unsafe" // for go:linkname

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/command"
	"meridian/cmd/meridian/tests/resultschema"
)

// flagCompletions is cobra's global registry of completions. It keeps every command tree alive, at over 1 MB each, and
// cobra has no function that removes an entry.
//
//go:linkname flagCompletions github.com/spf13/cobra.flagCompletionFunctions
var flagCompletions map[*pflag.Flag]cobra.CompletionFunc

// runInProcess runs a command without the cost of starting a process, and returns its exit code and output. The calling
// test must not be parallel. Do not use it for a command that changes settings of the whole process, such as "meridian
// migrate".
func runInProcess(t testing.TB, args ...string) (code int, stdout, stderr string) {
	t.Helper()
	root := command.NewRoot()
	if len(flagCompletions) == 0 {
		t.Fatal("cobra no longer stores completions in flagCompletionFunctions: update or remove flagCompletions")
	}
	clear(flagCompletions)

	var out, errOut strings.Builder
	root.SetArgs(args)
	root.SetIn(strings.NewReader(""))
	root.SetOut(&out)
	root.SetErr(&errOut)
	code = cli.ReportError(&errOut, cli.Execute(t.Context(), root))
	if err := resultschema.Check(args, out.String()); err != nil {
		t.Error(err)
	}
	return code, out.String(), errOut.String()
}
