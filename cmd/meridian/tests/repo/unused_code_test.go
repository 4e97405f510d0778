package repo

import (
	"go/ast"
	"go/token"
	"go/types"
	"maps"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"meridian/store/storetest/tier"
)

const adviceOnUnusedCode = `The binary does not use what the lines above name, or uses only half of it.
Often a statement that used it has been lost: restore that. Otherwise remove the code. If it serves tests or other
programs, add the line to the list, below a comment that gives the reason. Remove a line that is gone.`

// The compiler accepts a function that nothing calls, a parameter that nothing reads and a channel that nothing sends
// to. So this test compares those in the binary with a list of the deliberate ones. A use in a test does not count.
func TestNoCodeIsUnused(t *testing.T) {
	tier.Slow(t)
	if runtime.GOOS != "linux" {
		t.Skip("the list describes the code for Linux")
	}
	t.Parallel()
	isInside := func(path string) bool { return strings.HasPrefix(path, "meridian/") }
	found := loadProgram(t, "meridian/cmd/meridian", isInside).findUnusedCode()
	checkFindings(t, found, "cmd/meridian/tests/repo/testdata/unused-code.txt", adviceOnUnusedCode)
}

func TestAnalysisFindsUnusedCode(t *testing.T) {
	tier.Slow(t)
	t.Parallel()
	const sample = "meridian/cmd/meridian/tests/repo/testdata/unused"
	found := loadProgram(t, sample, func(path string) bool { return path == sample }).findUnusedCode()
	const prefix = "cmd/tests/repo/testdata/unused."
	want := []string{
		prefix + "Forgotten is never used",
		prefix + "Limit is never used",
		prefix + "queue.add ignores its parameter priority",
		prefix + "queue.done is never signaled",
		prefix + "queue.flush is never used",
		prefix + "queue.isClosed is never changed",
		prefix + "queue.names is never filled",
		prefix + "queue.workers is never awaited",
	}
	if diff := cmp.Diff(want, slices.Sorted(maps.Keys(found))); diff != "" {
		t.Errorf("findings (-want +got):\n%s", diff)
	}
}

// isForApplications matches the names that other programs may use: those of the Go client.
var isForApplications = regexp.MustCompile(`^cluster/api/client(\.[A-Z]\w*)+$`).MatchString

func (p *program) findUnusedCode() findings {
	found := findings{}
	p.findUnusedDeclarations(found)
	p.findUnusedParameters(found)
	p.findHalfUsedFields(found)
	return found
}

func (p *program) findUnusedDeclarations(found findings) {
	isUsed := map[string]bool{}
	for _, object := range p.info.Uses {
		if object.Pkg() != nil {
			isUsed[fullName(object)] = true
		}
		if function, isFunction := object.(*types.Func); isFunction && function.Signature().Recv() != nil {
			isUsed[function.Name()] = isUsed[function.Name()] || types.IsInterface(function.Signature().Recv().Type())
		}
	}
	for name, declaration := range p.declarations {
		short := name[strings.LastIndex(name, ".")+1:]
		function, _ := declaration.(*ast.FuncDecl)
		isMethod := function != nil && function.Recv != nil
		switch {
		case isUsed[name], isForApplications(shorten(name)), slices.Contains([]string{"_", "main", "init"}, short):
		case isMethod && (isUsed[short] || calledByLibraries.MatchString(short)):
		case isMethod && ast.IsExported(short) && strings.Contains(name, "/console."): // Templates call it.
		default:
			found[shorten(name)+" is never used"] = p.files.Position(declaration.Pos())
		}
	}
}

// calledByLibraries matches the methods that a library calls through one of its interfaces.
var calledByLibraries = regexp.MustCompile(`^((Go)?String|Format|Error|Is|As|Unwrap|LogValue|Collect|\w+arshal\w+)$`)

func (p *program) findUnusedParameters(found findings) {
	isUsed := map[types.Object]bool{}
	for _, object := range p.info.Uses {
		isUsed[object] = true
	}
	for name, declaration := range p.declarations {
		for node := range ast.Preorder(declaration) {
			var signature *ast.FuncType
			switch function := node.(type) {
			case *ast.FuncDecl:
				signature = function.Type
			case *ast.FuncLit:
				signature = function.Type
			default:
				continue
			}
			for _, field := range signature.Params.List {
				for _, parameter := range field.Names {
					if parameter.Name != "_" && !isUsed[p.info.Defs[parameter]] {
						found[shorten(name)+" ignores its parameter "+parameter.Name] = p.files.Position(parameter.Pos())
					}
				}
			}
		}
	}
}

// neededUses says what some code must do with a field of a type. operationOn names the operations.
var neededUses = []struct {
	fieldType, operation *regexp.Regexp
	otherwise            string
}{
	{regexp.MustCompile(`^map\[`), regexp.MustCompile(`^(set element|share)$`), "is never filled"},
	{regexp.MustCompile(`^chan `), regexp.MustCompile(`^(send|close|Signal|share)$`), "is never signaled"},
	{regexp.MustCompile(`^sync\.WaitGroup$`), regexp.MustCompile(`^(Wait|share)$`), "is never awaited"},
	{regexp.MustCompile(`^sync/atomic\.`), regexp.MustCompile(`^(Store|Add|Or|\w*Swap|share)$`), "is never changed"},
	{regexp.MustCompile(`^sync/atomic\.`), regexp.MustCompile(`^(Load|Add|Or|\w*Swap|share)$`), "is never loaded"},
	{
		regexp.MustCompile(`^\*?github.com/prometheus/client_golang/prometheus\.(Counter|Gauge|Histogram)`),
		regexp.MustCompile(`^(Inc|Add|Set\w*|Observe|With\w*|share)$`),
		"is never updated",
	},
}

func (p *program) findHalfUsedFields(found findings) {
	operations := map[string][]string{} // by fieldID
	for _, declaration := range p.declarations {
		ast.PreorderStack(declaration, nil, func(node ast.Node, parents []ast.Node) bool {
			if _, field := p.selectedField(node); field != nil {
				id := p.fieldID(field)
				operations[id] = append(operations[id], p.operationOn(node, parents))
			}
			if literal, isLiteral := node.(*ast.CompositeLit); isLiteral {
				for field, value := range p.literalFields(literal) {
					id := p.fieldID(field)
					operations[id] = append(operations[id], p.initializationBy(value))
				}
			}
			return true
		})
	}
	for _, object := range p.info.Defs {
		if name, isType := object.(*types.TypeName); !isType || name.IsAlias() {
			continue
		}
		for _, field := range fieldsOf(object.Type()) {
			for _, needed := range neededUses {
				isUsed := slices.ContainsFunc(operations[p.fieldID(field)], needed.operation.MatchString)
				if !isUsed && !field.Exported() && needed.fieldType.MatchString(field.Type().String()) {
					name := shorten(fullName(object)) + "." + field.Name()
					found[name+" "+needed.otherwise] = p.files.Position(field.Pos())
				}
			}
		}
	}
}

// operationOn names what a field is used for, such as "send" or the name of a method. It returns "share" if other code
// gets the value, and may then do anything with it.
func (p *program) operationOn(field ast.Node, parents []ast.Node) string {
	switch parent := parents[len(parents)-1].(type) {
	case *ast.SelectorExpr:
		return parent.Sel.Name
	case *ast.SendStmt:
		return "send"
	case *ast.IndexExpr:
		if slices.Contains(targetsOf(parents[len(parents)-2]), ast.Expr(parent)) {
			return "set element"
		}
		return "read"
	case *ast.RangeStmt, *ast.BinaryExpr:
		return "read"
	case *ast.UnaryExpr:
		if parent.Op == token.ARROW {
			return "read"
		}
	case *ast.AssignStmt:
		if i := slices.Index(parent.Lhs, field.(ast.Expr)); i >= 0 {
			return p.initializationBy(parent.Rhs[min(i, len(parent.Rhs)-1)])
		}
	case *ast.CallExpr:
		if match := keepsNoArgument.FindStringSubmatch(p.calleeName(parent)); match != nil {
			return match[1]
		}
	}
	return "share"
}

var (
	keepsNoArgument = regexp.MustCompile(`\b(close|len|delete|clear|Signal|Keys|Values|MustRegister)$`)
	createsEmpty    = regexp.MustCompile(`^make$|prometheus.*\.New\w+$|promauto.*\.New\w+$`)
)

// initializationBy returns "create" if a value is new and empty, and otherwise "share".
func (p *program) initializationBy(value ast.Expr) string {
	literal, isLiteral := value.(*ast.CompositeLit)
	if isLiteral && len(literal.Elts) == 0 || p.calls(value, createsEmpty, 0) || p.info.Types[value].IsNil() {
		return "create"
	}
	return "share"
}
