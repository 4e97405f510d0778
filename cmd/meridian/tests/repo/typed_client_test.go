package repo

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"
	"testing"
)

// typedClientUsers lists the packages that call the API only through package kms.
var typedClientUsers = []string{
	"cmd/meridian/internal/cli/...", commands + "...", "cmd/meridian/internal/console",
	"cmd/meridian/internal/regionstatus", "cmd/meridian/internal/target",
}

// rawMethods are the methods of the clients that take the name of an action, and a parameter map or a response struct.
var rawMethods = []string{"CallRaw", "Call", "CallMeridian", "CallVersion", "CallRows", "SendRows", "Download"}

// rawCalls returns the position and the name of each use of one of the rawMethods in a Go file.
func rawCalls(name string, source []byte) (found []string, _ error) {
	files := token.NewFileSet()
	file, err := parser.ParseFile(files, name, source, parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}
	ast.Inspect(file, func(node ast.Node) bool {
		if selector, ok := node.(*ast.SelectorExpr); ok && slices.Contains(rawMethods, selector.Sel.Name) {
			found = append(found, fmt.Sprintf("%s: %s", files.Position(selector.Pos()), selector.Sel.Name))
		}
		return true
	})
	return found, nil
}

// The subcommands, the console and package regionstatus must call the API through the typed methods of package kms.
// They must never use a method that takes an action's name as a string (rawMethods). Only "meridian bench" is exempt.
func TestCommandsUseTheTypedClient(t *testing.T) {
	tree := os.DirFS(repoRoot)
	checked := 0
	err := fs.WalkDir(tree, "cmd/meridian/internal", func(name string, _ fs.DirEntry, err error) error {
		isProduct := path.Ext(name) == ".go" && !strings.HasSuffix(name, "_test.go")
		isBenchmark := path.Dir(name) == commands+"bench" // exempt, because the person who runs it names the actions
		if err != nil || !isProduct || isBenchmark || !matches(typedClientUsers, path.Dir(name)) {
			return err
		}
		source, err := fs.ReadFile(tree, name)
		if err != nil {
			return err
		}
		checked++
		calls, err := rawCalls(name, source)
		for _, call := range calls {
			t.Errorf("%s calls an action by name; want a typed method in cmd/meridian/internal/kms", call)
		}
		return err
	})
	if err != nil || checked == 0 {
		t.Fatalf("checked %d files, with the error %v; want all files of the commands", checked, err)
	}
}

// rawCalls finds uses of the client methods that take an action's name as a string. In the sample, it must report the
// call of CallRaw and the mere reference to Call, with their positions. It must ignore the typed method Describe.
func TestRawCallsAreFound(t *testing.T) {
	const source = `package p

var _, _, _ = s.Describe(ctx, id), s.CallRaw(ctx, "ListKeys", nil, nil), s.Conn.Call`
	got, err := rawCalls("p.go", []byte(source))
	if want := []string{"p.go:3:36: CallRaw", "p.go:3:74: Call"}; err != nil || !slices.Equal(got, want) {
		t.Errorf("got %q, %v; want %q", got, err, want)
	}
}
