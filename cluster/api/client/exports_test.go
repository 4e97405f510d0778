package client_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"strings"
	"testing"

	"meridian/store/storetest/must"
)

// parseFiles parses the files that match a pattern, except for tests.
func parseFiles(pattern string) (files []*ast.File) {
	for _, name := range must.Get(filepath.Glob(pattern)) {
		if !strings.HasSuffix(name, "_test.go") {
			files = append(files, must.Get(parser.ParseFile(token.NewFileSet(), name, nil, parser.ParseComments)))
		}
	}
	return files
}

// Only two packages of this module, client and crypto, are supported for use by other programs. So the client's
// exported types and signatures must not mention any other package of the module, except through a type alias.
func TestExportedAPINeedsNoUnsupportedPackage(t *testing.T) {
	for _, file := range parseFiles("*.go") {
		unsupported := map[string]bool{}
		for _, spec := range file.Imports {
			path := strings.Trim(spec.Path.Value, `"`)
			unsupported[filepath.Base(path)] = strings.HasPrefix(path, "meridian/") && path != "meridian/crypto"
		}
		ast.FileExports(file)
		ast.Inspect(file, func(node ast.Node) bool {
			switch node := node.(type) {
			case *ast.BlockStmt, *ast.ValueSpec:
				return false
			case *ast.TypeSpec:
				// Skip type aliases, because callers can use an alias without importing the other package.
				return !node.Assign.IsValid()
			case *ast.SelectorExpr:
				if pkg, ok := node.X.(*ast.Ident); ok && unsupported[pkg.Name] {
					t.Errorf("the exported API mentions %s.%s; want an alias in package client", pkg, node.Sel)
				}
			}
			return true
		})
	}
}

// Package client must re-export each Code and Reason constant of package protocol, except for those of the RAM API.
func TestEveryErrorCodeAndReasonIsExported(t *testing.T) {
	constants := func(pattern string) map[string]bool {
		names := map[string]bool{}
		for _, file := range parseFiles(pattern) {
			ast.Inspect(file, func(node ast.Node) bool {
				switch node := node.(type) {
				case *ast.GenDecl:
					return node.Tok == token.CONST && !strings.Contains(node.Doc.Text(), "of the RAM API")
				case *ast.ValueSpec:
					names[node.Names[0].Name] = true
				}
				return true
			})
		}
		return names
	}
	exported := constants("error_codes.go")
	for _, file := range []string{"../../protocol/codes.go", "../../protocol/error_details.go"} {
		names := constants(file)
		if len(names) == 0 {
			t.Errorf("found no constants in %s", file)
		}
		for name := range names {
			if (strings.HasPrefix(name, "Code") || strings.HasPrefix(name, "Reason")) && !exported[name] {
				t.Errorf("error_codes.go lacks %s = protocol.%[1]s", name)
			}
		}
	}
}
