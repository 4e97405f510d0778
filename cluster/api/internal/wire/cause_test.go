package wire

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"meridian/cluster/protocol"
)

// recordedArguments lists the functions that set an error's Cause, which goes into the audit log. For each, it gives
// the positions of the arguments that end up in the Cause.
var recordedArguments = map[string][]int{
	"Missing": {0}, "Invalid": {0, 1}, "InvalidQuoting": {0, 2}, "InvalidName": {1}, "WithCause": {0, 1},
}

// isProtocolConstant matches the names of parameters and the limits in package protocol.
var isProtocolConstant = regexp.MustCompile(`^protocol\.(Param|Max)\w+$`)

// reviewedOperands lists, by file, the variables that may appear in the Cause of an error, because they never hold text
// from a request. Before you add one, trace where its value comes from. If the value can come from the request, build
// the error with InvalidQuoting or InvalidName instead.
var reviewedOperands = map[string][]string{
	"actions/admin/audit.go":              {"param"},
	"actions/batch.go":                    {"reason"},
	"actions/batch_params.go":             {"item.Action.Name", "maxItems"},
	"actions/crypt/asymmetric.go":         {"named", "param", "problem", "typo.OrList(possible)"},
	"actions/crypt/asymmetric_encrypt.go": {"limit"},
	"actions/crypt/asymmetric_sign.go":    {"other", "string(s.VerifyingScheme())"},
	"actions/crypt/ciphertext.go":         {"param", "reason"},
	"actions/crypt/encapsulation.go":      {"want"},
	"actions/crypt/encrypt.go":            {"reason"},
	"actions/crypt/export_target.go":      {"limit", "param"},
	"actions/crypt/password.go":           {"problem"},
	"actions/crypt/reencrypt.go":          {"name"},
	"actions/encryption_context.go":       {"name", "prefix", "problem.Reason"},
	"actions/key/import_token.go":         {"typo.OrList(wrappingSpecs())"},
	"actions/key/list_filters.go":         {"i", "problem"},
	"actions/key/protection.go":           {"c.KeyARN(crypto.KeyID{})"},
	"actions/key/tag.go":                  {"i", "limit", "problem"},
	"actions/key/tag_list.go":             {"i", "problem"},
	"actions/key/tag_params.go":           {"entry", "i", "limits.PerKey", "maxEntries", "name", "param", "problem"},
	"actions/key_ref.go":                  {"param"},
	"actions/param_check.go":              {"param", "reason", "spec.InvalidReason", "spec.Name"},
	"actions/params.go":                   {"name"},
	"actions/ram/handlers.go":             {"name"},
	"actions/ram/issuer.go":               {"source", "workload.ErrNewerCharacter.Error()", "workload.MaxAudiences"},
	"actions/ram/lock_out.go":             {"param", "peopleParam.Name", "workload.ErrNewerCharacter.Error()", "workload.MaxPeoplePerCall"},
	"actions/ram/policy_check.go":         {"name"},
	"actions/ram/trust.go":                {"claimsParam.Name", "workload.ErrNewerCharacter.Error()"},
	"actions/replicas/pair.go":            {"defaultKeyParam.Name", "keepKeysParam.Name", "regionParam.Name"},
	"internal/aws/arn.go":                 {"name"},
	"internal/aws/crypto.go":              {"keyField"},
	"internal/aws/input.go":               {"high", "kindNames[kind]", "limit", "low", "name", "reason", "strings.Clone(name)"},
	"internal/aws/names.go":               {"field", "reason"},
	"internal/aws/signing.go":             {"advice", "s.MuScheme().DigestBytes()"},
	"internal/aws/tags.go":                {"field", "high", "low"},
	"internal/wire/claim_missing.go":      {"name"},
	"internal/wire/claim_v1.go":           {"name"},
	"internal/wire/errors.go":             {"name", "problem", "reason"},
}

// The cause of a rejection goes into the audit log, so it must never quote the request. This test reads the source, and
// fails if a cause is built from a variable that is not in reviewedOperands.
func TestCausesHoldNothingFromTheRequest(t *testing.T) {
	files := parseAPISources(t)
	shared := map[string]bool{}
	for _, file := range files {
		for _, declaration := range file.Decls {
			if _, isFunction := declaration.(*ast.FuncDecl); !isFunction {
				addConstants(shared, declaration)
			}
		}
	}
	for path, file := range files {
		var variables []string
		for _, declaration := range file.Decls {
			local := map[string]bool{}
			addConstants(local, declaration)
			for _, operand := range causeOperands(declaration) {
				name := operand[strings.LastIndexByte(operand, '.')+1:]
				if !local[operand] && !shared[name] && !isProtocolConstant.MatchString(operand) {
					variables = append(variables, operand)
				}
			}
		}
		variables = slices.Compact(slices.Sorted(slices.Values(variables)))
		if !slices.Equal(variables, reviewedOperands[path]) {
			t.Errorf("the causes in %s are built from %#v, but %q were reviewed", path, variables, reviewedOperands[path])
		}
	}
}

// parseAPISources parses package api and the packages below it, without their tests. The map's keys are the files'
// paths, relative to cluster/api.
func parseAPISources(t *testing.T) map[string]*ast.File {
	files := map[string]*ast.File{}
	err := filepath.WalkDir("../..", func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return err
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		files[strings.TrimPrefix(filepath.ToSlash(path), "../../")] = file
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	for path := range reviewedOperands {
		if files[path] == nil {
			t.Errorf("the reviewed file %s does not exist", path)
		}
	}
	return files
}

// addConstants adds to a set the names of the constants that a syntax tree declares.
func addConstants(names map[string]bool, node ast.Node) {
	for n := range ast.Preorder(node) {
		if declaration, ok := n.(*ast.GenDecl); ok && declaration.Tok == token.CONST {
			for _, spec := range declaration.Specs {
				for _, name := range spec.(*ast.ValueSpec).Names {
					names[name.Name] = true
				}
			}
		}
	}
}

// causeOperands finds the calls in a syntax tree that give the audit log a cause for a rejection. It returns the source
// text of the operands that make up those causes.
func causeOperands(node ast.Node) (all []string) {
	for n := range ast.Preorder(node) {
		if call, ok := n.(*ast.CallExpr); ok {
			for _, position := range recordedArguments[calledName(call)] {
				all = append(all, operands(call.Args[position])...)
			}
		}
	}
	return all
}

// operands splits a concatenation or a formatting call into its operands, and omits literals.
func operands(e ast.Expr) (all []string) {
	switch e := e.(type) {
	case *ast.BasicLit:
		return nil
	case *ast.BinaryExpr:
		return append(operands(e.X), operands(e.Y)...)
	case *ast.CallExpr:
		if slices.Contains([]string{"Decimal", "Itoa", "Sprintf", "int64"}, calledName(e)) {
			for _, argument := range e.Args {
				all = append(all, operands(argument)...)
			}
			return all
		}
	}
	return []string{types.ExprString(e)}
}

func calledName(call *ast.CallExpr) string {
	switch function := call.Fun.(type) {
	case *ast.Ident:
		return function.Name
	case *ast.SelectorExpr:
		return function.Sel.Name
	}
	return ""
}

func TestCodesOfMalformedParametersHaveACauseWithoutTheValue(t *testing.T) {
	for _, code := range []string{
		protocol.CodeMalformedPolicyDocument, protocol.CodeUnsupportedProtectionLevel, protocol.CodeInvalidTimeStampFormat,
	} {
		cause := NewError(code, "secret").Cause
		if cause.Problem == "" || strings.Contains(cause.Parameter+cause.Problem, "secret") {
			t.Errorf("%s has the cause %+v; want a problem without the value", code, cause)
		}
	}
}
