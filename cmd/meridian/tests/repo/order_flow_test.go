package repo

import (
	"go/ast"
	"go/token"
	"slices"
)

// This file walks through the steps of a function in the order in which they run. A rule follows one fact on the way,
// such as "the mutex is locked".

// truth is the set of values that a fact has on the paths to a step. It is empty if no path leads there.
type truth uint8

const (
	no truth = 1 << iota
	yes
)

// stepWalk is a walk through one function. A step is an expression or an assignment, and follows its operands.
type stepWalk struct {
	*program
	visit                       func(step ast.Node, before truth) (after truth)
	deferred                    []*ast.CallExpr
	returned, broken, continued truth
}

// followFact calls visit for each step of a function. The fact is false at the start. It treats a function literal as if
// it might be called where it is written, and a loop as if it ran at most once. It returns the fact at the end.
func (p *program) followFact(function *ast.FuncDecl, visit func(step ast.Node, before truth) truth) truth {
	return (&stepWalk{program: p, visit: visit}).call(function.Body, no)
}

func (w *stepWalk) call(body *ast.BlockStmt, fact truth) truth {
	inner := &stepWalk{program: w.program, visit: w.visit}
	return inner.leave(inner.walk(fact, body)) | inner.returned
}

func (w *stepWalk) leave(fact truth) truth {
	for _, call := range slices.Backward(w.deferred) {
		if literal, isLiteral := call.Fun.(*ast.FuncLit); isLiteral {
			fact = w.call(literal.Body, fact)
		} else {
			fact = w.walk(fact, call)
		}
	}
	return fact
}

func (w *stepWalk) walk(fact truth, nodes ...ast.Node) truth {
	for _, node := range nodes {
		if node != nil && fact != 0 {
			fact = w.step(fact, node)
		}
	}
	return fact
}

func (w *stepWalk) step(fact truth, node ast.Node) truth {
	switch n := node.(type) {
	case *ast.FuncLit:
		return fact | w.call(n.Body, fact)
	case *ast.GoStmt:
		return fact // It runs in no particular order.
	case *ast.DeferStmt:
		w.deferred = append(w.deferred, n.Call)
		return fact
	case *ast.ReturnStmt:
		w.returned |= w.leave(w.walk(fact, children(n)...))
		return 0
	case *ast.BranchStmt:
		if n.Tok == token.CONTINUE {
			w.continued |= fact
		} else {
			w.broken |= fact
		}
		return 0
	case *ast.IfStmt:
		fact = w.walk(fact, n.Init, n.Cond)
		return w.walk(fact, n.Body) | w.walk(fact, n.Else)
	case *ast.ForStmt:
		return w.loop(w.walk(fact, n.Init, n.Cond), n.Body, n.Cond != nil)
	case *ast.RangeStmt:
		return w.loop(w.walk(fact, n.X), n.Body, true)
	case *ast.SwitchStmt:
		return w.cases(w.walk(fact, n.Init, n.Tag), n.Body)
	case *ast.TypeSwitchStmt:
		return w.cases(w.walk(fact, n.Init, n.Assign), n.Body)
	case *ast.SelectStmt:
		return w.cases(fact, n.Body)
	case *ast.CallExpr:
		if w.neverReturns(n) {
			return 0
		}
	}
	if fact = w.walk(fact, children(node)...); fact == 0 {
		return 0
	}
	return w.visit(node, fact)
}

func (w *stepWalk) loop(fact truth, body *ast.BlockStmt, canEnd bool) truth {
	outerBroken, outerContinued := w.broken, w.continued
	defer func() { w.broken, w.continued = outerBroken, outerContinued }()
	w.broken, w.continued = 0, 0
	fact |= w.walk(fact, body)
	if !canEnd {
		return w.broken
	}
	return fact | w.broken | w.continued
}

func (w *stepWalk) cases(fact truth, body *ast.BlockStmt) (after truth) {
	outerBroken := w.broken
	defer func() { w.broken = outerBroken }()
	w.broken = 0
	unmatched := fact
	for _, clause := range body.List {
		if c, isCase := clause.(*ast.CaseClause); !isCase || c.List == nil {
			unmatched = 0
		}
		after |= w.walk(fact, clause)
	}
	return after | unmatched | w.broken
}

func children(parent ast.Node) (nodes []ast.Node) {
	ast.Inspect(parent, func(node ast.Node) bool {
		if node != nil && node != parent {
			nodes = append(nodes, node)
		}
		return node == parent
	})
	return nodes
}

func encloses(outer, inner ast.Node) bool {
	return outer.Pos() <= inner.Pos() && inner.End() <= outer.End()
}

// stepsAfter returns the steps that can run after first, on a path where no step between them satisfies ends.
func (p *program) stepsAfter(function *ast.FuncDecl, first ast.Node, ends func(ast.Node) bool) (steps []ast.Node) {
	p.followFact(function, func(step ast.Node, hasRun truth) truth {
		switch {
		case step == first:
			return yes
		case ends != nil && ends(step):
			return no
		case hasRun&yes != 0 && !encloses(first, step):
			steps = append(steps, step)
		}
		return hasRun
	})
	return steps
}
