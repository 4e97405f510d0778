package e2e

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"go.yaml.in/yaml/v4"

	"meridian/cmd/meridian/internal/command"
	"meridian/cmd/meridian/internal/config"
)

// Every command, flag, setting and JSON output field of the last release still exists.
func TestReleasedNames(t *testing.T) {
	release := lastRelease(t)
	root := command.NewRoot()
	for line := range strings.Lines(readOffered(t, release, "verbs.txt")) {
		if subcommand, flag, _ := strings.Cut(strings.TrimSpace(line), "--"); !hasFlag(root, strings.Fields(subcommand), flag) {
			t.Errorf("this released command or flag is missing: meridian %s", strings.TrimSpace(line))
		}
	}
	var defaults, schema bytes.Buffer
	if err := config.WriteDefaults(&defaults); err != nil {
		t.Fatal(err)
	}
	expectNames(t, yaml.Unmarshal, defaults.Bytes(), []byte(readOffered(t, release, "settings.yaml")))
	if err := command.WriteSchema(&schema); err != nil {
		t.Fatal(err)
	}
	expectNames(t, json.Unmarshal, schema.Bytes(), []byte(readOffered(t, release, "output.schema.json")))
}

// lastRelease returns the directory of the newest fixture, which alone lists its release's interface.
func lastRelease(t *testing.T) string {
	t.Helper()
	all := releases(t)
	return all[len(all)-1]
}

// readOffered reads one of the files that list a release's commands, settings or other parts of its interface.
func readOffered(t testing.TB, release, name string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(release, "offered", name))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// hasFlag reports whether a command exists and has the flag. An empty flag checks only the command.
func hasFlag(root *cobra.Command, subcommand []string, flag string) bool {
	c, rest, err := root.Find(subcommand)
	if err != nil || len(rest) > 0 {
		return false
	}
	c.InitDefaultHelpFlag()
	c.InitDefaultVersionFlag()
	return flag == "" || c.Flags().Lookup(flag) != nil || c.InheritedFlags().Lookup(flag) != nil
}

// expectNames decodes two versions of a document, and checks that the current one still has every field of the earlier
// one.
func expectNames(t *testing.T, read func([]byte, any) error, now, before []byte) {
	t.Helper()
	var documents [2]any
	for i, text := range [][]byte{now, before} {
		if err := read(text, &documents[i]); err != nil {
			t.Fatal(err)
		}
	}
	names := namesIn(documents[0], "")
	for name := range namesIn(documents[1], "") {
		if !names[name] {
			t.Errorf("this released field is missing: %s", name)
		}
	}
}

// namesIn returns the paths of all fields of a document. The path of a schema's "type" field includes its value, so
// that a changed type counts as a missing field.
func namesIn(document any, path string) map[string]bool {
	names := map[string]bool{}
	object, _ := document.(map[string]any)
	for name, value := range object {
		under := path + "/" + name
		if text, ok := value.(string); ok && name == "type" {
			under += " " + text
		}
		if types, ok := value.([]any); ok && name == "type" { // the type, and "null"
			under += fmt.Sprint(" ", types[0])
		}
		names[under] = true
		for below := range namesIn(value, under) {
			names[below] = true
		}
	}
	return names
}

// compareMetrics checks that a node still exports every metric that a freshly started node of a release exported.
func (r *releasedRegions) compareMetrics(release string) {
	r.T.Helper()
	_, now := r.Get(r.Layout.Nodes()[0], "/metrics")
	for line := range strings.Lines(readOffered(r.T, release, "metrics.txt")) {
		if !strings.Contains(now, "# TYPE "+line) {
			r.T.Errorf("the metric is gone: %s", line)
		}
	}
}
