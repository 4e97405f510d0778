package mutant

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// Set holds the edits of several bugs, by name.
//
// Compiling takes most of a mutant's time, so the bugs of a set share one compilation (mutant schemata). Each edited
// function begins with a branch for each of its bugs, and a variable that the linker sets selects one bug.
type Set map[string][]Edit

// selectorDir is the package of the variable that selects the active bug. It exists only in the overlay.
const selectorDir = "cluster/node/clustertest/mutant/selectedmutant"

// Plant returns the build flags that activate the named bug. A bug with an edit outside of a function cannot share the
// set's compilation, and is compiled on its own.
func (s Set) Plant(t testing.TB, name string) BuildFlags {
	t.Helper()
	names := slices.Sorted(maps.Keys(s))
	selected := slices.Index(names, name)
	if selected < 0 {
		t.Fatalf("no bug has the name %q", name)
	}
	files := schemata{}
	for id, bug := range names {
		isAdded := files.add(t, id, apply(t, s[bug]))
		if id == selected && !isAdded {
			return BuildFlags{"-overlay=" + Overlay(t, s[name])}
		}
	}
	selector := filepath.Join(moduleRoot(t), selectorDir, "id.go")
	sources := map[string]string{selector: "package selectedmutant\nvar ID string\n"}
	for path, file := range files {
		sources[path] = file.withBranches()
	}
	return BuildFlags{
		"-overlay=" + writeOverlay(t, sources),
		fmt.Sprintf("-ldflags=-X=meridian/%s.ID=%d", selectorDir, selected),
	}
}

// schemata holds the files that have branches, by path.
type schemata map[string]*sourceFile

// add adds a branch to each function that differs in the edited sources. If anything else differs, it adds nothing and
// returns false.
func (s schemata) add(t testing.TB, id int, edited map[string]string) bool {
	t.Helper()
	for path, source := range edited {
		if !slices.Equal(parse(t, path, source).between, parse(t, path, read(t, path)).between) {
			return false
		}
	}
	for path, source := range edited {
		if s[path] == nil {
			s[path] = parse(t, path, read(t, path))
		}
		for i, changed := range parse(t, path, source).functions {
			if original := s[path].functions[i]; original.body != changed.body {
				original.branches += changed.asBranch(id)
			}
		}
	}
	return true
}

// sourceFile is a Go file, split at the bodies of its outermost functions.
type sourceFile struct {
	header    string   // up to the name of the package
	between   []string // the text before each body, and after the last
	functions []*function
}

type function struct {
	results  string // as declared
	body     string // without its braces
	branches string
}

// asBranch returns a statement that runs f's body and returns, if the bug with this id is selected. The body is wrapped
// in a closure, so that its labels do not clash with those of the original body.
func (f *function) asBranch(id int) string {
	call := fmt.Sprintf("func() %s {%s}()", f.results, f.body)
	statements := "return " + call
	if f.results == "" {
		statements = call + "; return"
	}
	return fmt.Sprintf("\nif selectedmutant.ID == \"%d\" { %s }\n", id, statements)
}

func (f *sourceFile) withBranches() string {
	var text strings.Builder
	fmt.Fprintf(&text, "%s; import \"meridian/%s\"", f.header, selectorDir)
	for i, function := range f.functions {
		text.WriteString(f.between[i] + function.branches + function.body)
	}
	return text.String() + f.between[len(f.functions)]
}

func parse(t testing.TB, path, source string) *sourceFile {
	t.Helper()
	tree, err := parser.ParseFile(token.NewFileSet(), path, source, parser.SkipObjectResolution)
	must(t, err)
	text := func(from, to token.Pos) string { return source[from-tree.FileStart : to-tree.FileStart] }
	position := tree.Name.End()
	file := &sourceFile{header: text(tree.FileStart, position)}
	ast.Inspect(tree, func(node ast.Node) bool {
		signature, body := asFunction(node)
		if body == nil {
			return true
		}
		file.between = append(file.between, text(position, body.Lbrace+1))
		file.functions = append(file.functions, &function{
			results: strings.TrimSpace(text(signature.Params.End(), body.Lbrace)),
			body:    text(body.Lbrace+1, body.Rbrace),
		})
		position = body.Rbrace
		return false
	})
	file.between = append(file.between, text(position, tree.FileEnd))
	return file
}

// asFunction returns the parts of a function declaration or literal, and nil for any other node.
func asFunction(node ast.Node) (*ast.FuncType, *ast.BlockStmt) {
	switch f := node.(type) {
	case *ast.FuncDecl:
		return f.Type, f.Body
	case *ast.FuncLit:
		return f.Type, f.Body
	}
	return nil, nil
}
