package repo

import (
	"go/ast"
	"go/token"
	"go/types"
	"regexp"
	"slices"
	"strings"
)

// The patterns in this group match the full names of called functions.
var (
	putsIntoPool = regexp.MustCompile(`^\(\*sync\.Pool\)\.Put$`)
	wipes        = regexp.MustCompile(`^clear$|\.[wW]ipe$|\w\.wipe\w+$`)
	closes       = regexp.MustCompile(`\)\.Close$`)
	// These need neither the content of a wiped value nor an open one.
	worksAfterRelease = regexp.MustCompile(`^(len|cap|clear)$|\.(Close|[wW]ipe\w*|Name|Wait|Err|Size|Reset|RemoteAddr)$`)

	locksMutex   = regexp.MustCompile(`\)\.(Try)?R?Lock$`)
	unlocksMutex = regexp.MustCompile(`\)\.R?Unlock$`)
	takesLock    = regexp.MustCompile(`\.([lL]ock|Acquire)\w*$`)
	locksFile    = regexp.MustCompile(`^syscall\.Flock$`)
	usesFiles    = regexp.MustCompile(`^(os|\(\*os\.Root\))\.(Open|OpenFile|Read\w+|L?[sS]tat|Rename|Remove\w*|WriteFile)$|` +
		`/durable\.`)
	// These prepare for a lock. The setup commands also check their input first, so that a rejection leaves no directory.
	precedesLock = regexp.MustCompile(`\.(MkdirAll|StoredPath)$`)
	checksSetup  = regexp.MustCompile(`/setup[.)].*\b(check|is|warn|print)[A-Z]\w*$|^meridian/cluster\.CheckUnused$`)

	loadsValue  = regexp.MustCompile(`^\(\*sync/atomic\..*\)\.Load$`)
	storesValue = regexp.MustCompile(`^\(\*sync(/atomic)?\..*\)\.(Store|Swap)$|^os\.WriteFile$|/durable\.Write\w+$`)
)

// calls reports whether a step calls a function that matches a pattern, directly or through at most depth others.
func (p *program) calls(step ast.Node, pattern *regexp.Regexp, depth int) bool {
	call, isCall := step.(*ast.CallExpr)
	if !isCall {
		return false
	}
	if pattern.MatchString(p.calleeName(call)) {
		return true
	}
	callee := p.calleeOf(call)
	return depth > 0 && callee != nil && anyIn(callee.Body, func(n ast.Node) bool { return p.calls(n, pattern, depth-1) })
}

// calleeOf returns the declaration of the called function, or nil.
func (p *program) calleeOf(call *ast.CallExpr) *ast.FuncDecl {
	if callee, isInside := p.declarations[p.calleeName(call)].(*ast.FuncDecl); isInside && callee.Body != nil {
		return callee
	}
	return nil
}

func anyIn(root ast.Node, matches func(ast.Node) bool) bool {
	for node := range ast.Preorder(root) {
		if matches(node) {
			return true
		}
	}
	return false
}

// placeAt returns the place that a step names, or the zero place.
func (p *program) placeAt(step ast.Node) place {
	switch step.(type) {
	case *ast.Ident, *ast.SelectorExpr:
		return p.placeOf(step.(ast.Expr))
	}
	return place{}
}

func (p *program) receiverOf(function *ast.FuncDecl) types.Object {
	if receiver := p.info.Defs[function.Name].(*types.Func).Signature().Recv(); receiver != nil {
		return receiver
	}
	return nil
}

// targetsOf returns the expressions that a step assigns to.
func targetsOf(step ast.Node) []ast.Expr {
	switch s := step.(type) {
	case *ast.AssignStmt:
		return s.Lhs
	case *ast.IncDecStmt:
		return []ast.Expr{s.X}
	}
	return nil
}

// pooledBy returns the operand that a call puts into a pool, directly or through the function that it calls, or nil.
func (p *program) pooledBy(call *ast.CallExpr, depth int) ast.Expr {
	if p.calls(call, putsIntoPool, 0) {
		return call.Args[0]
	}
	callee := p.calleeOf(call)
	if callee == nil || depth == 0 {
		return nil
	}
	isPooled := func(variable types.Object) bool {
		return variable != nil && anyIn(callee.Body, func(node ast.Node) bool {
			inner, isCall := node.(*ast.CallExpr)
			return isCall && p.placeOf(p.pooledBy(inner, depth-1)) == place{variable, ""}
		})
	}
	parameters := p.info.Defs[callee.Name].(*types.Func).Signature().Params()
	for i, argument := range call.Args[:min(len(call.Args), parameters.Len())] {
		if isPooled(parameters.At(i)) {
			return argument
		}
	}
	if isPooled(p.receiverOf(callee)) {
		return p.subject(call)
	}
	return nil
}

// releasedBy returns the operand that a call gives up, and a word for how it does so.
func (p *program) releasedBy(call *ast.CallExpr) (operand ast.Expr, how string) {
	switch {
	case p.calls(call, closes, 0):
		return p.subject(call), "closing"
	case p.calls(call, wipes, 0) && len(call.Args) == 0:
		return p.subject(call), "wiping"
	case p.calls(call, wipes, 0):
		if p.calleeName(call) == "clear" && !holdsBytes(p.info.TypeOf(call.Args[0])) {
			return nil, ""
		}
		return call.Args[0], "wiping"
	}
	return p.pooledBy(call, 1), "pooling"
}

func holdsBytes(t types.Type) bool { return strings.HasSuffix(t.Underlying().String(), "]byte") }

// scopeOf returns the innermost function literal around a step, or else the function.
func (c orderCheck) scopeOf(step ast.Node) (scope ast.Node) {
	scope = c.function
	for node := range ast.Preorder(c.function) {
		if _, isLiteral := node.(*ast.FuncLit); isLiteral && encloses(node, step) {
			scope = node
		}
	}
	return scope
}

// checkRelease reports the use of a value after a step has put it into a pool, wiped it or closed it.
func (c orderCheck) checkRelease(step ast.Node) {
	call, isCall := step.(*ast.CallExpr)
	if !isCall {
		return
	}
	operand, how := c.releasedBy(call)
	if slice, isSlice := operand.(*ast.SliceExpr); isSlice && slice.Low != nil {
		return // The rest stays in use.
	}
	if _, isAddress := operand.(*ast.UnaryExpr); isAddress && how == "wiping" {
		return // The callee resets the variable for its next use.
	}
	released := c.placeOf(operand)
	if _, isElement := operand.(*ast.IndexExpr); isElement || released.variable == nil {
		return
	}
	if released == (place{c.receiverOf(c.function), ""}) && how == "wiping" {
		return // A method resets its receiver for the next use.
	}
	isReplaced := func(step ast.Node) bool {
		return slices.ContainsFunc(targetsOf(step), func(e ast.Expr) bool { return c.placeAt(e).contains(released) })
	}
	harmless := c.harmlessUses(how == "pooling")
	for _, later := range c.stepsAfter(c.function, step, isReplaced) {
		if c.placeAt(later) == released && !harmless[later] && encloses(c.scopeOf(step), later) {
			c.report("release", later, "uses "+released.String()+" after "+how+" it")
		}
	}
}

// harmlessUses returns the expressions that may name a place after its release.
func (c orderCheck) harmlessUses(isPooled bool) map[ast.Node]bool {
	harmless := map[ast.Node]bool{}
	for node := range ast.Preorder(c.function.Body) {
		for _, target := range targetsOf(node) {
			harmless[target] = true
			if field, isField := target.(*ast.SelectorExpr); isField && !isPooled {
				harmless[field.X] = true
			}
		}
		isHarmless := false
		switch n := node.(type) {
		case *ast.BinaryExpr:
			isHarmless = c.info.Types[n.Y].IsNil()
		case *ast.SliceExpr:
			isHarmless = !isPooled && n.High != nil && types.ExprString(n.High) == "0"
		case *ast.CallExpr:
			isHarmless = !isPooled && (c.calls(n, worksAfterRelease, 0) || c.pooledBy(n, 1) != nil)
		}
		if isHarmless {
			for inner := range ast.Preorder(node) {
				harmless[inner] = true
			}
		}
	}
	return harmless
}

// checkDeferredRelease reports a deferred wipe or Close of a value that is filled only later. A defer statement
// evaluates its operands at once, so it would release the earlier value.
func (c orderCheck) checkDeferredRelease(step ast.Node) {
	deferred, isDefer := step.(*ast.DeferStmt)
	if !isDefer {
		return
	}
	operand, how := c.releasedBy(deferred.Call)
	released := c.placeAt(operand)
	if released.variable == nil || c.isPassedByAddress(deferred.Call, operand) {
		return
	}
	for later := range ast.Preorder(c.scopeOf(step)) {
		filled := targetsOf(later)
		if address, isUnary := later.(*ast.UnaryExpr); isUnary && address.Op == token.AND && released.fields != "" {
			filled = append(filled, address.X)
		}
		isReleased := func(e ast.Expr) bool { return c.placeAt(e).contains(released) }
		if later.Pos() > step.End() && slices.ContainsFunc(filled, isReleased) {
			c.report("release", step, "defers "+how+" "+released.String()+" before it has its value")
		}
	}
}

// isPassedByAddress reports whether a call takes the address of its operand, because its method needs a pointer.
func (p *program) isPassedByAddress(call *ast.CallExpr, operand ast.Expr) bool {
	_, isPointer := p.info.TypeOf(operand).Underlying().(*types.Pointer)
	return !isPointer && operand == p.subject(call) && strings.HasPrefix(p.calleeName(call), "(*")
}

// guardedFields holds each pair of a mutex and a field that it guards. It guards the fields that some function
// changes while it holds the mutex, and the assigned fields on the lines right below it in a struct.
type guardedFields map[[2]types.Object]bool

// A mutexUse is a mutex in a struct that a function locks.
type mutexUse struct {
	name   string
	object types.Object
	owner  ast.Expr // the struct that has the mutex
}

// underMutexes calls visit for each step of the function, once for each mutex that the function locks.
func (c orderCheck) underMutexes(visit func(mutex mutexUse, step ast.Node, isLocked truth)) {
	seen := map[place]bool{}
	for node := range ast.Preorder(c.function.Body) {
		if !c.calls(node, locksMutex, 0) {
			continue
		}
		operand := c.subject(node.(*ast.CallExpr))
		locked := c.placeAt(operand)
		if locked.variable == nil || seen[locked] {
			continue
		}
		seen[locked] = true
		mutex := mutexUse{name: locked.String()}
		if field, isField := operand.(*ast.SelectorExpr); isField {
			mutex.object = c.info.Uses[field.Sel]
			mutex.owner = field.X
		}
		if !strings.HasSuffix(c.info.TypeOf(operand).String(), "Mutex") {
			if embedded, _, _ := types.LookupFieldOrMethod(c.info.TypeOf(operand), true, nil, "Mutex"); embedded != nil {
				mutex.object = embedded
				mutex.owner = operand
			}
		}
		if mutex.owner == nil {
			continue
		}
		c.followFact(c.function, func(step ast.Node, isLocked truth) truth {
			if call, isCall := step.(*ast.CallExpr); isCall && c.placeOf(c.subject(call)) == locked {
				if c.calls(call, unlocksMutex, 0) {
					return no
				}
				if c.calls(call, locksMutex, 0) {
					return yes
				}
			}
			visit(mutex, step, isLocked)
			return isLocked
		})
	}
}

// fieldOf returns the field or method of owner that a step selects, or nil.
func (p *program) fieldOf(owner place, step ast.Node) types.Object {
	if selector, isSelector := step.(*ast.SelectorExpr); isSelector && p.placeAt(selector.X) == owner {
		return p.info.Uses[selector.Sel]
	}
	return nil
}

// inMethod returns the body and the receiver of the method of owner that a step calls. It returns nil if the step calls
// none, or if the method takes a lock itself.
func (p *program) inMethod(owner place, step ast.Node) (*ast.BlockStmt, place) {
	call, isCall := step.(*ast.CallExpr)
	if !isCall || p.fieldOf(owner, call.Fun) == nil || p.calleeOf(call) == nil || p.calls(call, locksMutex, 1) {
		return nil, place{}
	}
	return p.calleeOf(call).Body, place{p.receiverOf(p.calleeOf(call)), ""}
}

// changedBy returns the variables and fields that a step assigns to, as a whole or in an element.
func changedBy(step ast.Node) (changed []ast.Expr) {
	for _, target := range targetsOf(step) {
		if element, isElement := target.(*ast.IndexExpr); isElement {
			target = element.X
		}
		changed = append(changed, target)
	}
	return changed
}

func (c orderCheck) noteGuardedFields(guarded guardedFields) {
	c.underMutexes(func(mutex mutexUse, step ast.Node, isLocked truth) {
		note := func(owner place, step ast.Node) {
			for _, target := range changedBy(step) {
				variable := c.fieldOf(owner, target)
				if variable != nil && (isLocked == yes || c.isDeclaredBelow(mutex, variable)) {
					guarded[[2]types.Object{mutex.object, variable}] = true
				}
			}
		}
		note(c.placeOf(mutex.owner), step)
		if body, receiver := c.inMethod(c.placeOf(mutex.owner), step); body != nil {
			for inner := range ast.Preorder(body) {
				note(receiver, inner)
			}
		}
	})
}

// isDeclaredBelow reports whether a field follows a mutex in its struct, without a gap and without another mutex.
func (p *program) isDeclaredBelow(mutex mutexUse, field types.Object) bool {
	owner := p.info.TypeOf(mutex.owner).Underlying()
	if pointer, isPointer := owner.(*types.Pointer); isPointer {
		owner = pointer.Elem().Underlying()
	}
	lastLine := -1
	for other := range owner.(*types.Struct).Fields() {
		line := p.files.Position(other.Pos()).Line
		if other == mutex.object || line <= lastLine+1 && !strings.HasSuffix(other.Type().String(), "Mutex") {
			lastLine = line
			if other == field {
				return true
			}
		}
	}
	return false
}

// checkMutexes reports the use of a guarded field before the function locks its mutex, or after it has unlocked it.
func (c orderCheck) checkMutexes(guarded guardedFields) {
	c.underMutexes(func(mutex mutexUse, step ast.Node, isLocked truth) {
		if isLocked != no {
			return
		}
		isGuarded := func(owner place, step ast.Node) bool {
			return guarded[[2]types.Object{mutex.object, c.fieldOf(owner, step)}]
		}
		body, receiver := c.inMethod(c.placeOf(mutex.owner), step)
		switch {
		case isGuarded(c.placeOf(mutex.owner), step):
			c.report("lock", step, "uses "+c.placeAt(step).String()+" without "+mutex.name)
		case body != nil && anyIn(body, func(inner ast.Node) bool { return isGuarded(receiver, inner) }):
			c.report("lock", step, "calls "+nameOfCall(step)+" without "+mutex.name)
		}
	})
}

// checkUnlock reports a function that defers no unlock, and can return with a mutex locked.
func (c orderCheck) checkUnlock() {
	hasDeferredUnlock := anyIn(c.function.Body, func(node ast.Node) bool {
		_, isDefer := node.(*ast.DeferStmt)
		return isDefer && anyIn(node, func(inner ast.Node) bool { return c.calls(inner, unlocksMutex, 0) })
	})
	if hasDeferredUnlock {
		return
	}
	isLockedAtEnd := c.followFact(c.function, func(step ast.Node, isLocked truth) truth {
		switch {
		case c.calls(step, unlocksMutex, 0):
			return no
		case c.calls(step, locksMutex, 0) && !strings.Contains(nameOfCall(step), ".Try"):
			return yes
		}
		return isLocked
	})
	if isLockedAtEnd&yes != 0 {
		c.report("lock", c.function, "can return with a mutex locked")
	}
}

// checkAtomicUpdates reports an atomic field that the function changes under a mutex, but reads only before it locks.
func (c orderCheck) checkAtomicUpdates() {
	unlockedLoads := map[string]ast.Node{}
	c.underMutexes(func(mutex mutexUse, step ast.Node, isLocked truth) {
		call, isCall := step.(*ast.CallExpr)
		if !isCall || c.fieldOf(c.placeOf(mutex.owner), c.subject(call)) == nil {
			return
		}
		access := types.ExprString(c.subject(call)) + " without " + mutex.name
		switch {
		case c.calls(call, loadsValue, 0) && isLocked == no:
			unlockedLoads[access] = step
		case c.calls(call, loadsValue, 0):
			delete(unlockedLoads, access)
		case c.calls(call, storesValue, 0) && isLocked == yes && unlockedLoads[access] != nil:
			c.report("lock", unlockedLoads[access], "reads "+access)
		}
	})
}

func nameOfCall(step ast.Node) string { return types.ExprString(step.(*ast.CallExpr).Fun) }

// checkFileLock reports the use of files before a step that returns a file lock, or after the release of that lock.
func (c orderCheck) checkFileLock(step ast.Node) {
	assignment, isAssignment := step.(*ast.AssignStmt)
	if !isAssignment {
		return
	}
	call, isCall := assignment.Rhs[0].(*ast.CallExpr)
	if !isCall || !c.calls(call, takesLock, 0) || !c.calls(call, locksFile, 4) {
		return
	}
	lock := c.placeOf(assignment.Lhs[0])
	c.followFact(c.function, func(step ast.Node, isLocked truth) truth {
		other, isCall := step.(*ast.CallExpr)
		switch {
		case !isCall:
		case other == call:
			return yes
		case c.placeAt(other.Fun) == lock, c.calls(other, closes, 0) && c.placeOf(c.subject(other)) == lock:
			return no
		case c.calls(other, takesLock, 0), c.calls(other, precedesLock, 0), c.calls(other, checksSetup, 0):
		case isLocked == no && c.calls(other, usesFiles, 3):
			c.report("lock", step, "calls "+nameOfCall(step)+" without the lock from "+nameOfCall(call))
		}
		return isLocked
	})
}
