package repo

import (
	"fmt"
	"go/ast"
	"go/token"
	"go/types"
	"runtime"
	"slices"
	"strings"
	"testing"

	"meridian/store/storetest/tier"
)

const adviceOnRandomness = `The list names each value that must be unpredictable, and the function that draws it.
If a line is gone, check that the value still comes from crypto/rand: a secret of zeros passes every round trip.
If a line ends in "after using it", the function uses the buffer while that is still zero: fill it first.
Add a line for a new use, and test that two results differ if a caller can see them.`

// Keys, tokens, nonces and challenges work just as well when they are zero or come from math/rand, but then protect
// nothing. Many of them never leave the process, and no comparison of results can tell the two generators apart. So
// this test requires that each listed value comes from crypto/rand, and is not used before that.
func TestSecretsComeFromTheSecureGenerator(t *testing.T) {
	tier.Slow(t)
	if runtime.GOOS != "linux" {
		t.Skip("the list describes the code for Linux")
	}
	t.Parallel()
	isInside := func(path string) bool { return strings.HasPrefix(path, "meridian/") }
	p := loadProgram(t, "meridian/cmd/meridian", isInside)
	found := findings{}
	for name, declaration := range p.declarations {
		seen := map[string]int{}
		for node := range ast.Preorder(declaration) {
			use := p.describeRandomCall(declaration, node)
			if use == "" {
				continue
			}
			if seen[use]++; seen[use] > 1 {
				use += fmt.Sprintf(" (%d)", seen[use])
			}
			found[shorten(name)+" "+use] = p.files.Position(node.Pos())
		}
	}
	checkFindings(t, found, "cmd/meridian/tests/repo/testdata/random-values.txt", adviceOnRandomness)
}

// describeRandomCall says how a node of a declaration uses crypto/rand, or returns "" if it does not.
func (p *program) describeRandomCall(declaration, node ast.Node) string {
	call, isCall := node.(*ast.CallExpr)
	if !isCall {
		return ""
	}
	isReader := func(argument ast.Expr) bool {
		selector, isSelector := argument.(*ast.SelectorExpr)
		return isSelector && p.info.Uses[selector.Sel].String() == "var crypto/rand.Reader io.Reader"
	}
	switch callee := p.calleeName(call); {
	case callee == "crypto/rand.Read":
		use := "fills " + types.ExprString(call.Args[0])
		if p.isUsedBeforeFilling(declaration, call) {
			use += " after using it"
		}
		return use
	case strings.HasPrefix(callee, "crypto/rand."), slices.ContainsFunc(call.Args, isReader):
		return "calls " + callee
	}
	return ""
}

// isUsedBeforeFilling reports whether a declaration passes a buffer to a function before a call fills it. A deferred
// call, such as one that wipes the buffer, does not count.
func (p *program) isUsedBeforeFilling(declaration ast.Node, fill *ast.CallExpr) bool {
	bufferOf := func(argument ast.Expr) string { return strings.TrimSuffix(types.ExprString(argument), "[:]") }
	isBuffer := func(argument ast.Expr) bool { return bufferOf(argument) == bufferOf(fill.Args[0]) }
	var firstUse token.Pos
	ast.Inspect(declaration, func(node ast.Node) bool {
		if call, isCall := node.(*ast.CallExpr); isCall && !firstUse.IsValid() && slices.ContainsFunc(call.Args, isBuffer) {
			firstUse = call.Pos()
		}
		_, isDeferred := node.(*ast.DeferStmt)
		return !isDeferred
	})
	return firstUse != fill.Pos()
}

// shorten turns "(*meridian/store.Store).Apply" into "store.Store.Apply".
var shorten = strings.NewReplacer("meridian/cmd/meridian/", "cmd/", "meridian/", "", "(*", "", "(", "", ")", "").Replace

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
