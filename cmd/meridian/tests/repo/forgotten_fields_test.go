package repo

import (
	"fmt"
	"go/ast"
	"go/token"
	"go/types"
	"maps"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"meridian/store/storetest/tier"
)

const adviceOnForgottenFields = `A field seems to be forgotten. The lines above say how:
  is never set:  the binary reads the field, but it is always zero;
  is never read: the binary sets the field, but that has no effect;
  omits:         a function copies fields from a value, but not this one, which both types have.
Set or use the field, or remove it. Add a line to the list only if the omission is deliberate, as for a field that only
tests set. Before you remove a line that is gone, check that its function does not now omit even more.`

// The compiler accepts a struct literal that lacks a field, and the zero value often works in all but a rare case. So
// this test analyzes all code of the binary, and compares the omissions with a list of the deliberate ones.
func TestNoFieldIsForgotten(t *testing.T) {
	tier.Slow(t)
	if runtime.GOOS != "linux" {
		t.Skip("the list describes the code for Linux")
	}
	t.Parallel()
	isInside := func(path string) bool { return strings.HasPrefix(path, "meridian/") }
	found := loadProgram(t, "meridian/cmd/meridian", isInside).findForgottenFields()
	checkFindings(t, found, "cmd/meridian/tests/repo/testdata/forgotten-fields.txt", adviceOnForgottenFields)
}

func TestAnalysisFindsForgottenFields(t *testing.T) {
	tier.Slow(t)
	t.Parallel()
	const sample = "meridian/cmd/meridian/tests/repo/testdata/forgotten"
	found := loadProgram(t, sample, func(path string) bool { return path == sample }).findForgottenFields()
	const prefix = "cmd/tests/repo/testdata/forgotten."
	want := []string{
		prefix + "assign omits Expires of from",
		prefix + "convert omits Expires of from",
		prefix + "counter.limit is never set",
		prefix + "counter.name is never read",
	}
	if diff := cmp.Diff(want, slices.Sorted(maps.Keys(found))); diff != "" {
		t.Errorf("findings (-want +got):\n%s", diff)
	}
}

// readByTemplates lists the packages whose structs the console's templates read.
var readByTemplates = []string{"console", "kms"}

// fieldUses records which fields a program reads and sets. Its maps are indexed by fieldID.
type fieldUses struct {
	*program
	read, set map[string]bool
}

func (p *program) findForgottenFields() findings {
	found := findings{}
	u := &fieldUses{program: p, read: map[string]bool{}, set: map[string]bool{}}
	for name, declaration := range p.declarations {
		u.noteUses(declaration)
		p.findIncompleteCopies(found, shorten(name), declaration)
	}
	for _, object := range p.info.Defs {
		if object != nil {
			u.noteTags(object.Type())
		}
	}
	for _, object := range p.info.Defs {
		if name, isType := object.(*types.TypeName); !isType || name.IsAlias() {
			continue
		}
		for _, field := range fieldsOf(object.Type()) {
			isForApplications := field.Exported() && field.Pkg().Path() == "meridian/cluster/api/client"
			isForTemplates := field.Exported() && slices.Contains(readByTemplates, field.Pkg().Name())
			id := p.fieldID(field)
			name := shorten(fullName(object)) + "." + field.Name()
			switch {
			case field.Embedded(), isForApplications:
			case u.read[id] && !u.set[id]:
				found[name+" is never set"] = p.files.Position(field.Pos())
			case u.set[id] && !u.read[id] && !isGenerated(field) && !isForTemplates:
				found[name+" is never read"] = p.files.Position(field.Pos())
			}
		}
	}
	return found
}

func isGenerated(field *types.Var) bool { return strings.HasSuffix(field.Pkg().Path(), "pb") }

// fieldID identifies a field, whether its package was loaded from source or from export data.
func (p *program) fieldID(field *types.Var) string {
	at := p.files.Position(field.Origin().Pos())
	return fmt.Sprintf("%s/%s:%d:%s", field.Pkg().Path(), filepath.Base(at.Filename), at.Line, field.Name())
}

// fieldsOf returns the fields of a struct or of a pointer to one, and nil for any other type.
func fieldsOf(t types.Type) []*types.Var {
	if pointer, isPointer := t.Underlying().(*types.Pointer); isPointer {
		t = pointer.Elem()
	}
	if s, isStruct := t.Underlying().(*types.Struct); isStruct {
		return slices.Collect(s.Fields())
	}
	return nil
}

// selectedField returns x and its field F if an expression is x.F or x.GetF. Otherwise the field is nil.
func (p *program) selectedField(node ast.Node) (ast.Expr, *types.Var) {
	selector, isSelector := node.(*ast.SelectorExpr)
	if !isSelector {
		return nil, nil
	}
	switch object := p.info.Uses[selector.Sel].(type) {
	case *types.Var:
		if object.IsField() {
			return selector.X, object
		}
	case *types.Func:
		if generatedGetter.MatchString(object.FullName()) {
			return selector.X, fieldNamed(object.Signature().Recv().Type(), strings.TrimPrefix(object.Name(), "Get"))
		}
	}
	return nil, nil
}

func fieldNamed(t types.Type, name string) *types.Var {
	for _, field := range fieldsOf(t) {
		if field.Name() == name {
			return field
		}
	}
	return nil
}

// literalFields returns the fields that a struct literal sets, with their values.
func (p *program) literalFields(literal *ast.CompositeLit) map[*types.Var]ast.Expr {
	t := p.info.TypeOf(literal)
	all := fieldsOf(t)
	if all == nil {
		return nil
	}
	values := map[*types.Var]ast.Expr{}
	for i, element := range literal.Elts {
		if pair, hasKey := element.(*ast.KeyValueExpr); hasKey {
			values[fieldNamed(t, types.ExprString(pair.Key))] = pair.Value
		} else {
			values[all[i]] = element
		}
	}
	return values
}

func (u *fieldUses) noteUses(declaration ast.Node) {
	overwritten := map[ast.Node]bool{}
	for node := range ast.Preorder(declaration) {
		if _, field := u.selectedField(node); field != nil && !overwritten[node] {
			u.read[u.fieldID(field)] = true
		}
		switch node := node.(type) {
		case *ast.CompositeLit:
			for field := range u.literalFields(node) {
				u.set[u.fieldID(field)] = true
			}
		case *ast.AssignStmt:
			for _, target := range node.Lhs {
				overwritten[target] = true
				u.noteWrite(target)
			}
		case *ast.IncDecStmt:
			u.noteWrite(node.X)
		case *ast.UnaryExpr:
			if node.Op == token.AND {
				u.noteWrite(node.X)
			}
		case *ast.SliceExpr:
			u.noteWriteInside(node.X)
		case *ast.SelectorExpr:
			method, isMethod := u.info.Uses[node.Sel].(*types.Func)
			if isMethod && hasPointerReceiver(method) && !isPointer(u.info.TypeOf(node.X)) {
				u.noteWrite(node.X)
			}
		case *ast.IndexExpr: // a map compares all fields of its keys
			if m, isMap := u.info.TypeOf(node.X).Underlying().(*types.Map); isMap {
				u.noteAll(u.read, m.Key(), false, map[types.Type]bool{})
			}
		case *ast.CallExpr:
			u.noteConversion(node)
			u.noteReflection(node)
		}
	}
}

func hasPointerReceiver(method *types.Func) bool {
	receiver := method.Signature().Recv()
	return receiver != nil && isPointer(receiver.Type())
}

func isPointer(t types.Type) bool {
	_, is := t.Underlying().(*types.Pointer)
	return is
}

// noteWrite records that code writes to a place, or takes its address.
func (u *fieldUses) noteWrite(place ast.Expr) {
	if owner, field := u.selectedField(place); field != nil {
		u.set[u.fieldID(field)] = true
		u.noteWriteInside(owner)
	} else if element, isElement := place.(*ast.IndexExpr); isElement {
		u.noteWriteInside(element.X)
	}
}

// noteWriteInside records a write to a part of a value. That does not set a pointer, slice or map.
func (u *fieldUses) noteWriteInside(value ast.Expr) {
	switch u.info.TypeOf(value).Underlying().(type) {
	case *types.Pointer, *types.Slice, *types.Map:
	default:
		u.noteWrite(value)
	}
}

// noteConversion handles a conversion between struct types, which copies every field.
func (u *fieldUses) noteConversion(call *ast.CallExpr) {
	if !u.info.Types[call.Fun].IsType() || u.info.Types[call.Args[0]].IsNil() {
		return
	}
	for _, field := range fieldsOf(u.info.TypeOf(call.Args[0])) {
		u.read[u.fieldID(field)] = true
	}
	for _, field := range fieldsOf(u.info.TypeOf(call)) {
		u.set[u.fieldID(field)] = true
	}
}

// noteTags records the fields of a struct that are tagged for JSON or YAML, because a decoder may set them.
func (u *fieldUses) noteTags(t types.Type) {
	s, isStruct := t.Underlying().(*types.Struct)
	for i := 0; isStruct && i < s.NumFields(); i++ {
		if field := s.Field(i); s.Tag(i) != "" && !isGenerated(field) {
			u.set[u.fieldID(field)] = true
			u.read[u.fieldID(field)] = true
		}
	}
}

// noteReflection handles a call of a function that accepts or returns any type. An encoder reads the exported fields of
// its argument. A decoder sets those behind a pointer, or those of its result. A cache compares all fields of a key.
func (u *fieldUses) noteReflection(call *ast.CallExpr) {
	signature, isFunction := u.info.TypeOf(call.Fun).Underlying().(*types.Signature)
	if !isFunction {
		return
	}
	if function := u.calledFunction(call); function != nil {
		declared := function.Origin().Signature()
		if declared.TypeParams().Len() > 0 && strings.HasPrefix(function.Pkg().Path(), "meridian/") {
			for result := range signature.Results().Variables() {
				u.noteAll(u.set, result.Type(), true, map[types.Type]bool{})
			}
		}
		signature = declared
	}
	for i, argument := range call.Args[:min(len(call.Args), signature.Params().Len())] {
		parameter, isInterface := signature.Params().At(i).Type().Underlying().(*types.Interface)
		if !isInterface || parameter.NumMethods() > 0 {
			continue
		}
		t := u.info.TypeOf(argument)
		u.noteAll(u.read, t, !parameter.IsComparable(), map[types.Type]bool{})
		if isPointer(t) {
			u.noteAll(u.set, t, true, map[types.Type]bool{})
		}
	}
}

// calledFunction returns the function or method that a call names, or nil.
func (p *program) calledFunction(call *ast.CallExpr) *types.Func {
	callee := call.Fun
	if instance, isGeneric := callee.(*ast.IndexExpr); isGeneric {
		callee = instance.X
	}
	if selector, isSelector := callee.(*ast.SelectorExpr); isSelector {
		callee = selector.Sel
	}
	name, _ := callee.(*ast.Ident)
	function, _ := p.info.Uses[name].(*types.Func)
	return function
}

// noteAll adds the fields of a type to a set, with the fields below them.
func (u *fieldUses) noteAll(set map[string]bool, t types.Type, onlyExported bool, seen map[types.Type]bool) {
	if seen[t] {
		return
	}
	seen[t] = true
	switch t := t.Underlying().(type) {
	case *types.Struct:
		for field := range t.Fields() {
			if field.Exported() || field.Embedded() || !onlyExported {
				set[u.fieldID(field)] = true
				u.noteAll(set, field.Type(), onlyExported, seen)
			}
		}
	case *types.Pointer:
		if onlyExported { // a comparison does not follow pointers
			u.noteAll(set, t.Elem(), onlyExported, seen)
		}
	case interface{ Elem() types.Type }:
		u.noteAll(set, t.Elem(), onlyExported, seen)
	}
}

// structWrite is a struct literal, or all assignments of a function to the fields of one value.
type structWrite struct {
	target ast.Expr
	values map[*types.Var]ast.Expr
}

// findIncompleteCopies reports the fields that a declaration leaves out when it copies others. A copy takes at least two
// fields, and at least half of those that it sets, from the fields with the same names in one source. A function
// that leaves out many more fields than it takes only selects some, and is not reported.
func (p *program) findIncompleteCopies(found findings, name string, declaration ast.Node) {
	var writes []structWrite
	assigned := map[string]bool{} // by fieldID
	byTarget := map[string]structWrite{}
	for node := range ast.Preorder(declaration) {
		switch node := node.(type) {
		case *ast.CompositeLit:
			writes = append(writes, structWrite{node, p.literalFields(node)})
		case *ast.AssignStmt:
			for i, place := range node.Lhs {
				owner, field := p.selectedField(place)
				if field == nil {
					continue
				}
				text := types.ExprString(owner)
				if byTarget[text].target == nil {
					byTarget[text] = structWrite{owner, map[*types.Var]ast.Expr{}}
					writes = append(writes, byTarget[text])
				}
				byTarget[text].values[field] = node.Rhs[min(i, len(node.Rhs)-1)]
				assigned[p.fieldID(field)] = true
			}
		}
	}
	isWritten := map[string]bool{} // by fieldID
	for _, w := range writes {
		for field := range w.values {
			isWritten[p.fieldID(field)] = true
		}
	}
	for _, w := range writes {
		_, isLiteral := w.target.(*ast.CompositeLit)
		for text, source := range p.sourcesOf(w) {
			var omitted []string
			for _, field := range fieldsOf(p.info.TypeOf(w.target)) {
				id := p.fieldID(field)
				isSet := w.values[field] != nil || assigned[id] || !isLiteral && isWritten[id]
				if !isSet && (field.Exported() || !isGenerated(field)) && fieldNamed(source.Type, field.Name()) != nil {
					omitted = append(omitted, field.Name())
				}
			}
			if len(omitted) > 0 && len(omitted) <= source.copied+1 {
				found[name+" omits "+strings.Join(omitted, ", ")+" of "+text] = p.files.Position(w.target.Pos())
			}
		}
	}
}

// copySource is a value from which a structWrite takes fields.
type copySource struct {
	types.Type
	copied int
}

// sourcesOf returns the values that a write copies, by their source text.
func (p *program) sourcesOf(w structWrite) map[string]copySource {
	sources := map[string]copySource{}
	for field, value := range w.values {
		for node := range ast.Preorder(value) {
			owner, read := p.selectedField(node)
			if read == nil || !strings.EqualFold(read.Name(), field.Name()) {
				continue
			}
			if text := types.ExprString(owner); text != types.ExprString(w.target) {
				sources[text] = copySource{p.info.TypeOf(owner), sources[text].copied + 1}
			}
			break
		}
	}
	maps.DeleteFunc(sources, func(_ string, s copySource) bool { return s.copied < 2 || 2*s.copied < len(w.values) })
	return sources
}
