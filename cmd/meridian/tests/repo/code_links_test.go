package repo

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

// functionLink matches a link to a Go file whose text is a function or a method, as in [`Node.Read`](../read.go).
var functionLink = regexp.MustCompile("\\[`(\\w+(?:\\.\\w+)?)`\\]\\(([^)]+\\.go)\\)")

// missingFunctions returns the links to functions that their files do not declare.
func missingFunctions(t *testing.T, tree fs.FS) (problems []string) {
	for name, page := range readPages(t, tree) {
		for _, match := range functionLink.FindAllStringSubmatch(page, -1) {
			file := path.Join(path.Dir(name), match[2])
			if match[1] == path.Base(file) {
				continue
			}
			if err := findFunction(tree, file, match[1]); err != nil {
				problems = append(problems, fmt.Sprintf("%s: %v", name, err))
			}
		}
	}
	return problems
}

func findFunction(tree fs.FS, file, name string) error {
	source, err := fs.ReadFile(tree, file)
	if err != nil {
		return err
	}
	parsed, err := parser.ParseFile(token.NewFileSet(), file, source, parser.SkipObjectResolution)
	if err != nil {
		return err
	}
	for _, declaration := range parsed.Decls {
		if f, ok := declaration.(*ast.FuncDecl); ok && qualifiedName(f) == name {
			return nil
		}
	}
	return fmt.Errorf("%s has no function %s", file, name)
}

// qualifiedName returns the name of a function, or Type.Method.
func qualifiedName(f *ast.FuncDecl) string {
	if f.Recv == nil {
		return f.Name.Name
	}
	return strings.TrimPrefix(types.ExprString(f.Recv.List[0].Type), "*") + "." + f.Name.Name
}

// Where the docs link to a Go file with a function's or method's name as the link text, that file must declare it.
func TestLinkedFunctionsExist(t *testing.T) {
	for _, problem := range missingFunctions(t, os.DirFS(repoRoot)) {
		t.Error(problem)
	}
}

// missingFunctions, the checker behind TestLinkedFunctionsExist, reports a link whose function is only in a comment,
// has another receiver, or is in a missing file. Each case is a page with its expected number of problems.
func TestMissingFunctionsAreFound(t *testing.T) {
	for page, want := range map[string]int{
		"[`Open`](../a.go) [`Node.Read`](../a.go) [`a.go`](../a.go) [the code](../a.go)": 0,

		"[`Gone`](../a.go)":       1,
		"[`Read`](../a.go)":       1,
		"[`Other.Read`](../a.go)": 1,
		"[`Open`](../b.go)":       1,
	} {
		tree := fstest.MapFS{
			"docs/a.md": {Data: []byte(page)},
			"a.go":      {Data: []byte("package a\n// func Gone()\nfunc Open() {}\nfunc (*Node) Read() {}\n")},
		}
		if got := missingFunctions(t, tree); len(got) != want {
			t.Errorf("%s: got %q, want %d problems", page, got, want)
		}
	}
}

// layerRow matches a row of the architecture page's table of layers, and captures its directory.
var layerRow = regexp.MustCompile("(?m)^\\| `((?:cmd|cluster|store|crypto)[\\w/]*)` \\|")

func TestArchitecturePageListsTheLayers(t *testing.T) {
	var listed []string
	for _, row := range layerRow.FindAllStringSubmatch(readFile(t, "docs/design/architecture.md"), -1) {
		listed = append(listed, row[1])
	}
	if !slices.Equal(listed, layers) {
		t.Errorf("the page lists %q, want %q", listed, layers)
	}
}
