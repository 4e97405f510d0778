// Package repo checks the repository itself: the direction of imports, and that the docs match the code.
package repo

import (
	"fmt"
	"go/parser"
	"go/token"
	"io/fs"
	"maps"
	"os"
	"path"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

const commands = "cmd/meridian/internal/command/"

// codeDirs are the only top-level directories that may hold Go files.
var codeDirs = []string{"cmd", "cluster", "store", "crypto", "deploy"}

// layers lists the directories of the product from the top. Each imports only those after it.
var layers = []string{
	"cmd/meridian",
	"cluster/migrate",
	"cluster/api",
	"cluster/replicate",
	"cluster/access",
	"cluster/audit",
	"cluster/node",
	"cluster/backup",
	"cluster/keys",
	"cluster/membership",
	"cluster/protocol",
	"cluster/base",
	"store",
	"crypto",
}

// layerOf returns the index of a package's layer, or -1.
func layerOf(pkg string) int {
	return slices.IndexFunc(layers, func(layer string) bool { return matches([]string{layer + "/..."}, pkg) })
}

// server lists the packages that only a server needs, and a client does not.
var server = []string{"cluster/node", "cluster/api", "cluster/api/actions/...", "store", "github.com/hashicorp/...", "go.etcd.io/..."}

// clients lists the packages that only call the API.
var clients = []string{
	"cluster/api/client", "cluster/migrate/...", "cmd/meridian/internal/cli",
	"cmd/meridian/internal/batchrows", "cluster/migrate/agefile",
	commands + "key", commands + "user", commands + "audit", commands + "migrate", commands + "kubernetes",
	commands + "crypt", "cmd/meridian/internal/kms",
}

// importRules says which packages must not depend on which others, directly or through packages of the project. The
// compiler enforces the rest through the internal directories. A pattern that ends in "/..." includes subdirectories.
var importRules = []struct {
	reason    string
	packages  []string
	forbidden []string
}{
	{
		"the store knows nothing of replication or the network",
		[]string{"store/..."},
		[]string{"net", "net/http", "github.com/hashicorp/...", "google.golang.org/grpc/..."},
	},
	{
		"cryptography knows nothing of storage or the network",
		[]string{"crypto/..."},
		[]string{"net/...", "go.etcd.io/...", "google.golang.org/..."},
	},
	{"a node knows nothing of HTTP", []string{"cluster/node"}, []string{"net/http"}},
	{
		"the protocol has no dependencies",
		[]string{"cluster/protocol"},
		[]string{"cluster/...", "store/...", "crypto/..."},
	},
	{"clients never link the server", clients, server},
	{
		"the typed client knows nothing of flags, sessions or commands",
		[]string{"cmd/meridian/internal/kms"},
		[]string{"cmd/meridian/internal/cli", commands + "..."},
	},
	{
		"neither a target nor a node knows of flags and output",
		[]string{"cmd/meridian/internal/target", "cmd/meridian/internal/daemon"},
		[]string{"cmd/meridian/internal/cli", commands + "..."},
	},
	{
		"the lease protocol has no I/O, so that it can be simulated",
		[]string{"cluster/node/internal/lease"},
		[]string{"net/...", "os", "github.com/hashicorp/..."},
	},
}

func matches(patterns []string, pkg string) bool {
	return slices.ContainsFunc(patterns, func(pattern string) bool {
		tree, recursive := strings.CutSuffix(pattern, "/...")
		return pkg == tree || recursive && strings.HasPrefix(pkg, tree+"/")
	})
}

// importGraph maps the directory of each package to its imports. The project's packages have no module prefix, and
// the standard library's crypto packages are left out, because their paths would clash with the project's.
type importGraph map[string][]string

// readImports reads the imports of all packages of a source tree. It ignores the imports of tests.
func readImports(tree fs.FS) (importGraph, error) {
	graph := importGraph{}
	err := fs.WalkDir(tree, ".", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && name != "." && (entry.Name()[0] == '.' || entry.Name() == "testdata"):
			return fs.SkipDir
		case path.Ext(name) != ".go":
			return nil
		}
		dir := path.Dir(name)
		if strings.HasSuffix(name, "_test.go") {
			graph[dir] = slices.Clip(graph[dir]) // A package with only tests must be in the graph too.
			return nil
		}
		source, err := fs.ReadFile(tree, name)
		if err != nil {
			return err
		}
		file, err := parser.ParseFile(token.NewFileSet(), name, source, parser.ImportsOnly)
		if err != nil {
			return err
		}
		imports := graph[dir]
		for _, spec := range file.Imports {
			imported := strings.Trim(spec.Path.Value, `"`)
			if !matches([]string{"crypto/..."}, imported) {
				imports = append(imports, strings.TrimPrefix(imported, "meridian/"))
			}
		}
		graph[dir] = imports
		return nil
	})
	return graph, err
}

// chainTo returns a chain of imports from pkg to a package that matches one of the patterns, or nil if there is none.
func (g importGraph) chainTo(pkg string, patterns []string, visited map[string]bool) []string {
	visited[pkg] = true
	for _, imported := range g[pkg] {
		if matches(patterns, imported) {
			return []string{pkg, imported}
		}
		if visited[imported] {
			continue
		}
		if chain := g.chainTo(imported, patterns, visited); chain != nil {
			return append([]string{pkg}, chain...)
		}
	}
	return nil
}

// violations returns one line for each broken rule.
func (g importGraph) violations() []string {
	var found []string
	for _, pkg := range slices.Sorted(maps.Keys(g)) {
		if top, _, _ := strings.Cut(pkg, "/"); !slices.Contains(codeDirs, top) {
			found = append(found, fmt.Sprintf("%s: Go files belong in %s", pkg, strings.Join(codeDirs, ", ")))
		}
		if strings.HasPrefix(pkg, "cluster/") && layerOf(pkg) < 0 {
			found = append(found, pkg+" is in none of the layers")
		}
		for _, rule := range importRules {
			if !matches(rule.packages, pkg) {
				continue
			}
			if chain := g.chainTo(pkg, rule.forbidden, map[string]bool{}); chain != nil {
				found = append(found, fmt.Sprintf("%s, but %s", strings.Join(chain, " imports "), rule.reason))
			}
		}
		for _, imported := range g[pkg] {
			if layer := layerOf(imported); layer >= 0 && layer < layerOf(pkg) {
				found = append(found, fmt.Sprintf("%s imports %s, which is above it", pkg, imported))
			}
			if strings.HasPrefix(pkg, commands) && strings.HasPrefix(imported, commands) {
				found = append(found, fmt.Sprintf("%s imports %s, but commands are independent", pkg, imported))
			}
		}
	}
	return found
}

// No package may import a layer above its own, or break one of importRules, even through other packages. No command's
// package may import another's. Go files must be below codeDirs, and each package that a rule restricts must exist.
func TestLayout(t *testing.T) {
	graph, err := readImports(os.DirFS(repoRoot))
	if err != nil {
		t.Fatal(err)
	}
	for _, violation := range graph.violations() {
		t.Error(violation)
	}
	for _, rule := range importRules {
		for _, pattern := range rule.packages {
			if _, exists := graph[strings.TrimSuffix(pattern, "/...")]; !exists {
				t.Errorf("a rule names %s, which does not exist", pattern)
			}
		}
	}
}

// The checker behind TestLayout runs on small made-up source trees. It must report each forbidden import, even an
// indirect one, and ignore the imports of tests and of hidden directories. If a case's field "want" is empty, the tree
// must have no violation.
func TestLayoutViolationsAreFound(t *testing.T) {
	for _, test := range []struct {
		name    string
		imports map[string]string // the import of each file, by the file's path
		want    string
	}{
		{"downwards", map[string]string{"cluster/api/a.go": "meridian/cluster/node"}, ""},
		{"upwards", map[string]string{"cluster/keys/custody/a.go": "meridian/cluster/node"}, "cluster/node, which is above it"},
		{"a new directory of cluster", map[string]string{"cluster/misc/a.go": "os"}, "in none of the layers"},
		{"a library", map[string]string{"store/a.go": "github.com/hashicorp/raft"}, "store imports github.com/hashicorp/raft"},
		{"a test", map[string]string{"cluster/node/internal/lease/a_test.go": "os"}, ""},
		{
			"through another package",
			map[string]string{"cluster/node/a.go": "meridian/cluster/base/disk", "cluster/base/disk/a.go": "net/http"},
			"cluster/node imports cluster/base/disk imports net/http",
		},
		{"another command", map[string]string{commands + "key/a.go": "meridian/" + commands + "user"}, "independent"},
		{"a new top-level directory", map[string]string{"pkg/a_test.go": "os"}, "Go files belong in cmd"},
		{"a hidden directory", map[string]string{".ci/sdk/a.go": "os"}, ""},
	} {
		t.Run(test.name, func(t *testing.T) {
			tree := fstest.MapFS{}
			for file, imported := range test.imports {
				tree[file] = &fstest.MapFile{Data: fmt.Appendf(nil, "package p\nimport _ %q\n", imported)}
			}
			graph, err := readImports(tree)
			if err != nil {
				t.Fatal(err)
			}
			got := strings.Join(graph.violations(), "\n")
			if !strings.Contains(got, test.want) || (got == "") != (test.want == "") {
				t.Errorf("got %q, want %q", got, test.want)
			}
		})
	}
}
