package repo

import (
	"go/ast"
	"go/token"
	"regexp"
	"slices"
)

// This file has the rules for the order of the steps that check, save and publish a change.

// The patterns in this group match the full names of called functions.
var (
	syncs      = regexp.MustCompile(`\bdurable\.(Sync\w*|Write\w+|StreamSecret)$|\)\.Sync$`)
	syncsFile  = regexp.MustCompile(`\bdurable\.Sync$|\)\.Sync$|/durable\.(Write\w+|StreamSecret)$`)
	renames    = regexp.MustCompile(`^(os|\(\*os\.Root\))\.(Rename|Link)$|\.CloseAtomicallyReplace$`)
	removes    = regexp.MustCompile(`^(os|\(\*os\.Root\))\.Remove(All)?$|\)\.Commit$`)
	writesData = regexp.MustCompile(`^\(\*(os\.File|bufio\.Writer)\)\.(Write\w*|Flush|Truncate)$|^io\.Copy\w*$|^os\.WriteFile$`)

	savesState = regexp.MustCompile(`/durable\.(Sync|Write|Stream)\w*$|\)\.(Sync|Commit)$|bbolt\.DB\)\.Update$|` +
		`^os\.(Rename|WriteFile)$|\b[pP]ropose([A-Z]\w*)?$`)

	checksValue = regexp.MustCompile(`(?i)\.(check|valid|verify|require)\w*$`)
	// This leaves out the functions named verify, which read back what was saved.
	checksInput = regexp.MustCompile(`\.([cC]heck|[vV]alidate|[rR]equire|[aA]uthorize|[cC]onfirm)([A-Z]\w*)?$`)
)

// promisesSync matches the name or the comment of a function whose caller relies on a sync.
var promisesSync = regexp.MustCompile(`(?m)\b(and|[iI]t|then|^\w+) syncs\b|[dD]urably`)

// checkPromisedSync reports a function that promises a sync, and has none.
func (c orderCheck) checkPromisedSync() {
	isPromised := promisesSync.MatchString(c.function.Name.Name + "\n" + c.function.Doc.Text())
	if isPromised && !anyIn(c.function.Body, func(step ast.Node) bool { return c.calls(step, syncs, 4) }) {
		c.report("sync", c.function, "promises a sync, and has none")
	}
}

// checkSync applies to a function that syncs or renames. A write needs a sync after it, and before the next rename. A
// rename needs a sync after it. It needs one before it too, unless only its directory is synced. A removal or a commit
// must not precede the sync or rename of the new data.
func (c orderCheck) checkSync(step ast.Node) {
	isRename := c.calls(step, renames, 0)
	if !isRename && !c.calls(step, writesData, 0) && !c.calls(step, removes, 0) {
		return
	}
	isSync := func(step ast.Node) bool { return c.calls(step, syncs, 2) }
	isFileSync := func(step ast.Node) bool { return c.calls(step, syncsFile, 0) }
	if !isRename && !anyIn(c.function.Body, isSync) {
		return
	}
	later := c.stepsAfter(c.function, step, nil)
	laterSyncs := slices.DeleteFunc(slices.Clone(later), func(n ast.Node) bool { return !isSync(n) })
	isSyncedBefore := anyIn(c.function.Body, func(other ast.Node) bool {
		return isSync(other) && slices.Contains(c.stepsAfter(c.function, other, nil), step)
	})
	name := nameOfCall(step)
	switch {
	case c.calls(step, removes, 0):
		savesData := func(step ast.Node) bool { return isFileSync(step) || c.calls(step, renames, 0) }
		if !isSyncedBefore && slices.ContainsFunc(later, savesData) {
			c.report("sync", step, "calls "+name+" before the new data is safe")
		}
		return
	case isRename && !isSyncedBefore && (len(laterSyncs) > 1 || slices.ContainsFunc(later, isFileSync)):
		c.report("sync", step, "calls "+name+" before any sync")
	}
	if len(laterSyncs) == 0 {
		c.report("sync", step, "calls "+name+" after its last sync")
	}
	for _, next := range c.stepsAfter(c.function, step, isSync) {
		if !isRename && c.calls(next, renames, 0) {
			c.report("sync", next, "calls "+nameOfCall(next)+" before it syncs "+name)
		}
	}
}

// storedBy returns the values that a step stores in the function's receiver, in an atomic variable or in a file.
func (c orderCheck) storedBy(step ast.Node) []ast.Expr {
	if c.calls(step, storesValue, 0) {
		return step.(*ast.CallExpr).Args
	}
	if s, isAssignment := step.(*ast.AssignStmt); isAssignment && s.Tok == token.ASSIGN {
		if to := c.placeOf(s.Lhs[0]); to.fields != "" && to.variable == c.receiverOf(c.function) {
			return s.Rhs
		}
	}
	return nil
}

// checkStore reports a check that can reject a value which a step has already stored.
func (c orderCheck) checkStore(step ast.Node) {
	for _, value := range c.storedBy(step) {
		stored := c.placeOf(value)
		if stored.variable == nil || stored.variable == c.receiverOf(c.function) || isError(stored.variable.Type()) {
			continue
		}
		if stored.variable.Type().String() == "context.Context" {
			continue
		}
		isStored := func(node ast.Node) bool { return c.placeAt(node) == stored }
		for _, later := range c.stepsAfter(c.function, step, nil) {
			if c.canReject(later) && anyIn(later, isStored) {
				c.report("check", later, "checks "+stored.String()+" after storing it")
			}
		}
	}
}

// canReject reports whether a step calls a check that returns an error, or is the condition for returning a new error.
func (c orderCheck) canReject(step ast.Node) bool {
	if c.calls(step, checksValue, 0) && c.returnsError(step.(*ast.CallExpr)) {
		return true
	}
	return anyIn(c.function.Body, func(node ast.Node) bool {
		branch, isIf := node.(*ast.IfStmt)
		return isIf && branch.Cond == step && slices.ContainsFunc(branch.Body.List, func(s ast.Stmt) bool {
			exit, isReturn := s.(*ast.ReturnStmt)
			return isReturn && slices.ContainsFunc(exit.Results, func(e ast.Expr) bool {
				return isError(c.info.TypeOf(e)) && c.isNewError(e)
			})
		})
	})
}

// isFallible reports whether a step is a call that returns an error.
func (p *program) isFallible(step ast.Node) bool {
	call, isCall := step.(*ast.CallExpr)
	return isCall && p.returnsError(call)
}

// checkEarlySave reports a check of the input that follows a step which saves a change.
func (c orderCheck) checkEarlySave(step ast.Node) {
	if !c.calls(step, savesState, 2) {
		return
	}
	for _, later := range c.stepsAfter(c.function, step, nil) {
		if c.calls(later, checksInput, 0) && c.isFallible(later) && later.Pos() > step.End() {
			c.report("check", later, "calls "+nameOfCall(later)+" after "+nameOfCall(step))
		}
	}
}

// checkEarlyChange reports a change of the receiver whose next fallible step saves a change. If that step fails, the
// memory claims something that the disk or the log lacks.
func (c orderCheck) checkEarlyChange(step ast.Node) {
	targets := changedBy(step)
	if c.calls(step, storesValue, 0) {
		targets = append(targets, c.subject(step.(*ast.CallExpr)))
	}
	for _, target := range targets {
		changed := c.placeOf(target)
		if changed.fields == "" || changed.variable != c.receiverOf(c.function) {
			continue
		}
		later := c.stepsAfter(c.function, step, nil)
		next := slices.IndexFunc(later, func(n ast.Node) bool { return c.isFallible(n) && n.Pos() > step.End() })
		if next >= 0 && c.calls(later[next], savesState, 2) {
			c.report("save", step, "sets "+changed.String()+" before "+nameOfCall(later[next]))
		}
	}
}
