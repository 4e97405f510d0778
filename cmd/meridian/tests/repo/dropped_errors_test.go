package repo

import (
	"fmt"
	"go/ast"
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

const adviceOnDroppedErrors = `A function must return, wrap, store or pass on each error that it receives.
The lines above say what it does instead:
  ignores: it never assigns the error to a variable;
  drops:   on some path, it overwrites the error or returns without it;
  logs:    the same, but it logs the error.
Handle the error. Add a line to the list only if the caller may go on as after a success, and say why in a comment
beside the call. Remove a line that is gone.`

// A swallowed error turns a failure into a success, and few tests make the call fail that would show it. So this test
// analyzes all code of the binary, and compares the places that lose an error with a list of the deliberate ones.
// The method isHarmless has the rules for places that need no review.
func TestNoErrorIsSwallowed(t *testing.T) {
	tier.Slow(t)
	if runtime.GOOS != "linux" {
		t.Skip("the list describes the code for Linux")
	}
	t.Parallel()
	isInside := func(path string) bool { return strings.HasPrefix(path, "meridian/") }
	found := loadProgram(t, "meridian/cmd/meridian", isInside).findDroppedErrors()
	checkFindings(t, found, "cmd/meridian/tests/repo/testdata/dropped-errors.txt", adviceOnDroppedErrors)
}

// The analysis must report exactly those lines of the sample package that have a comment such as "// want drops".
func TestAnalysisFindsDroppedErrors(t *testing.T) {
	tier.Slow(t)
	t.Parallel()
	const sample = "cmd/meridian/tests/repo/testdata/dropped"
	want := map[int]string{}
	for i, line := range strings.Split(readFile(t, sample+"/sample.go"), "\n") {
		if _, verb, isMarked := strings.Cut(line, "// want "); isMarked {
			want[i+1] = verb
		}
	}
	isInside := func(path string) bool { return path == "meridian/"+sample }
	got := map[int]string{}
	for finding, position := range loadProgram(t, "meridian/"+sample, isInside).findDroppedErrors() {
		got[position.Line] = strings.Fields(finding)[1]
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("findings by line of %s/sample.go (-want +got):\n%s", sample, diff)
	}
}

// droppedErrors collects the errors that one declaration drops. An error is identified by the expression that produces it.
type droppedErrors struct {
	*program
	declaration ast.Node
	dropped     map[ast.Expr]bool
	unread      map[ast.Expr]bool // discarded without a look
	assigned    map[ast.Expr]bool // put into a variable
	parameters  map[ast.Expr]bool // received from the caller
	tested      map[ast.Expr]bool // examined in a condition
	passedOn    map[ast.Expr]bool // on at least one path
	logged      map[ast.Expr]bool
	couldReturn map[ast.Expr]bool // dropped by a function that has an error result
}

// findDroppedErrors returns findings of the form "FUNCTION ignores CALLEE". The verb is "drops" if the function looks at
// the error but loses it on some path, and "logs" if it also logs it. A repeated finding gets a number.
func (p *program) findDroppedErrors() findings {
	found := findings{}
	for name, declaration := range p.declarations {
		d := &droppedErrors{
			program:     p,
			declaration: declaration,
			dropped:     map[ast.Expr]bool{},
			unread:      map[ast.Expr]bool{},
			assigned:    map[ast.Expr]bool{},
			parameters:  map[ast.Expr]bool{},
			tested:      map[ast.Expr]bool{},
			passedOn:    map[ast.Expr]bool{},
			logged:      map[ast.Expr]bool{},
			couldReturn: map[ast.Expr]bool{},
		}
		for node := range ast.Preorder(declaration) {
			switch node := node.(type) {
			case *ast.FuncDecl:
				d.analyze(node, node.Type.Params, p.info.TypeOf(node.Name), node.Body)
			case *ast.FuncLit:
				d.analyze(node, node.Type.Params, p.info.TypeOf(node), node.Body)
			}
		}
		seen := map[string]int{}
		byPosition := func(a, b ast.Expr) int { return int(a.Pos() - b.Pos()) }
		for _, source := range slices.SortedFunc(maps.Keys(d.dropped), byPosition) {
			if d.isHarmless(source) {
				continue
			}
			finding := shorten(name) + " " + d.verb(source) + " " + shorten(d.sourceName(source))
			if seen[finding]++; seen[finding] > 1 {
				finding += fmt.Sprintf(" (%d)", seen[finding])
			}
			found[finding] = p.files.Position(source.Pos())
		}
	}
	return found
}

func (d *droppedErrors) verb(source ast.Expr) string {
	switch {
	case d.unread[source]:
		return "ignores"
	case d.logged[source]:
		return "logs"
	}
	return "drops"
}

// shorten turns "(*meridian/store.Store).Apply" into "store.Store.Apply".
var shorten = strings.NewReplacer("meridian/cmd/meridian/", "cmd/", "meridian/", "", "(*", "", "(", "", ")", "").Replace

func (p *program) sourceName(source ast.Expr) string {
	if call, isCall := source.(*ast.CallExpr); isCall {
		return p.calleeName(call)
	}
	return types.ExprString(source)
}

// calleeName returns the full name of the called function, or the source text of a function value.
func (p *program) calleeName(call *ast.CallExpr) string {
	callee := call.Fun
	if instance, isGeneric := callee.(*ast.IndexExpr); isGeneric {
		callee = instance.X
	}
	var name *ast.Ident
	switch callee := callee.(type) {
	case *ast.FuncLit:
		return "func"
	case *ast.Ident:
		name = callee
	case *ast.SelectorExpr:
		name = callee.Sel
	}
	if function, isFunction := p.info.Uses[name].(*types.Func); isFunction {
		return fullName(function)
	}
	return types.ExprString(callee)
}

var errorInterface = types.Universe.Lookup("error").Type().Underlying().(*types.Interface)

func isError(t types.Type) bool {
	if t == nil {
		return false
	}
	_, isPointer := t.(*types.Pointer)
	return (isPointer || types.IsInterface(t)) && types.Implements(t, errorInterface)
}

func (p *program) returnsError(call *ast.CallExpr) bool {
	if results, isTuple := p.info.TypeOf(call).(*types.Tuple); isTuple {
		return slices.ContainsFunc(slices.Collect(results.Variables()), func(v *types.Var) bool { return isError(v.Type()) })
	}
	return isError(p.info.TypeOf(call))
}

// errorVariable returns the variable that a node names, if it holds an error. Otherwise it returns nil.
func (p *program) errorVariable(node ast.Node) types.Object {
	name, _ := node.(*ast.Ident)
	if variable, ok := p.info.ObjectOf(name).(*types.Var); ok && !variable.IsField() && isError(variable.Type()) {
		return variable
	}
	return nil
}

// errorArgument returns the first error variable among the arguments of a call, or nil.
func (p *program) errorArgument(call *ast.CallExpr) types.Object {
	for _, argument := range call.Args {
		if variable := p.errorVariable(argument); variable != nil {
			return variable
		}
	}
	return nil
}

// isNewError reports whether an expression is an error that cannot be nil: a package's variable, a literal, or the
// result of a function that creates errors or returns a pointer.
func (p *program) isNewError(expression ast.Expr) bool {
	switch e := expression.(type) {
	case *ast.SelectorExpr:
		return p.isNewError(e.Sel)
	case *ast.Ident:
		variable := p.errorVariable(e)
		return variable != nil && variable.Parent() == variable.Pkg().Scope()
	case *ast.UnaryExpr:
		return p.isNewError(e.X)
	case *ast.CompositeLit:
		return true
	case *ast.CallExpr:
		_, isPointer := p.info.TypeOf(e).(*types.Pointer)
		return isPointer || p.createsError(p.calleeName(e))
	}
	return false
}

// createsError reports whether a function always returns a new error.
func (p *program) createsError(name string) bool {
	declaration, isInside := p.declarations[name].(*ast.FuncDecl)
	if !isInside {
		return libraryCreatesError.MatchString(name)
	}
	// Hide the declaration meanwhile, because the function may be recursive.
	p.declarations[name] = nil
	defer func() { p.declarations[name] = declaration }()
	creates := declaration.Type.Results.NumFields() == 1
	for node := range ast.Preorder(declaration) {
		if s, isReturn := node.(*ast.ReturnStmt); isReturn && creates {
			creates = len(s.Results) == 1 && p.isNewError(s.Results[0])
		}
	}
	return creates
}

func (p *program) neverReturns(call *ast.CallExpr) bool {
	return slices.Contains([]string{"panic", "os.Exit"}, p.calleeName(call))
}

func (p *program) isLogging(call *ast.CallExpr) bool { return logs.MatchString(p.calleeName(call)) }

// The patterns in this group match the names of called functions.
var (
	libraryCreatesError = regexp.MustCompile(`^(errors\.New|fmt\.Errorf|google.golang.org/grpc/status\.Errorf?)$`)
	logs                = regexp.MustCompile(`^(\(\*log/slog\.Logger\)|log/slog|log)\.(Debug|Info|Warn|Error|Log|Print)`)
	cleansUp            = regexp.MustCompile(`\.(Close|Remove|RemoveAll|Rollback|Cleanup|Cancel)$`)
	// Data may be lost if one of these fails, so no rule exempts them.
	makesDurable = regexp.MustCompile(`(?i)(sync\w*|commit|flush)$|^meridian/store/durable\.`)
	cannotFail   = regexp.MustCompile(`^(crypto/rand\.Read|\(\*io\.Pipe\w+\)\.Close\w*|.*\.RegisterFlagCompletionFunc)$`)
	// The error of these is that of a context, which keeps it for the caller.
	reportsCancellation = regexp.MustCompile(`^(\(context\.Context\)\.Err|context\.Cause|meridian/cluster/wait\.Sleep)$`)
	// These change nothing, so an error can be the answer to a question: is this valid, or does it exist?
	onlyInspects = regexp.MustCompile(`\.([pP]arse\w*|Atoi|SplitHostPort|Unmarshal|Decode\w*|L?[sS]tat|Look\w+|EvalSymlinks)$`)
	// These return an error that their receiver keeps, so they can be asked again.
	returnsState = regexp.MustCompile(`^\(\*?meridian/.*\)\.(Err|Damage|Unrepaired|Problem|Available)$`)
	writes       = regexp.MustCompile(`^(fmt\.Fprint\w*|io\.WriteString)$|\)\.Write(String|Byte|Rune)?$`)
)

// The patterns in this group match types.
var (
	// A write to memory cannot fail, and a failed response means that the client has gone. The buffered writers repeat
	// their error in Flush.
	needsNoWriteCheck = regexp.MustCompile(`^\*?(strings\.Builder|bytes\.Buffer|hash\.Hash\d*|crypto/sha3\.\w+|` +
		`hash/maphash\.Hash|net/http\.ResponseWriter|bufio\.Writer|text/tabwriter\.Writer)$`)
	// Closing one of these writes nothing to a disk.
	needsNoCloseCheck = regexp.MustCompile(`^\*?(io\.ReadCloser|(net|net/http|crypto/tls|database/sql)\.\w+|` +
		`google.golang.org/grpc\.ClientConn|meridian/crypto/seal\.\w+|.*Reader)$`)
)

// isHarmless reports whether a rule allows the declaration to drop an error.
func (d *droppedErrors) isHarmless(source ast.Expr) bool {
	name := d.sourceName(source)
	switch {
	case makesDurable.MatchString(name):
		return false
	case cannotFail.MatchString(name):
		return true
	case reportsCancellation.MatchString(name), returnsState.MatchString(name):
		return !d.assigned[source] || !d.couldReturn[source]
	case d.parameters[source]:
		return !d.tested[source] || !d.couldReturn[source]
	case d.tested[source]:
		// A function without an error result may use the error as the answer to a question.
		return !d.couldReturn[source] && onlyInspects.MatchString(name)
	case !d.unread[source]:
		// The function tests another result of the call, as in "if key == nil { return err }".
		_, hasOtherResult := d.info.TypeOf(source).(*types.Tuple)
		return hasOtherResult && d.passedOn[source]
	}
	call, isCall := source.(*ast.CallExpr)
	if !isCall {
		return false
	}
	subject := d.subject(call)
	if subject == nil {
		return strings.HasPrefix(name, "fmt.Print")
	}
	subjectType := d.info.TypeOf(subject).String()
	if writes.MatchString(name) {
		return needsNoWriteCheck.MatchString(subjectType) || d.isTerminal(name, subject)
	}
	return strings.HasSuffix(name, ".Close") && (needsNoCloseCheck.MatchString(subjectType) || d.isOpenedToRead(subject))
}

// isTerminal reports whether a function prints text for a person: to a standard stream, or to a plain io.Writer.
func (d *droppedErrors) isTerminal(function string, writer ast.Expr) bool {
	isPlain := d.info.TypeOf(writer).String() == "io.Writer"
	isStandard := slices.Contains([]string{"os.Stdout", "os.Stderr"}, types.ExprString(writer))
	return strings.HasPrefix(function, "fmt.Fprint") && (isPlain || isStandard)
}

// subject returns the receiver of a method, or the first argument of a function that writes, or else nil.
func (p *program) subject(call *ast.CallExpr) ast.Expr {
	name := p.calleeName(call)
	if selector, isSelector := call.Fun.(*ast.SelectorExpr); isSelector && strings.HasPrefix(name, "(") {
		return selector.X
	}
	if writes.MatchString(name) {
		return call.Args[0]
	}
	return nil
}

// isOpenedToRead reports whether file is a variable whose value comes from os.Open or os.Root.Open.
func (d *droppedErrors) isOpenedToRead(file ast.Expr) bool {
	name, _ := file.(*ast.Ident)
	for node := range ast.Preorder(d.declaration) {
		if s, isAssignment := node.(*ast.AssignStmt); isAssignment && name != nil {
			if target, isName := s.Lhs[0].(*ast.Ident); isName && d.info.ObjectOf(target) == d.info.ObjectOf(name) {
				return slices.Contains([]string{"os.Open", "(*os.Root).Open"}, d.sourceName(s.Rhs[0]))
			}
		}
	}
	return false
}
