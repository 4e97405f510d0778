package e2e

import (
	"cmp"
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"
	"github.com/rogpeppe/go-internal/txtar"

	"meridian/cmd/meridian/tests/resultschema"
)

// execOfJSON matches a script line that runs meridian in the foreground, and may ask for JSON.
var execOfJSON = regexp.MustCompile(`(?m)^((?:\[\S+\] |! )*)exec( meridian [^&\n]*json[^&\n]*)$`)

// withSchemaChecks returns copies of the scripts that use execjson for JSON results, because testscript has no hook
// for its own exec. The lines keep their numbers.
func withSchemaChecks(t *testing.T, scripts []string) (copies []string) {
	copyDir := t.TempDir()
	for _, script := range scripts {
		archive, err := txtar.ParseFile(script)
		if err != nil {
			t.Fatal(err)
		}
		archive.Comment = execOfJSON.ReplaceAll(archive.Comment, []byte("${1}execjson${2}")) // the script without its files
		path := filepath.Join(copyDir, filepath.Base(script))
		if err := os.WriteFile(path, txtar.Format(archive), 0o600); err != nil {
			t.Fatal(err)
		}
		copies = append(copies, path)
	}
	return copies
}

// execJSON is like the script command exec, and also checks the result against the schema.
func execJSON(ts *testscript.TestScript, neg bool, args []string) {
	if err := execAndCheck(ts, args); (err != nil) != neg {
		ts.Fatalf("the command ended with %v, want a failure: %t", err, neg)
	}
}

var finalObject = regexp.MustCompile(`(?ms)^\{$.*^\}\n\z`)

// execAndCheck runs a program, and ends the script if it is meridian and prints JSON that violates the schema.
func execAndCheck(ts *testscript.TestScript, args []string) error {
	err := ts.Exec(args[0], args[1:]...)
	if args[0] == "meridian" {
		// The result follows the messages on stderr if stdout has the command's data.
		result := cmp.Or(finalObject.FindString(ts.ReadFile("stderr")), ts.ReadFile("stdout"))
		ts.Check(resultschema.Check(args[1:], result))
	}
	return err
}
