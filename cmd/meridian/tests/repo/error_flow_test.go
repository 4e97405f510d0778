package repo

import (
	"go/ast"
	"go/token"
	"go/types"
	"maps"
	"slices"
)

// This file follows each error through the function that receives it. On every path, the function must return the
// error, store it, pass it to another function, or find that it is nil or of a specific kind. Logging is not enough.

// heldError is an error that a function has received and not yet handled.
type heldError struct {
	source   ast.Expr     // the expression that produced it, usually a call
	variable types.Object // nil if the error was not assigned
	isNonNil bool         // it is a new error, or a condition on this path has found that it is not nil
}

// heldErrors is the set of errors that are held at one point in a function, on any path that leads there. It is nil if
// no path does. Its methods return a new set.
type heldErrors map[heldError]bool

func (h heldErrors) union(other heldErrors) heldErrors {
	if h == nil {
		return other
	}
	h = maps.Clone(h)
	maps.Copy(h, other)
	return h
}

func (h heldErrors) with(e heldError) heldErrors {
	if h == nil {
		return nil
	}
	return h.union(heldErrors{e: true})
}

func (h heldErrors) without(variable types.Object) heldErrors {
	h = maps.Clone(h)
	maps.DeleteFunc(h, func(e heldError, _ bool) bool { return variable != nil && e.variable == variable })
	return h
}

func (h heldErrors) withNonNil(variable types.Object) heldErrors {
	result := h.without(variable)
	for e := range h {
		if e.variable == variable {
			e.isNonNil = true
			result[e] = true
		}
	}
	return result
}

// jumpTarget is a loop, switch or select, with the errors that are held at its break and continue statements.
type jumpTarget struct {
	label      string
	isLoop     bool
	atBreak    heldErrors
	atContinue heldErrors
}

// errorFlow is the analysis of one function, or of one function literal.
type errorFlow struct {
	*droppedErrors
	function  ast.Node
	results   *types.Tuple
	targets   []*jumpTarget
	nextLabel string
	deferred  map[types.Object]bool         // the variables that a deferred function reads
	matches   map[types.Object]types.Object // maps ok to err after "_, ok := errors.AsType[T](err)"
}

func (d *droppedErrors) analyze(function ast.Node, parameters *ast.FieldList, signature types.Type, body *ast.BlockStmt) {
	f := &errorFlow{
		droppedErrors: d,
		function:      function,
		results:       signature.(*types.Signature).Results(),
		deferred:      map[types.Object]bool{},
		matches:       map[types.Object]types.Object{},
	}
	held := heldErrors{}
	for _, field := range parameters.List {
		for _, name := range field.Names {
			if variable := f.errorVariable(name); variable != nil {
				f.parameters[name] = true
				held = held.with(heldError{source: name, variable: variable})
			}
		}
	}
	f.leave(&ast.ReturnStmt{}, f.statements(body.List, held))
}

func (f *errorFlow) drop(source ast.Expr) {
	f.dropped[source] = true
	f.couldReturn[source] = f.hasErrorResult()
}

func (f *errorFlow) ignore(source ast.Expr) {
	f.unread[source] = true
	f.drop(source)
}

func (f *errorFlow) hasErrorResult() bool {
	return f.results.Len() > 0 && isError(f.results.At(f.results.Len()-1).Type())
}

func (f *errorFlow) statements(list []ast.Stmt, held heldErrors) heldErrors {
	for _, statement := range list {
		held = f.statement(statement, held)
	}
	return held
}

// statement returns the errors that are held after a statement, given those that are held before it.
func (f *errorFlow) statement(statement ast.Stmt, held heldErrors) heldErrors {
	switch s := statement.(type) {
	case nil:
		return held
	case *ast.BlockStmt:
		return f.statements(s.List, held)
	case *ast.LabeledStmt:
		f.nextLabel = s.Label.Name
		return f.statement(s.Stmt, held)
	case *ast.ExprStmt:
		if call, isCall := s.X.(*ast.CallExpr); isCall && f.neverReturns(call) {
			return nil
		}
		return f.discard(s.X, f.read(s.X, held))
	case *ast.GoStmt:
		return f.discard(s.Call, f.read(s.Call, held))
	case *ast.DeferStmt:
		return f.deferCall(s.Call, held)
	case *ast.AssignStmt:
		return f.assign(s.Lhs, s.Rhs, held)
	case *ast.DeclStmt:
		return f.declare(s.Decl.(*ast.GenDecl), held)
	case *ast.ReturnStmt:
		f.leave(s, held)
		return nil
	case *ast.BranchStmt:
		return f.jump(s, held)
	case *ast.IfStmt:
		ifTrue, ifFalse := f.condition(s.Cond, f.statement(s.Init, held))
		return f.statement(s.Body, ifTrue).union(f.statement(s.Else, ifFalse))
	case *ast.ForStmt:
		test := func(held heldErrors) (heldErrors, heldErrors) { return f.condition(s.Cond, held) }
		return f.loop(test, s.Body, s.Post, f.statement(s.Init, held))
	case *ast.RangeStmt:
		next := func(held heldErrors) (heldErrors, heldErrors) { return f.nextInRange(s, held), held }
		return f.loop(next, s.Body, nil, f.read(s.X, held))
	case *ast.SwitchStmt:
		return f.cases(s.Body, s.Tag == nil, f.read(s.Tag, f.statement(s.Init, held)))
	case *ast.TypeSwitchStmt:
		return f.cases(s.Body, false, f.read(s.Assign, f.statement(s.Init, held)))
	case *ast.SelectStmt:
		return f.cases(s.Body, false, held)
	}
	return f.read(statement, held)
}

func (f *errorFlow) declare(declaration *ast.GenDecl, held heldErrors) heldErrors {
	for _, spec := range declaration.Specs {
		if spec, isValue := spec.(*ast.ValueSpec); isValue && len(spec.Values) > 0 {
			var names []ast.Expr
			for _, name := range spec.Names {
				names = append(names, name)
			}
			held = f.assign(names, spec.Values, held)
		}
	}
	return held
}

func (f *errorFlow) deferCall(call *ast.CallExpr, held heldErrors) heldErrors {
	for node := range ast.Preorder(call) {
		if name, isName := node.(*ast.Ident); isName {
			f.deferred[f.info.Uses[name]] = true
		}
	}
	if f.returnsError(call) {
		f.ignore(call)
	}
	return held
}

func (f *errorFlow) enter(isLoop bool) *jumpTarget {
	target := &jumpTarget{label: f.nextLabel, isLoop: isLoop}
	f.nextLabel = ""
	f.targets = append(f.targets, target)
	return target
}

func (f *errorFlow) jump(s *ast.BranchStmt, held heldErrors) heldErrors {
	for _, target := range slices.Backward(f.targets) {
		switch {
		case s.Label != nil && s.Label.Name != target.label:
		case s.Tok == token.BREAK:
			target.atBreak = target.atBreak.union(held)
			return nil
		case s.Tok == token.CONTINUE && target.isLoop:
			target.atContinue = target.atContinue.union(held)
			return nil
		}
	}
	return held
}

// loop goes through a loop twice, so that the second pass meets the errors that the first has left.
func (f *errorFlow) loop(test func(heldErrors) (again, done heldErrors), body, post ast.Stmt, held heldErrors) heldErrors {
	target := f.enter(true)
	again, after := test(held)
	for range 2 {
		var done heldErrors
		held = f.statement(body, again)
		again, done = test(f.statement(post, held.union(target.atContinue)))
		after = after.union(done)
	}
	f.targets = f.targets[:len(f.targets)-1]
	return after.union(target.atBreak)
}

// nextInRange receives the error that an iterator yields.
func (f *errorFlow) nextInRange(s *ast.RangeStmt, held heldErrors) heldErrors {
	iterator, isIterator := f.info.TypeOf(s.X).Underlying().(*types.Signature)
	if !isIterator {
		return held
	}
	yielded := iterator.Params().At(0).Type().Underlying().(*types.Signature).Params()
	for i, target := range []ast.Expr{s.Key, s.Value}[:yielded.Len()] {
		if isError(yielded.At(i).Type()) {
			held = f.receive(target, s.X, held)
		}
	}
	return held
}

// cases goes through the body of a switch or a select. In a switch without a tag, the cases are conditions.
func (f *errorFlow) cases(body *ast.BlockStmt, areConditions bool, held heldErrors) heldErrors {
	target := f.enter(false)
	var after heldErrors
	var otherwise []ast.Stmt
	isSelect := false
	for _, clause := range body.List {
		switch clause := clause.(type) {
		case *ast.CommClause:
			isSelect = true
			after = after.union(f.statements(clause.Body, f.statement(clause.Comm, held)))
		case *ast.CaseClause:
			if clause.List == nil {
				otherwise = clause.Body
				continue
			}
			var matched heldErrors
			for _, value := range clause.List {
				ifTrue := held
				if areConditions {
					ifTrue, held = f.condition(value, held)
				}
				matched = matched.union(ifTrue)
			}
			after = after.union(f.statements(clause.Body, matched))
		}
	}
	if !isSelect {
		after = after.union(f.statements(otherwise, held))
	}
	f.targets = f.targets[:len(f.targets)-1]
	return after.union(target.atBreak)
}

// condition returns the errors that are held if a condition is true, and those that are held if it is false.
func (f *errorFlow) condition(condition ast.Expr, held heldErrors) (ifTrue, ifFalse heldErrors) {
	switch c := ast.Unparen(condition).(type) {
	case nil:
		return held, nil
	case *ast.Ident:
		markSources(f.tested, f.matches[f.info.Uses[c]], held)
		return held.without(f.matches[f.info.Uses[c]]), held
	case *ast.UnaryExpr:
		if c.Op == token.NOT {
			ifFalse, ifTrue = f.condition(c.X, held)
			return ifTrue, ifFalse
		}
	case *ast.CallExpr:
		// A test for a specific error, such as errors.Is, handles only the errors that it matches.
		if variable := f.errorArgument(c); variable != nil {
			markSources(f.tested, variable, held)
			return held.without(variable), held
		}
	case *ast.BinaryExpr:
		switch c.Op {
		case token.LAND:
			leftTrue, leftFalse := f.condition(c.X, held)
			ifTrue, ifFalse = f.condition(c.Y, leftTrue)
			return ifTrue, ifFalse.union(leftFalse)
		case token.LOR:
			leftTrue, leftFalse := f.condition(c.X, held)
			ifTrue, ifFalse = f.condition(c.Y, leftFalse)
			return ifTrue.union(leftTrue), ifFalse
		case token.EQL:
			return f.compare(c, held)
		case token.NEQ:
			ifFalse, ifTrue = f.compare(c, held)
			return ifTrue, ifFalse
		}
	}
	held = f.read(condition, held)
	return held, held
}

func (f *errorFlow) compare(c *ast.BinaryExpr, held heldErrors) (ifEqual, ifDifferent heldErrors) {
	variable := f.errorVariable(c.X)
	call, isCall := c.X.(*ast.CallExpr)
	withNil := f.info.Types[c.Y].IsNil()
	if isCall && withNil && f.returnsError(call) {
		variable = f.errorArgument(call) // as in "ignoreNotFound(err) != nil"
	}
	markSources(f.tested, variable, held)
	switch {
	case variable != nil && withNil:
		return held.without(variable), held.withNonNil(variable)
	case variable != nil:
		return held.without(variable), held
	case isCall && withNil && f.returnsError(call):
		f.tested[call] = true
		held = f.read(call, held)
		return held, held.with(heldError{source: call, isNonNil: true})
	}
	held = f.read(c, held)
	return held, held
}

// read treats each error variable in an expression as handled, unless the expression only logs it.
func (f *errorFlow) read(expression ast.Node, held heldErrors) heldErrors {
	if expression == nil {
		return held
	}
	ast.Inspect(expression, func(node ast.Node) bool {
		if call, isCall := node.(*ast.CallExpr); isCall && f.isLogging(call) {
			f.noteLogged(call, held)
			return false
		}
		if comparison, isBinary := node.(*ast.BinaryExpr); isBinary {
			if variable := f.errorVariable(comparison.X); variable != nil && !isDeclaredIn(f.function, variable) {
				return false // As in "return err == nil", which only ends an iteration.
			}
		}
		if variable := f.errorVariable(node); variable != nil {
			markSources(f.passedOn, variable, held)
			held = held.without(variable)
		}
		return true
	})
	return held
}

func (f *errorFlow) noteLogged(call *ast.CallExpr, held heldErrors) {
	for node := range ast.Preorder(call) {
		markSources(f.logged, f.errorVariable(node), held)
	}
}

// markSources adds the sources of the errors in a variable to a set.
func markSources(set map[ast.Expr]bool, variable types.Object, held heldErrors) {
	for e := range held {
		if variable != nil && e.variable == variable {
			set[e.source] = true
		}
	}
}

func (f *errorFlow) assign(targets, values []ast.Expr, held heldErrors) heldErrors {
	if call, isCall := values[0].(*ast.CallExpr); isCall && f.calleeName(call) == "errors.AsType" {
		if ok, isName := targets[1].(*ast.Ident); isName && f.errorArgument(call) != nil {
			f.matches[f.info.ObjectOf(ok)] = f.errorArgument(call)
			return held
		}
	}
	for i, value := range values {
		if !isBlank(targets[i]) || f.errorVariable(value) == nil { // "_ = err" does not handle err
			held = f.read(value, held)
		}
	}
	for i, target := range targets {
		value := values[min(i, len(values)-1)]
		valueType := f.info.TypeOf(value)
		if tuple, isTuple := valueType.(*types.Tuple); isTuple {
			valueType = tuple.At(i).Type()
		}
		held = f.overwrite(f.errorVariable(target), value, held)
		if _, isAssertion := value.(*ast.TypeAssertExpr); isError(valueType) && !isAssertion {
			held = f.receive(target, value, held)
		}
	}
	return held
}

// overwrite drops the errors in a variable, unless the new value is another error that replaces them.
func (f *errorFlow) overwrite(variable types.Object, value ast.Expr, held heldErrors) heldErrors {
	for e := range held {
		if variable != nil && e.variable == variable && !f.isNewError(value) {
			f.drop(e.source)
		}
	}
	return held.without(variable)
}

// receive assigns an error to a target. An assignment to a field or an element stores the error, which handles it.
func (f *errorFlow) receive(target, source ast.Expr, held heldErrors) heldErrors {
	if target == nil || isBlank(target) {
		f.ignore(source)
		return held
	}
	variable := f.errorVariable(target)
	if variable == nil {
		return held
	}
	f.assigned[source] = true
	return f.overwrite(variable, source, held).with(heldError{source, variable, f.isNewError(source)})
}

// discard handles an expression whose results are not used. A function may ignore a failure to clean up if it goes on
// to return another error.
func (f *errorFlow) discard(expression ast.Expr, held heldErrors) heldErrors {
	call, isCall := expression.(*ast.CallExpr)
	switch {
	case !isCall || !f.returnsError(call):
	case cleansUp.MatchString(f.calleeName(call)):
		f.unread[call] = true
		return held.with(heldError{source: call})
	default:
		f.ignore(call)
	}
	return held
}

// leave drops the errors that are still held at a return, unless the function reports a failure there anyway.
func (f *errorFlow) leave(s *ast.ReturnStmt, held heldErrors) {
	remaining := f.read(s, held)
	if f.reportsFailure(s, held) {
		return
	}
	for e := range remaining {
		isResult := slices.Contains(slices.Collect(f.results.Variables()), asVariable(e.variable))
		switch {
		case isResult && len(s.Results) == 0:
			// A bare return returns the variable.
		case !isResult && e.variable != nil && f.deferred[e.variable]:
			// A deferred function gets the error.
		case e.variable != nil && f.isPassedOnOutside(e.variable):
		default:
			f.drop(e.source)
		}
	}
}

// isPassedOnOutside reports whether a variable belongs to the package, or to an enclosing function that does more with it
// than to assign it, compare it or log it.
func (f *errorFlow) isPassedOnOutside(variable types.Object) bool {
	if isDeclaredIn(f.function, variable) {
		return false
	}
	isPassedOn := !isDeclaredIn(f.declaration, variable) || asVariable(variable).Kind() == types.ResultVar
	ignored := map[ast.Node]bool{f.function: true}
	ast.Inspect(f.declaration, func(node ast.Node) bool {
		for _, target := range targetsOf(node) {
			ignored[target] = true
		}
		switch node := node.(type) {
		case *ast.BinaryExpr:
			ignored[node.X] = f.errorVariable(node.X) != nil
		case *ast.CallExpr:
			ignored[node] = f.isLogging(node)
		case *ast.Ident:
			isPassedOn = isPassedOn || !ignored[node] && f.info.Uses[node] == variable
		}
		return !ignored[node]
	})
	return isPassedOn
}

// reportsFailure reports whether a return statement gives an error that is not nil.
func (f *errorFlow) reportsFailure(s *ast.ReturnStmt, held heldErrors) bool {
	if len(s.Results) == 0 || !f.hasErrorResult() {
		return false
	}
	last := s.Results[len(s.Results)-1]
	for node := range ast.Preorder(last) {
		variable := f.errorVariable(node)
		isNonNil := false
		for e := range held {
			if variable != nil && e.variable == variable {
				if isNonNil = e.isNonNil; !isNonNil {
					break
				}
			}
		}
		if isNonNil {
			return true
		}
	}
	return f.isNewError(last)
}

func isDeclaredIn(node ast.Node, variable types.Object) bool {
	return node.Pos() <= variable.Pos() && variable.Pos() < node.End()
}

func asVariable(object types.Object) *types.Var {
	variable, _ := object.(*types.Var)
	return variable
}

func isBlank(expression ast.Expr) bool {
	name, isName := expression.(*ast.Ident)
	return isName && name.Name == "_"
}
