package aws

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"meridian/cluster/api/actions"
	"meridian/cluster/api/internal/wire"
	"meridian/cluster/protocol"
	"meridian/crypto"
	"meridian/crypto/strictjson"
)

// maxFields limits the fields of a request, and the fields or entries of any object or list in an action's response.
const maxFields = 128

// object holds the fields of a JSON object. They refer to buffers that are wiped after the request.
type object []strictjson.Field

// index returns the position of a field, or -1.
func (o object) index(name string) int {
	return slices.IndexFunc(o, func(f strictjson.Field) bool { return string(f.Name) == name })
}

// text returns the value of a field as described at [strictjson.Field], or "" if there is no such field.
func (o object) text(name string) string {
	at := o.index(name)
	if at >= 0 {
		return wire.UnsafeString(o[at].Value)
	}
	return ""
}

func (x *Exchange) parser() strictjson.Parser {
	return strictjson.Parser{Limit: maxFields, Buffer: x.call.Scratch}
}

// parseInput parses the body of a request. An empty body is an empty object.
func (x *Exchange) parseInput() object {
	body := x.request.Body
	if len(body) == 0 {
		return nil
	}
	if !utf8.Valid(body) {
		x.reject(wire.Malformed("the body is not UTF-8").WithCause("", "the body is not UTF-8"))
		return nil
	}
	fields, err := x.parser().Object(x.fields[:0], body)
	if err != nil {
		x.reject(wire.Malformed("the body must be a JSON object ("+err.Reason+", at byte "+
			actions.Decimal(int64(err.Offset))+")").WithCause("", "the body is not a JSON object"))
		return nil
	}
	x.fields = fields
	for i, field := range fields {
		name := wire.UnsafeString(field.Name)
		if object(fields).index(name) < i {
			x.reject(wire.Malformed("the field "+wire.Truncate(name)+" is given twice").
				WithCause("", "a field is given twice"))
		}
	}
	return fields
}

var kindNames = map[strictjson.Kind]string{
	strictjson.Boolean: "a boolean",
	strictjson.Number:  "a number",
	strictjson.String:  "a string",
	strictjson.Object:  "an object",
	strictjson.Array:   "a list",
}

// take removes a field from the input and returns its value, which is JSON text unless it is a string. found is false
// if the field is absent, null or of the wrong kind.
func (x *Exchange) take(name string, kind strictjson.Kind) (value string, found bool) {
	at := x.input.index(name)
	if at < 0 {
		return "", false
	}
	field := x.input[at]
	x.input = slices.Delete(x.input, at, at+1)
	if field.Kind != kind {
		if field.Kind != strictjson.Null {
			x.reject(wire.Malformed(name+" must be "+kindNames[kind]).WithCause(name, "it must be "+kindNames[kind]))
		}
		return "", false
	}
	return wire.UnsafeString(field.Value), true
}

// takeOr is like take, and returns fallback for an absent field.
func (x *Exchange) takeOr(name string, kind strictjson.Kind, fallback string) string {
	value, found := x.take(name, kind)
	if found {
		return value
	}
	return fallback
}

// takeRequired is like take for a field that must be present and not empty.
func (x *Exchange) takeRequired(name string, kind strictjson.Kind) string {
	value, _ := x.take(name, kind) // an absent field is empty
	if value == "" {
		x.reject(wire.Missing(name))
	}
	return value
}

// takeList takes an optional list that holds no secrets.
func takeList[Entry any](x *Exchange, name string) (entries []Entry) {
	text, found := x.take(name, strictjson.Array)
	if found && json.Unmarshal([]byte(text), &entries) != nil {
		x.reject(wire.Malformed("an entry of "+name+" has the wrong type").
			WithCause(name, "an entry has the wrong type"))
	}
	return entries
}

// passList is like takeList, and also makes the list the action's parameter of the same name.
func passList[Entry any](x *Exchange, name string) []Entry {
	if at := x.input.index(name); at >= 0 && x.input[at].Kind == strictjson.Array {
		x.set(name, x.input.text(name))
	}
	return takeList[Entry](x, name)
}

// set adds a parameter of the action.
func (x *Exchange) set(param, value string) {
	x.request.Params = append(x.request.Params, wire.Param{Name: param, Value: value})
}

// setFrom is like set for a parameter that stands for a field of another name.
func (x *Exchange) setFrom(field, param, value string) {
	x.rename(field, param)
	x.set(param, value)
}

// takeInteger takes an optional number and checks its range.
func (x *Exchange) takeInteger(name string, low, high, fallback int) int {
	text, found := x.take(name, strictjson.Number)
	if !found {
		return fallback
	}
	n, err := strconv.Atoi(text)
	if err != nil || n < low || n > high {
		x.reject(wire.Invalid(name, fmt.Sprintf("it must be an integer from %d to %d", low, high)))
		return fallback
	}
	return n
}

// pass makes a field, if it is present, the action's parameter of the same name. The action validates it.
func (x *Exchange) pass(name string, kind strictjson.Kind) (found bool) {
	value, found := x.take(name, kind)
	if found {
		x.set(name, value)
	}
	return found
}

// maxBlobBytes has the limits of the fields whose length the actions do not limit, or report as another error.
var maxBlobBytes = map[string]int{
	fieldCiphertext: crypto.MaxBlobBytes,
	fieldMAC:        6144,
	fieldPublicKey:  8192,
	"Signature":     6144,
}

// takeBlob takes a required field that holds bytes, and returns both its Base64 text and the bytes.
func (x *Exchange) takeBlob(name string) (text string, decoded []byte) {
	text = x.takeRequired(name, strictjson.String)
	decoded, ok := actions.DecodeBase64(x.call.Scratch(len(text)/4*3), text)
	if !ok {
		x.reject(wire.Malformed(name+" is not Base64").WithCause(name, actions.ReasonNotBase64))
	}
	if limit, isLimited := maxBlobBytes[name]; isLimited && len(decoded) > limit {
		x.reject(wire.Invalid(name, "it has more than "+strconv.Itoa(limit)+" bytes"))
	}
	return text, decoded
}

// passBlob makes a required field that holds bytes a parameter of the action. It checks the encoding, because Encrypt
// would take invalid Base64 as a text.
func (x *Exchange) passBlob(name, param string) (decoded []byte) {
	text, decoded := x.takeBlob(name)
	x.setFrom(name, param, text)
	return decoded
}

// takeActionAndVersion checks the two fields that Elixir's ExAws adds to every body.
func (x *Exchange) takeActionAndVersion() {
	if x.takeOr("Action", strictjson.String, x.name) != x.name {
		x.reject(wire.Invalid("Action", "it must name the same operation as the header "+headerTarget))
	}
	if x.takeOr("Version", strictjson.String, apiVersion) != apiVersion {
		x.reject(wire.Invalid("Version", "it must be "+apiVersion))
	}
}

// unsupportedFields gives the reasons for which fields of the AWS API are rejected.
var unsupportedFields = map[string]string{
	"GrantTokens":            reasonGrants,
	"MultiRegion":            reasonReplicas,
	"CustomKeyStoreId":       reasonKeyStores,
	fieldMaterialID:          reasonMaterials,
	"KeyMaterialDescription": reasonMaterials,
	"XksKeyId":               reasonKeyStores,
	"Recipient":              "attestation is not supported, and a plaintext response would defeat its purpose",
}

// rejectUnusedFields rejects the fields that the operation has not translated. A field may remain only if it is null,
// or if it is a known option that is switched off: false or an empty list, as some SDKs send by default.
func (x *Exchange) rejectUnusedFields() {
	for _, field := range x.input {
		name := wire.UnsafeString(field.Name)
		reason, isKnown := unsupportedFields[name]
		isOff := field.Kind == strictjson.Boolean && string(field.Value) == "false" || isEmpty(field)
		switch {
		case field.Kind == strictjson.Null, isKnown && isOff:
		case isKnown:
			x.reject(errUnsupported(name, reason).WithCause(strings.Clone(name), reason)) // the request is wiped
		default:
			x.reject(wire.InvalidName(name, "this request does not take such a field"))
		}
	}
}

// isEmpty reports whether a field is an empty list or object.
func isEmpty(field strictjson.Field) bool {
	isContainer := field.Kind == strictjson.Array || field.Kind == strictjson.Object
	return isContainer && len(bytes.TrimSpace(field.Value[1:len(field.Value)-1])) == 0
}

// errUnsupported rejects a feature of the AWS API by its name.
func errUnsupported(name, reason string) *wire.Error {
	failure := wire.NewError(protocol.CodeUnsupportedOperation)
	failure.Message = name + " is not supported: " + reason + "."
	return failure
}
