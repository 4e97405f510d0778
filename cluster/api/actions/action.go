package actions

import (
	"context"

	"meridian/cluster/api/protocol"
	"meridian/store"
)

// Action is one entry of the action table. It drives routing, the checks of the parameters, permission,
// the refusals by key state, metrics and documents; Handle does the rest. Entries are never modified.
type Action struct {
	Name    string
	Summary string
	Params  []ParamSpec
	Answers []Member // beside RequestId, which every answer has
	// Rows says that the action takes rows in the body, see package batch. A crypto action answers rows too.
	Rows bool
	// DryRun says that the action can be asked for everything but its work; Params has the parameter then.
	DryRun bool
	// Lasting says that the audit trail keeps it with the changes, although it is no write.
	Lasting bool
	// States are the codes with which a key in a given state is refused.
	States StateRule
	// Errors are the codes of this action's own, beside those that every action has.
	Errors []string
	// Handle finds the key, judges permission and state, does the work and appends the answer. It returns
	// nil, an *wire.Error, or an error of the region that apiError turns into one.
	Handle func(ctx context.Context, c *Call) error

	// These come from the action's entry in package protocol.
	Kind        protocol.Kind
	Permissions []protocol.Permission

	// These follow from the above, and from the table that it is in.
	Version, xmlRoot string
	onKeysOnly       bool
	recorded         []string
}

// Member is a member of an answer. Dots in Path are nested objects, [] a list, as the API's documents write it; Type is
// that of the JSON: a string, a timestamp or base64 is text.
type Member struct{ Path, Type, Note string }

// StateRule gives, for each state of a key, the error code with which the action is refused; empty: it works.
type StateRule struct {
	Disabled, PendingDeletion, PendingImport, Enabled string
}

// refusal returns the code with which a key in state s is refused, empty if it is not.
func (r StateRule) refusal(s store.KeyState) string {
	switch s {
	case store.Enabled:
		return r.Enabled
	case store.Disabled:
		return r.Disabled
	case store.PendingDeletion:
		return r.PendingDeletion
	case store.PendingImport:
		return r.PendingImport
	}
	return "InternalFailure"
}

// ParamType is the form of a parameter's value.
type ParamType uint8

const (
	// TypeString is UTF-8 text without control characters other than tab, CR and LF; Min and Max count characters.
	TypeString ParamType = iota
	// TypeInteger is decimal digits, at most 32 bits; Min and Max bound the value.
	TypeInteger
	// TypeLong is decimal digits, at most 63 bits; Min and Max bound the value.
	TypeLong
	// TypeBoolean is true or false in any case.
	TypeBoolean
	// TypeBase64 is the standard alphabet with padding and without line breaks; Min and Max count decoded bytes.
	TypeBase64
	// TypeBlob is a ciphertext blob in Base64; Max counts decoded bytes. The handler reads and measures it, so that
	// everything that is wrong with one has one text.
	TypeBlob
	// TypeJSON is JSON text; Max counts its bytes. The handler reads it.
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
	// TypeList is NAME.1, NAME.2 and so on, Max of them at the most. The handler reads them.
	TypeList
	// TypeStructList is NAME.1.FIELD, NAME.2.FIELD and so on, Max of them at the most. The handler reads them.
	TypeStructList
)

// ParamSpec says what one parameter of an action may be.
type ParamSpec struct {
	Name       string
	Type       ParamType
	Required   bool
	AllowEmpty bool     // a required parameter may be there with an empty value
	Alias      bool     // TypeKeyID: an alias is accepted
	Default    string   // what an absent value means
	Enum       []string // the only values allowed, if there are any
	Min, Max   int64    // in the unit of Type; Max 0: no upper bound here
	Marks      string   // TypeString: if there are any, it holds only these, and letters and digits of ASCII
	OrText     bool     // TypeBase64: what is none is a text that stands for itself
	Refused    string   // any value is refused with UnsupportedOperation, for this reason
	Unserved   string   // any value is refused with InvalidParameter, for this reason
	OnlyIf     string   // required and looked at only if this boolean parameter is true
	Unless     string   // ignored if this parameter has a value
	Note       string   // for the documents
}
