package e2e

import (
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"go.yaml.in/yaml/v3"

	"meridian/cmd/meridian/internal/command"
	"meridian/cmd/meridian/internal/config"
)

// What an earlier build offered is still there: verbs and their flags, settings, and what results have.
func TestReleasedNames(t *testing.T) {
	for _, release := range releases(t) {
		t.Run(filepath.Base(release), func(t *testing.T) {
			root := command.NewRoot()
			for line := range strings.Lines(offered(t, release, "verbs.txt")) {
				if verb, flag, _ := strings.Cut(strings.TrimSpace(line), "--"); !hasFlag(root, strings.Fields(verb), flag) {
					t.Errorf("gone: meridian %s", strings.TrimSpace(line))
				}
			}
			var defaults, schema bytes.Buffer
			if err := config.WriteDefaults(&defaults); err != nil {
				t.Fatal(err)
			}
			expectNames(t, yaml.Unmarshal, defaults.Bytes(), []byte(offered(t, release, "settings.yaml")))
			if err := command.WriteSchema(&schema); err != nil {
				t.Fatal(err)
			}
			expectNames(t, json.Unmarshal, schema.Bytes(), []byte(offered(t, release, "output.schema.json")))
		})
	}
}

func offered(t *testing.T, release, name string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(release, "offered", name))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// hasFlag says whether there is a verb, and a flag of it unless that is empty.
func hasFlag(root *cobra.Command, verb []string, flag string) bool {
	c, rest, err := root.Find(verb)
	if err != nil || len(rest) > 0 {
		return false
	}
	c.InitDefaultHelpFlag()
	c.InitDefaultVersionFlag()
	return flag == "" || c.Flags().Lookup(flag) != nil || c.InheritedFlags().Lookup(flag) != nil
}

// expectNames wants every name in a document that an earlier one had.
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
			t.Errorf("gone: %s", name)
		}
	}
}

// namesIn are the paths of all members of a document. With "type" goes its value: it is that of a member in a schema.
func namesIn(document any, path string) map[string]bool {
	names := map[string]bool{}
	object, _ := document.(map[string]any)
	for name, value := range object {
		if name == "-" { // Released schemas listed a field with the tag json:"-", which no build has ever printed.
			continue
		}
		under := path + "/" + name
		if text, ok := value.(string); ok && name == "type" {
			under += " " + text
		}
		names[under] = true
		for below := range namesIn(value, under) {
			names[below] = true
		}
	}
	return names
}

// compareMetrics wants every metric that the release had at its start.
func (r *releasedRegions) compareMetrics() {
	r.T.Helper()
	text, err := os.ReadFile(filepath.Join("offered", "metrics.txt"))
	if err != nil {
		r.T.Fatal(err)
	}
	_, now := r.Get(r.Layout.Nodes()[0], "/metrics")
	for line := range strings.Lines(string(text)) {
		if !strings.Contains(now, "# TYPE "+line) {
			r.T.Errorf("the metric is gone: %s", line)
		}
	}
}
