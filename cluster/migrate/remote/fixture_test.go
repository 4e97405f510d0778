package remote

import (
	"bytes"
	"io"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"meridian/cluster/migrate"
	"meridian/cluster/migrate/journal"
	"meridian/cluster/migrate/rowfile"
	"meridian/crypto"
)

var testHeader = journal.Header{Method: "native", From: "a", To: "b", Input: "in", Output: "out",
	Options: map[string]string{"map": "* => *"}}

func jsonLines(input io.Reader) (rowfile.Format, error) {
	return rowfile.NewJSONLines(input, rowfile.DefaultColumns), nil
}

// parseLines reads text as JSON Lines with the default columns.
func parseLines(text string) *rowfile.JSONLines {
	return rowfile.NewJSONLines(strings.NewReader(text), rowfile.DefaultColumns)
}

// testConfig configures a migration that reads the given input, and writes to the file "out" in the given directory.
func testConfig(t *testing.T, dir string, input []byte, method migrate.Method) migrate.Config {
	t.Helper()
	return migrate.Config{
		Parallel: 4, Header: testHeader, Journal: filepath.Join(dir, "journal"), Method: method, CheckpointInterval: time.Nanosecond,
		Store: migrate.NewFiles(bytes.NewReader(input), filepath.Join(dir, "out"), jsonLines),
	}
}

func mustContext(t *testing.T, text string) crypto.Context {
	t.Helper()
	c, err := crypto.ParseContext([]byte(text))
	if err != nil {
		t.Fatal(err)
	}
	return c
}
