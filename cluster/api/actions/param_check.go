package actions

import (
	"cmp"
	"encoding/binary"
	"encoding/json"
	"errors"
	"math"
	"slices"
	"strings"

	"meridian/cluster/api/internal/wire"
	"meridian/cluster/protocol"
	"meridian/crypto"
	"meridian/store/typo"
)

// Reasons for rejecting a parameter that several actions share.
const (
	ReasonNotFIPS = "it is not supported in FIPS-only mode"
	ReasonIsAlias = "it must be a key id or key ARN, not an alias"
)

// ErrUnavailableSpec rejects the key spec in param, for which [crypto.Algorithm.Available] has failed.
func ErrUnavailableSpec(param string, a crypto.Algorithm) *wire.Error {
	reason := ReasonNotFIPS
	if errors.Is(a.Available(), crypto.ErrNotInBuild) {
		reason = "it is not in the FIPS 140-3 module of this node's build"
	}
	return wire.InvalidQuoting(param, a.Spec()+strings.TrimPrefix(reason, "it"), reason)
}

// CheckParams validates a request's parameters against the action's specs: presence, type, limits and enumerations. It
// returns nil, MissingParameter, InvalidParameter, UnsupportedOperation or Unsupported.Alias. For a dry run,
// ValidationError replaces the first two. Unknown parameters, and those in except, are ignored.
func CheckParams(a *Action, p wire.Params, except ...string) *wire.Error {
	for i := range a.Params {
		if slices.Contains(except, a.Params[i].Name) {
			continue
		}
		if err := checkParam(a, &a.Params[i], p); err != nil {
			return AsDryRunError(a, p, err)
		}
	}
	return nil
}

// checkParam checks one parameter of a request.
func checkParam(a *Action, spec *ParamSpec, p wire.Params) *wire.Error {
	switchedOff := spec.OnlyIf != "" && !IsTrue(p.Value(spec.OnlyIf))
	overridden := spec.Unless != "" && p.Value(spec.Unless) != ""
	if switchedOff || overridden {
		return nil
	}
	value, sent := p.Get(spec.Name)
	if value == "" {
		switch {
		case spec.Type == TypeContext:
			return nil // may be flattened; parsed once, by the handler
		case spec.Type == TypeList || spec.Type == TypeStructList:
			if spec.Required && len(p.Prefix(spec.Name+".")) == 0 {
				return wire.Missing(spec.Name + ".1")
			}
			return nil
		case spec.Required && !(sent && spec.AllowEmpty):
			return wire.Missing(spec.Name)
		}
		return nil
	}
	if spec.UnsupportedReason != "" {
		if spec.Type == TypeJSON && isEmptyJSON(value) { // some SDKs send that for an unset field
			return nil
		}
		return wire.NewError(protocol.CodeUnsupportedOperation, a.Name, spec.UnsupportedReason).
			WithCause(spec.Name, "it is not supported")
	}
	if spec.InvalidReason != "" {
		return wire.Invalid(spec.Name, spec.InvalidReason)
	}
	if reason := ValueProblem(spec, value); reason != "" {
		return errInvalidValue(a, spec, value, reason)
	}
	if spec.Type == TypeKeyID && !spec.Alias && isAlias(value) {
		return wire.NewError(protocol.CodeUnsupportedAlias, a.Name).WithCause(spec.Name, ReasonIsAlias)
	}
	return nil
}

// ValueProblem returns why a value does not satisfy spec, or "" if it does. If spec has an Enum, only that is checked.
// Base64 and JSON values are checked at most for their length, and blobs not at all. The reason never quotes the value,
// which may be a secret.
func ValueProblem(spec *ParamSpec, value string) string {
	if len(spec.Enum) > 0 {
		if slices.Contains(spec.Enum, value) {
			return ""
		}
		return "it must be " + typo.OrList(spec.Enum)
	}
	switch spec.Type {
	case TypeString:
		return cmp.Or(charactersProblem(spec, value), TextProblem(value, spec.Max))
	case TypeInteger:
		return IntegerProblem(value, spec.Min, spec.Max, math.MaxInt32)
	case TypeLong:
		return IntegerProblem(value, spec.Min, spec.Max, math.MaxInt64)
	case TypeBoolean:
		if !IsTrue(value) && !strings.EqualFold(value, "false") {
			return "it must be true or false"
		}
	case TypeBase64:
		if spec.AllowText {
			return "" // the handler finds out whether it is Base64 or text
		}
		return base64Problem(value, spec.Min, spec.Max)
	case TypeJSON, TypeContext:
		return lengthProblem(len(value), spec.Max, "bytes")
	case TypeDuration:
		return durationProblem(value, spec.Min, spec.Max)
	case TypeKeyID:
		return TextProblem(value, MaxKeyIDChars)
	case TypeAliasName:
		return aliasNameProblem(value)
	case TypeVersionID:
		if id, ok := crypto.ParseVersionID(value); !ok || id.String() != value {
			return "it must be a lower-case UUID"
		}
	case TypeList, TypeStructList:
		return "it is a list: send " + spec.Name + ".1 and so on"
	}
	return ""
}

// MaxKeyIDChars bounds a key ID, ARN or alias. The longest valid form is the ARN of the longest alias. A longer value
// cannot name a key, and should not be echoed in a response.
const MaxKeyIDChars = 1024

// TextProblem returns why a string is invalid, or "". It rejects control characters other than tab, CR and LF, code
// points that XML cannot represent, and more than limit characters (0 for no limit).
func TextProblem(value string, limit int64) string {
	chars := printablePrefixLen(value)
	for _, r := range value[chars:] {
		chars++
		if r < ' ' && r != '\t' && r != '\r' && r != '\n' || r == 0x7f || r == 0xfffe || r == 0xffff {
			return "it contains a control character"
		}
	}
	return lengthProblem(chars, limit, "characters")
}

// printablePrefixLen returns a number of bytes at the start of text that are printable ASCII. It tests eight at a time.
func printablePrefixLen(text string) (n int) {
	const ones, highs = 0x0101010101010101, 0x8080808080808080
	for ; n+8 <= len(text); n += 8 {
		w := binary.LittleEndian.Uint64(wire.UnsafeBytes(text)[n:])
		// Subtracting a space sets the high bit of a control character, and adding one sets that of DEL.
		if (w|(w-ones*' ')|(w+ones))&highs != 0 {
			break
		}
	}
	return n
}

// lengthProblem returns the reason for rejecting a length n above limit, or "" if n is allowed. A limit of 0 allows any
// length.
func lengthProblem(n int, limit int64, unit string) string {
	if limit > 0 && int64(n) > limit {
		return "it has more than " + Decimal(limit) + " " + unit
	}
	return ""
}

// aliasNameProblem returns why an alias name is invalid, or "". The name must match ^alias/[A-Za-z0-9_/-]{1,255}$ and
// must not start with alias/acs.
func aliasNameProblem(value string) string {
	if !IsAliasName(value) {
		return "it must be alias/ followed by 1 to 255 characters from A-Z a-z 0-9 _ / -"
	}
	if strings.HasPrefix(value, AliasPrefix+"acs") {
		return "names that start with alias/acs are reserved"
	}
	return ""
}

// IsTrue reports whether a boolean parameter's value is "true", ignoring case.
func IsTrue(value string) bool { return strings.EqualFold(value, "true") }

// charactersProblem returns why a value violates ParamSpec.Punctuation, or "".
func charactersProblem(spec *ParamSpec, value string) string {
	const lettersAndDigits = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"
	if spec.Punctuation != "" && strings.Trim(value, lettersAndDigits+spec.Punctuation) != "" {
		return "it may contain only letters, digits and " + spec.Punctuation
	}
	return ""
}

// errInvalidValue rejects a parameter's value. It uses RAM's specific code, such as InvalidParameter.UserName.Length,
// if the action lists that code.
func errInvalidValue(a *Action, spec *ParamSpec, value, reason string) *wire.Error {
	e := wire.Invalid(spec.Name, reason)
	code := protocol.CodeInvalidParameter + "." + spec.Name
	switch {
	case charactersProblem(spec, value) != "":
		code += ".InvalidChars"
	case spec.Max > 0 && int64(len(value)) > spec.Max:
		code += ".Length"
	}
	if slices.Contains(a.Errors, code) {
		e.Code = code
	}
	return e
}

// isEmptyJSON reports whether text is JSON's null or an object without fields.
func isEmptyJSON(text string) bool {
	var fields map[string]json.RawMessage
	return json.Unmarshal([]byte(text), &fields) == nil && len(fields) == 0
}
