package actions

import (
	"context"

	"meridian/cluster/protocol"
)

// Action is an entry of the action table. The entry drives routing, parameter validation, authorization, the check of
// the key's state, metrics and docs/api.md; Handle does the rest. An entry is never modified once it is in a [Table].
type Action struct {
	// Version and Name identify the action's declaration in package protocol.
	Version        string
	Name           string
	Summary        string // for docs/api.md
	Params         []ParamSpec
	ResponseFields []ResponseField // in addition to RequestId, which every response has
	// TakesRows is set if the request body holds rows (see package rows). A crypto action then responds with rows too.
	TakesRows bool
	// DryRun is set if the action supports dry runs. Params must then include DryRunParam.
	DryRun bool
	// AuditAsChange makes the audit log keep the action's records among the changes, although it is not a write.
	AuditAsChange bool
	// Errors lists the error codes that are specific to this action.
	Errors []string
	// Handle finds the key, checks the permission on it and its state, does the work and writes the response fields. It
	// returns nil, a *wire.Error, or a backend error that ToAPIError can translate.
	Handle func(ctx context.Context, c *Call) error
	// Authorize makes the checks of the caller that Handle makes, for [Call.CheckPermissions].
	// A write needs it unless Handle checks at most the first of Permissions, on the key that KeyId names.
	Authorize func(ctx context.Context, c *Call) error
	// OnlyDisables, unless nil, reports whether a request does nothing but take a key, a user or a credential out of
	// use. A paired region accepts such a request under either name and whatever its date, although it may be a replay.
	OnlyDisables func(c *Call) bool

	// NewTable copies these fields from the declaration in package protocol.
	Kind        protocol.Kind
	Permissions []protocol.Permission
	States      protocol.StateRule

	// NewTable derives these fields from the others.
	Single                *Action  // the action that a batch action runs for each item; see BatchOf
	xmlRoot               string   // root element of an XML response; empty if the response holds rows
	hasOnlyKeyPermissions bool     // all permissions are on keys, so the handler checks all of them
	auditedParams         []string // parameters whose values go into the audit record
}

// ResponseField documents a field of a response. In Path, a dot separates nested objects and [] marks a list. Type is
// the JSON type; "timestamp" and "base64" are strings in that format.
type ResponseField struct{ Path, Type, Note string }

// ParamType is the form of a parameter's value.
type ParamType uint8

const (
	// TypeString is UTF-8 text without control characters other than tab, CR and LF. Max counts characters, and Min is
	// not checked.
	TypeString ParamType = iota
	// TypeInteger is decimal digits, at most 32 bits; Min and Max bound the value.
	TypeInteger
	// TypeLong is decimal digits, at most 63 bits; Min and Max bound the value.
	TypeLong
	// TypeBoolean is true or false in any case.
	TypeBoolean
	// TypeBase64 is the standard alphabet with padding and without line breaks; Min and Max count decoded bytes.
	TypeBase64
	// TypeBlob is a ciphertext in Base64, which may be followed by a line end; Max counts decoded bytes. The handler
	// decodes it and checks its length, so that every invalid ciphertext gets the same message.
	TypeBlob
	// TypeJSON is JSON text; Max counts its bytes. The handler parses it.
	TypeJSON
	// TypeContext is an encryption context: a JSON object of at most Max bytes, or flattened NAME.key=value parameters.
	TypeContext
	// TypeDuration is digits and one of d, h, m, s; Min and Max count seconds.
	TypeDuration
	// TypeKeyID is a key id or key ARN and, where Alias is set, an alias or alias ARN.
	TypeKeyID
	// TypeAliasName is alias/NAME.
	TypeAliasName
	// TypeVersionID is the id of a key version, a UUID in lower case.
	TypeVersionID
	// TypeList is NAME.1, NAME.2 and so on, with at most Max entries. The handler parses them.
	TypeList
	// TypeStructList is NAME.1.FIELD, NAME.2.FIELD and so on, with at most Max entries. The handler parses them.
	TypeStructList
)

// ParamSpec describes the valid values of one parameter of an action.
type ParamSpec struct {
	Name              string
	Type              ParamType
	Required          bool
	AllowEmpty        bool     // a required parameter may be sent with an empty value
	Alias             bool     // TypeKeyID: an alias is accepted
	Default           string   // the value if the parameter is absent or empty
	Enum              []string // if not empty, the only values allowed
	Min, Max          int64    // in the unit of Type; a Max of 0 sets no upper bound
	Punctuation       string   // TypeString: if set, only these and ASCII letters and digits are allowed
	AllowText         bool     // TypeBase64: a value that is not Base64 is taken literally
	UnsupportedReason string   // if set, a value other than empty JSON fails with UnsupportedOperation and this reason
	InvalidReason     string   // if set, any value fails with InvalidParameter and this reason
	OnlyIf            string   // the parameter is ignored unless this boolean parameter is true
	Unless            string   // the parameter is ignored if this other parameter has a value
	Note              string   // for docs/api.md
}
