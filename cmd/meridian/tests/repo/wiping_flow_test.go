package repo

import (
	"go/ast"
	"go/token"
	"go/types"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// This file follows the secrets in a function along every path through it, and finds those that some path drops: the
// path neither wipes, returns nor stores them. The analysis knows nothing of copies that a library makes.

var (
	// secretType matches the types whose values the caller must wipe or close.
	secretType = regexp.MustCompile(`^\*?meridian/(crypto\.(Secret|Keyring|Arena|DataKeyTags)|store/seal\.(Key|NodeKey)|` +
		`cluster/keys\.Keyring|cluster/api/client\.Plaintext|cluster/migrate/remote\.Results)$`)
	// encryptingName matches the calls of the API whose response has a field for a plaintext, but leaves it empty.
	encryptingName = regexp.MustCompile(`(Encrypt|WithoutPlaintext|ExportDataKey)$`)
	// wipingName matches the functions that wipe their arguments, and the methods that wipe their receiver.
	wipingName = regexp.MustCompile(`^(clear|Close|[wW]ipe\w*)$`)
)

// returnsEarly follows the name of a secret that a function drops if it returns before its last statement.
const returnsEarly = " (early return)"

// A place is a variable, or a field of one.
type place struct {
	variable types.Object
	fields   string // such as ".Plaintext"
}

func (p place) String() string { return p.variable.Name() + p.fields }

func (p place) contains(other place) bool {
	return p.variable == other.variable && strings.HasPrefix(other.fields+".", p.fields+".")
}

// heldSecrets maps each place that holds a secret to the error variable of the call that filled it, or to nil. The map
// is nil where the code cannot be reached.
type heldSecrets map[place]types.Object

// union returns the secrets that are held where two paths meet.
func union(a, b heldSecrets) heldSecrets {
	if a == nil {
		return maps.Clone(b)
	}
	both := maps.Clone(a)
	maps.Copy(both, b)
	return both
}

// secretFlow is a walk through one function.
type secretFlow struct {
	*program
	untyped  []string        // the places that hold a secret although their type does not say so
	seen     map[string]bool // the places of untyped that the function has
	dropped  findings
	held     heldSecrets
	parts    map[types.Object][]place // the places that were put into a variable's struct or slice
	deferred []place                  // wiped by a deferred function literal, and so whatever they hold by then

	function                    ast.Node // the innermost declaration or literal
	signature                   *ast.FuncType
	body                        *ast.BlockStmt
	returned, broken, continued heldSecrets
}

// followSecrets walks through a function. The result's field dropped names the secrets that it may drop.
func (p *program) followSecrets(function *ast.FuncDecl, untyped []string) *secretFlow {
	f := &secretFlow{
		program: p,
		untyped: untyped,
		seen:    map[string]bool{},
		dropped: findings{},
		held:    heldSecrets{},
		parts:   map[types.Object][]place{},
	}
	f.declare(function.Recv)
	f.walkFunction(function, function.Type, function.Body)
	return f
}

func (f *secretFlow) declare(list *ast.FieldList) {
	if list == nil {
		return
	}
	for _, field := range list.List {
		for _, name := range field.Names {
			f.fill(name, nil, nil)
		}
	}
}

// walkFunction walks through a declared function, or through a literal as if it might be called where it is
// written.
func (f *secretFlow) walkFunction(function ast.Node, signature *ast.FuncType, body *ast.BlockStmt) {
	inner := *f
	inner.function = function
	inner.signature = signature
	inner.body = body
	inner.held = maps.Clone(f.held)
	inner.returned = nil
	inner.declare(signature.Params)
	inner.walk(body)
	inner.leave(&ast.ReturnStmt{Return: body.Rbrace})
	f.held = union(f.held, inner.returned)
}

func (f *secretFlow) leave(statement *ast.ReturnStmt) {
	for _, result := range statement.Results {
		f.evaluate(result)
		f.release(f.placesIn(result)...)
	}
	if len(statement.Results) == 0 && f.signature.Results != nil {
		for _, field := range f.signature.Results.List {
			for _, name := range field.Names {
				f.release(f.placesIn(name)...)
			}
		}
	}
	suffix := ""
	if len(f.body.List) > 0 && statement.Pos() < f.body.List[len(f.body.List)-1].Pos() {
		suffix = returnsEarly
	}
	for secret := range f.held {
		if secret.variable.Pos() >= f.function.Pos() {
			f.dropped[secret.String()+suffix] = f.files.Position(statement.Pos())
			delete(f.held, secret)
		}
	}
	f.returned = union(f.returned, f.held)
	f.held = nil
}

func (f *secretFlow) walk(statements ...ast.Stmt) {
	for _, statement := range statements {
		if statement != nil && f.held != nil {
			f.walkStatement(statement)
		}
	}
}

func (f *secretFlow) walkStatement(statement ast.Stmt) {
	switch s := statement.(type) {
	case *ast.BlockStmt:
		f.walk(s.List...)
	case *ast.LabeledStmt:
		f.walk(s.Stmt)
	case *ast.ReturnStmt:
		f.leave(s)
	case *ast.AssignStmt:
		f.assign(s.Lhs, s.Rhs)
	case *ast.DeclStmt:
		for node := range ast.Preorder(s) {
			if spec, ok := node.(*ast.ValueSpec); ok {
				var names []ast.Expr
				for _, name := range spec.Names {
					names = append(names, name)
				}
				f.assign(names, spec.Values)
			}
		}
	case *ast.ExprStmt:
		f.evaluate(s.X)
		if f.isCall(s.X) && secretType.MatchString(f.info.TypeOf(s.X).String()) {
			f.dropped["_"] = f.files.Position(s.Pos())
		}
		if strings.HasPrefix(types.ExprString(s.X), "panic(") {
			f.held = nil
		}
	case *ast.GoStmt:
		f.evaluate(s.Call)
	case *ast.DeferStmt:
		if literal, ok := s.Call.Fun.(*ast.FuncLit); ok {
			f.deferred = append(f.deferred, f.wipedIn(literal, 0)...)
		}
		f.release(f.wipedIn(s.Call, 0)...)
	case *ast.SendStmt:
		f.release(f.placesIn(s.Value)...)
	case *ast.IfStmt:
		f.walk(s.Init)
		otherwise := f.branch(s.Cond)
		f.walk(s.Body)
		f.held, otherwise = otherwise, f.held
		f.walk(s.Else)
		f.held = union(f.held, otherwise)
	case *ast.ForStmt:
		f.walk(s.Init)
		f.walkLoop(s.Body, nil, s.Cond != nil)
	case *ast.RangeStmt:
		f.evaluate(s.X)
		f.walkLoop(s.Body, s.Value, true)
	case *ast.SwitchStmt:
		f.walk(s.Init)
		f.walkCases(s.Body)
	case *ast.TypeSwitchStmt:
		f.walkCases(s.Body)
	case *ast.SelectStmt:
		f.walkCases(s.Body)
	case *ast.BranchStmt:
		if s.Tok == token.CONTINUE {
			f.continued = union(f.continued, f.held)
		} else {
			f.broken = union(f.broken, f.held)
		}
		f.held = nil
	}
}

// walkLoop walks through a loop as if it ran once.
func (f *secretFlow) walkLoop(body *ast.BlockStmt, element ast.Expr, canEnd bool) {
	outerBroken, outerContinued := f.broken, f.continued
	f.broken, f.continued = nil, nil
	before := maps.Clone(f.held)
	f.fill(element, nil, nil)
	f.walk(body)
	f.held = union(f.held, f.continued)
	if f.held == nil && canEnd {
		f.held = before
	}
	for secret := range f.held {
		if secret.variable.Pos() > body.Pos() {
			f.dropped[secret.String()] = f.files.Position(body.Rbrace)
		}
	}
	if !canEnd {
		f.held = nil
	}
	f.held = union(f.held, f.broken)
	f.broken, f.continued = outerBroken, outerContinued
}

func (f *secretFlow) walkCases(body *ast.BlockStmt) {
	outerBroken := f.broken
	f.broken = nil
	unmatched := f.held
	hasDefault := false
	for _, clause := range body.List {
		f.held = maps.Clone(unmatched)
		switch clause := clause.(type) {
		case *ast.CommClause:
			hasDefault = true // A select always runs one of its clauses.
			f.walk(clause.Comm)
			f.walk(clause.Body...)
		case *ast.CaseClause:
			hasDefault = hasDefault || clause.List == nil
			if len(clause.List) == 1 {
				unmatched = f.branch(clause.List[0])
			}
			f.walk(clause.Body...)
		}
		f.broken = union(f.broken, f.held)
	}
	f.held = f.broken
	if !hasDefault {
		f.held = union(f.held, unmatched)
	}
	f.broken = outerBroken
}

// branch continues with the path on which a condition is true, and returns the secrets of the other path.
func (f *secretFlow) branch(condition ast.Expr) (otherwise heldSecrets) {
	f.evaluate(condition)
	otherwise = maps.Clone(f.held)
	maps.DeleteFunc(f.held, func(p place, err types.Object) bool { return f.provesEmpty(condition, true, p, err) })
	maps.DeleteFunc(otherwise, func(p place, err types.Object) bool { return f.provesEmpty(condition, false, p, err) })
	return otherwise
}

// provesEmpty reports whether a condition with the given outcome shows that a place is nil, or that its call has failed.
func (f *secretFlow) provesEmpty(condition ast.Expr, outcome bool, p place, err types.Object) bool {
	isError := func(e ast.Expr) bool { return err != nil && f.placeOf(e).variable == err }
	switch c := ast.Unparen(condition).(type) {
	case *ast.UnaryExpr:
		return c.Op == token.NOT && f.provesEmpty(c.X, !outcome, p, err)
	case *ast.CallExpr:
		return outcome && strings.HasPrefix(types.ExprString(c.Fun), "errors.") && isError(c.Args[0])
	case *ast.BinaryExpr:
		if c.Op == token.LAND || c.Op == token.LOR {
			left := f.provesEmpty(c.X, outcome, p, err)
			right := f.provesEmpty(c.Y, outcome, p, err)
			bothHaveTheOutcome := (c.Op == token.LAND) == outcome
			return left && right || bothHaveTheOutcome && (left || right)
		}
		if f.info.Types[c.Y].IsNil() {
			isNil := (c.Op == token.EQL) == outcome
			return isNil && f.placeOf(c.X).contains(p) || !isNil && isError(c.X)
		}
	}
	return false
}

func (f *secretFlow) assign(targets, values []ast.Expr) {
	before := maps.Clone(f.held)
	for _, value := range values {
		f.evaluate(value)
	}
	var err types.Object
	if last := f.placeOf(targets[len(targets)-1]).variable; last != nil && last.Type().String() == "error" {
		err = last
	}
	for secret, oldErr := range f.held {
		if _, wasHeld := before[secret]; !wasHeld {
			f.held[secret] = err // A function literal has filled it.
		} else if oldErr == err {
			f.held[secret] = nil
		}
	}
	for i, target := range targets {
		if len(values) == 0 {
			f.fill(target, nil, nil)
			continue
		}
		value := values[min(i, len(values)-1)]
		var result types.Type
		if f.isCall(value) && !encryptingName.MatchString(types.ExprString(value.(*ast.CallExpr).Fun)) {
			result = f.info.TypeOf(value)
		}
		if tuple, ok := result.(*types.Tuple); ok {
			result = tuple.At(i).Type()
		}
		f.move(f.placesIn(value), target)
		if name, _ := target.(*ast.Ident); result != nil || f.info.Defs[name] != nil {
			f.fill(target, result, err)
		}
	}
}

// move notes that the secrets in some places are now in target.
func (f *secretFlow) move(from []place, target ast.Expr) {
	_, isVariable := target.(*ast.Ident)
	for secret, err := range maps.Clone(f.held) {
		if !slices.ContainsFunc(from, func(p place) bool { return p.contains(secret) }) {
			continue
		}
		switch to := f.placeOf(target); {
		case !isVariable && slices.Contains(f.untyped, secret.String()): // The function must wipe it all the same.
		case !isVariable:
			delete(f.held, secret)
		case to.variable != nil && secretType.MatchString(to.variable.Type().String()):
			delete(f.held, secret)
			f.hold(to, err)
		case to.variable != nil:
			f.parts[to.variable] = append(f.parts[to.variable], secret)
		}
	}
}

// fill notes that target gets a value. result is the type of that value if a call has returned it, and otherwise nil.
func (f *secretFlow) fill(target ast.Expr, result types.Type, err types.Object) {
	to := f.placeOf(target)
	if name, isVariable := target.(*ast.Ident); isVariable && result != nil {
		for _, fields := range f.secretsInType(result) {
			if name.Name == "_" {
				f.dropped["_"] = f.files.Position(name.Pos())
			} else {
				f.hold(place{to.variable, fields}, err)
			}
		}
	}
	if to.variable == nil {
		return
	}
	for _, name := range f.untyped {
		if strings.HasPrefix(name+".", to.String()+".") {
			f.seen[name] = true
			f.hold(place{to.variable, strings.TrimPrefix(name, to.variable.Name())}, err)
		}
	}
}

// secretsInType returns "" for a secret, and the names of the plaintext fields for a response of the API.
func (f *secretFlow) secretsInType(t types.Type) (fields []string) {
	if secretType.MatchString(t.String()) {
		return []string{""}
	}
	if pointer, ok := t.(*types.Pointer); ok {
		t = pointer.Elem()
	}
	if structure, ok := t.Underlying().(*types.Struct); ok {
		for field := range structure.Fields() {
			if field.Type().String() == "meridian/cluster/api/client.Plaintext" {
				fields = append(fields, "."+field.Name())
			}
		}
	}
	return fields
}

func (f *secretFlow) hold(secret place, err types.Object) {
	if !slices.ContainsFunc(f.deferred, func(p place) bool { return p.contains(secret) }) {
		f.held[secret] = err
	}
}

// release notes that the secrets in some places are wiped, or have a new owner.
func (f *secretFlow) release(places ...place) {
	for _, p := range places {
		if p.fields == "" {
			places = append(places, f.parts[p.variable]...)
		}
	}
	maps.DeleteFunc(f.held, func(secret place, _ types.Object) bool {
		return slices.ContainsFunc(places, func(p place) bool { return p.contains(secret) })
	})
}

// evaluate follows the calls and function literals in an expression.
func (f *secretFlow) evaluate(expression ast.Expr) {
	ast.Inspect(expression, func(node ast.Node) bool {
		switch node := node.(type) {
		case *ast.FuncLit:
			f.walkFunction(node, node.Type, node.Body)
			return false
		case *ast.CallExpr:
			f.release(f.takenBy(node, 0)...)
		case *ast.SelectorExpr:
			if wipingName.MatchString(node.Sel.Name) { // also as a method value, which runs later
				f.release(f.placeOf(node.X))
			}
		}
		return true
	})
}

// maxCallDepth bounds the calls through which a secret is followed.
const maxCallDepth = 3

// wipedIn returns the places that some call within node wipes or takes over.
func (f *secretFlow) wipedIn(node ast.Node, depth int) (places []place) {
	for inner := range ast.Preorder(node) {
		if call, ok := inner.(*ast.CallExpr); ok {
			places = append(places, f.takenBy(call, depth)...)
		}
	}
	return places
}

// takenBy returns the places that the called function wipes, or stores as a secret.
func (f *secretFlow) takenBy(call *ast.CallExpr, depth int) (places []place) {
	name, _ := call.Fun.(*ast.Ident)
	selector, isSelector := call.Fun.(*ast.SelectorExpr)
	if isSelector {
		name = selector.Sel
	}
	if name == nil {
		return nil
	}
	if wipingName.MatchString(name.Name) {
		if len(call.Args) > 0 {
			return []place{f.placeOf(call.Args[0])}
		} else if isSelector {
			return []place{f.placeOf(selector.X)}
		}
	}
	function, ok := f.info.Uses[name].(*types.Func)
	if !ok || depth == maxCallDepth {
		return nil
	}
	callee, ok := f.declarations[fullName(function)].(*ast.FuncDecl)
	if !ok || callee.Body == nil {
		return nil
	}
	parameters := f.info.Defs[callee.Name].(*types.Func).Signature().Params()
	for i, argument := range call.Args[:min(len(call.Args), parameters.Len())] {
		parameter := parameters.At(i)
		kind := parameter.Type().String()
		isSecret := secretType.MatchString(kind)
		if !isSecret && kind != "[]byte" {
			continue
		}
		if slices.Contains(f.wipedIn(callee.Body, depth+1), place{parameter, ""}) || isSecret && f.stores(callee, parameter) {
			places = append(places, f.placeOf(argument))
		}
	}
	return places
}

// stores reports whether a function assigns a parameter to a field, or returns it.
func (p *program) stores(function *ast.FuncDecl, parameter types.Object) bool {
	var kept []ast.Expr
	for node := range ast.Preorder(function.Body) {
		switch node := node.(type) {
		case *ast.ReturnStmt:
			kept = append(kept, node.Results...)
		case *ast.AssignStmt:
			if _, isField := node.Lhs[0].(*ast.SelectorExpr); isField {
				kept = append(kept, node.Rhs...)
			}
		}
	}
	return slices.ContainsFunc(kept, func(e ast.Expr) bool { return slices.Contains(p.placesIn(e), place{parameter, ""}) })
}

// isCall reports whether an expression is a call that yields new memory, as opposed to a view of a variable.
func (p *program) isCall(expression ast.Expr) bool {
	_, ok := expression.(*ast.CallExpr)
	return ok && p.placeOf(expression).variable == nil
}

// placeOf returns the place whose memory an expression refers to, or the zero place.
func (p *program) placeOf(expression ast.Expr) place {
	switch e := expression.(type) {
	case *ast.Ident:
		if variable, ok := p.info.ObjectOf(e).(*types.Var); ok && e.Name != "_" {
			return place{variable, ""}
		}
	case *ast.SelectorExpr:
		if outer := p.placeOf(e.X); outer.variable != nil {
			return place{outer.variable, outer.fields + "." + e.Sel.Name}
		}
	case *ast.ParenExpr:
		return p.placeOf(e.X)
	case *ast.SliceExpr:
		return p.placeOf(e.X)
	case *ast.IndexExpr:
		return p.placeOf(e.X)
	case *ast.StarExpr:
		return p.placeOf(e.X)
	case *ast.UnaryExpr:
		return p.placeOf(e.X)
	case *ast.CallExpr:
		if _, toSlice := p.info.TypeOf(e).Underlying().(*types.Slice); toSlice && p.info.Types[e.Fun].IsType() {
			return p.placeOf(e.Args[0])
		}
		if method, ok := e.Fun.(*ast.SelectorExpr); ok && method.Sel.Name == "Bytes" && len(e.Args) == 0 {
			return p.placeOf(method.X)
		}
	}
	return place{}
}

// placesIn returns the places whose memory the value of an expression includes.
func (p *program) placesIn(expression ast.Expr) (places []place) {
	var parts []ast.Expr
	switch e := expression.(type) {
	case *ast.CompositeLit:
		parts = e.Elts
	case *ast.KeyValueExpr:
		parts = []ast.Expr{e.Value}
	case *ast.UnaryExpr:
		parts = []ast.Expr{e.X}
	case *ast.CallExpr:
		if types.ExprString(e.Fun) == "append" {
			parts = e.Args
			if e.Ellipsis.IsValid() {
				parts = e.Args[:1] // The bytes of the last argument are copied.
			}
		}
	}
	for _, part := range parts {
		places = append(places, p.placesIn(part)...)
	}
	return append(places, p.placeOf(expression))
}
