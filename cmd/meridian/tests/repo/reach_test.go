package repo

import (
	"bytes"
	"encoding/json"
	"go/ast"
	"go/constant"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// This file finds the code that a function can reach. It overestimates: a mention of a function counts as a call, and a
// call through an interface reaches every method of that name.

// program holds the type-checked source of the packages to analyze. Code in any other package is called "outside": the
// analysis reports its uses, but does not look into it.
type program struct {
	files        *token.FileSet
	info         *types.Info
	importer     types.Importer
	declarations map[string]ast.Node // functions and package variables, by fullName
	methods      map[string][]string // the full names of all methods, by the method's short name
}

// listedPackage is a package as go list prints it.
type listedPackage struct {
	ImportPath string
	Dir        string
	Export     string
	GoFiles    []string
}

// listDependencies returns a package and its dependencies, by import path. Their export data comes from the build
// cache.
func listDependencies(t *testing.T, pattern string) map[string]listedPackage {
	t.Helper()
	list := exec.Command("go", "list", "-deps", "-export", "-json=ImportPath,Dir,Export,GoFiles", pattern)
	list.Stderr = t.Output()
	output, err := list.Output()
	if err != nil {
		t.Fatalf("go list: %v", err)
	}
	packages := map[string]listedPackage{}
	decoder := json.NewDecoder(bytes.NewReader(output))
	for decoder.More() {
		var pkg listedPackage
		if err := decoder.Decode(&pkg); err != nil {
			t.Fatal(err)
		}
		packages[pkg.ImportPath] = pkg
	}
	return packages
}

// loadProgram loads the source of a package and of its dependencies. It includes only the packages for which isInside
// returns true.
func loadProgram(t *testing.T, pattern string, isInside func(importPath string) bool) *program {
	t.Helper()
	packages := listDependencies(t, pattern)
	openExport := func(path string) (io.ReadCloser, error) { return os.Open(packages[path].Export) }
	files := token.NewFileSet()
	p := &program{
		files: files,
		info: &types.Info{
			Defs:  map[*ast.Ident]types.Object{},
			Uses:  map[*ast.Ident]types.Object{},
			Types: map[ast.Expr]types.TypeAndValue{},
		},
		importer:     importer.ForCompiler(files, "gc", openExport),
		declarations: map[string]ast.Node{},
		methods:      map[string][]string{},
	}
	for path, pkg := range packages {
		if isInside(path) {
			p.addPackage(t, pkg)
		}
	}
	return p
}

func (p *program) addPackage(t *testing.T, pkg listedPackage) {
	t.Helper()
	var files []*ast.File
	for _, name := range pkg.GoFiles {
		file, err := parser.ParseFile(p.files, filepath.Join(pkg.Dir, name), nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		files = append(files, file)
	}
	config := types.Config{Importer: p.importer}
	if _, err := config.Check(pkg.ImportPath, p.files, files, p.info); err != nil {
		t.Fatal(err)
	}
	for i, file := range files {
		// Skip generated code, so that the analysis treats it like code of other modules.
		if !strings.HasSuffix(pkg.GoFiles[i], ".pb.go") {
			ast.Inspect(file, p.addDeclaration)
		}
	}
}

func (p *program) addDeclaration(node ast.Node) (descend bool) {
	switch node := node.(type) {
	case *ast.FuncDecl:
		name := fullName(p.info.Defs[node.Name])
		p.declarations[name] = node
		if node.Recv != nil {
			p.methods[node.Name.Name] = append(p.methods[node.Name.Name], name)
		}
		return false
	case *ast.ValueSpec:
		for _, name := range node.Names {
			p.declarations[fullName(p.info.Defs[name])] = node
		}
		return false
	}
	return true
}

func fullName(object types.Object) string {
	if function, ok := object.(*types.Func); ok {
		return function.Origin().FullName()
	}
	return object.Pkg().Path() + "." + object.Name()
}

// findings maps each thing that the analysis has found, such as a function's name, to one place where it occurs.
type findings map[string]token.Position

// reach is the result of a walk through a program.
type reach struct {
	*program
	outside findings // uses of code that is not analyzed, and constructs whose result can vary between runs
	texts   findings // quoted string constants, except those of Go errors
	visited map[string]bool
	inError map[ast.Node]bool // the syntax nodes inside calls that create an error (see errorConstructors)
}

var (
	errorConstructors = []string{"errors.New", "fmt.Errorf", "corruptf", "panic"}
	generatedGetter   = regexp.MustCompile(`/storepb\.\w+\)\.Get\w+$`)
	quotingVerb       = regexp.MustCompile(`%[-#.\d]*q|%#[vU]`)
	// Uses of Unicode tables are reported once for each calling function, because each such use needs its own review.
	usesUnicode = regexp.MustCompile(`^unicode\.|^strconv\.(Append)?(Quote|Is)|^(strings|bytes)\.(To|TrimSpace|Fields|EqualFold)`)
)

// reachFrom walks all code that a function can reach. The function is given by its full name; see fullName.
func (p *program) reachFrom(name string) *reach {
	r := &reach{
		program: p,
		outside: findings{},
		texts:   findings{},
		visited: map[string]bool{},
		inError: map[ast.Node]bool{},
	}
	r.visit(name)
	return r
}

func (r *reach) visit(name string) {
	if r.visited[name] {
		return
	}
	r.visited[name] = true
	for node := range ast.Preorder(r.declarations[name]) {
		if construct := r.varyingConstruct(node); construct != "" {
			r.note(r.outside, construct+" in "+name, node)
		}
		r.noteText(node, name)
		switch node := node.(type) {
		case *ast.Ident:
			r.follow(r.info.Uses[node], node, name)
		case *ast.CallExpr:
			r.visitArguments(node, name)
		}
	}
}

func (r *reach) note(list findings, finding string, node ast.Node) {
	list[finding] = r.files.Position(node.Pos())
}

// varyingConstruct names a construct whose result can differ between runs or processors, or returns "".
func (r *reach) varyingConstruct(node ast.Node) string {
	switch node := node.(type) {
	case *ast.GoStmt, *ast.SelectStmt:
		return "go or select"
	case *ast.RangeStmt:
		if _, isMap := r.info.TypeOf(node.X).Underlying().(*types.Map); isMap {
			return "range over a map"
		}
	case ast.Expr:
		result := r.info.Types[node]
		basic, isBasic := result.Type.(*types.Basic)
		if isBasic && basic.Info()&types.IsFloat != 0 && result.Value == nil {
			return "floating point"
		}
	}
	return ""
}

func (r *reach) noteText(node ast.Node, caller string) {
	expression, _ := node.(ast.Expr)
	value := r.info.Types[expression].Value
	if value == nil || value.Kind() != constant.String || r.inError[node] {
		return
	}
	text := constant.StringVal(value)
	r.note(r.texts, strconv.QuoteToASCII(text), node)
	if quotingVerb.MatchString(text) {
		r.note(r.outside, "%q in "+caller, node)
	}
}

// visitArguments handles the arguments of a call. If the call creates an error, visitArguments adds them to r.inError,
// so that their strings are not reported. If the called function takes ...any, visitArguments follows the String, Error
// and Format methods that fmt would call on the arguments.
func (r *reach) visitArguments(call *ast.CallExpr, caller string) {
	if slices.Contains(errorConstructors, types.ExprString(call.Fun)) {
		for node := range ast.Preorder(call) {
			r.inError[node] = true
		}
		return
	}
	if !strings.Contains(r.info.TypeOf(call.Fun).String(), "...any)") {
		return
	}
	for _, argument := range call.Args {
		for _, name := range []string{"String", "Error", "Format"} {
			method, _, _ := types.LookupFieldOrMethod(r.info.TypeOf(argument), false, nil, name)
			r.follow(method, argument, caller)
		}
	}
}

// follow visits a function or a package variable. If that is declared outside the analyzed packages, follow only
// records its use. It ignores other kinds of object.
func (r *reach) follow(object types.Object, use ast.Node, caller string) {
	switch object := object.(type) {
	case *types.Func:
		receiver := object.Signature().Recv()
		if receiver != nil && types.IsInterface(receiver.Type()) {
			for _, method := range r.methods[object.Name()] {
				r.visit(method)
			}
		}
	case *types.Var:
		if object.Pkg() == nil || object.Parent() != object.Pkg().Scope() {
			return
		}
	default:
		return
	}
	name := fullName(object)
	switch {
	case r.declarations[name] != nil:
		r.visit(name)
	case usesUnicode.MatchString(name):
		r.note(r.outside, name+" in "+caller, use)
	case !generatedGetter.MatchString(name):
		r.note(r.outside, name, use)
	}
}
