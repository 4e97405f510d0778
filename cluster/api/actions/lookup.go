package actions

import (
	"slices"

	"meridian/cluster/api/protocol"
	"meridian/cluster/api/wire"
)

// KMS returns the action table of the KMS API, and All those of all versions. They are shared and never modified.
func KMS() []Action { return kmsActions }
func All() []Action { return slices.Concat(kmsActions, ramActions, stsActions, meridianActions) }

// The indexes of the tables.
var (
	kmsByName      = byName(KMSVersion, kmsActions)
	ramByName      = byName(RAMVersion, ramActions)
	stsByName      = byName(STSVersion, stsActions)
	meridianByName = byName(MeridianVersion, meridianActions)
)

// byName also completes the entries.
func byName(version string, actions []Action) map[string]*Action {
	index := make(map[string]*Action, len(actions))
	for i := range actions {
		a := &actions[i]
		index[a.Name], a.Version, a.xmlRoot = a, version, "KMS"
		if version == RAMVersion || version == STSVersion {
			a.xmlRoot = a.Name + "Response"
		} else if a.Rows && a.Kind == KindCrypto {
			a.xmlRoot = ""
		}
		a.recorded = recordedOf(a)
		a.onKeysOnly = len(a.RAM) > 0 && !slices.ContainsFunc(a.RAM, func(p Permission) bool { return p.Resource != ResourceKey })
	}
	return index
}

// Lookup finds the action of a version. Both are case-sensitive. An unknown version and an unknown action of a
// known version have different codes: InvalidVersion, InvalidAction.NotFound.
func Lookup(version, name string) (*Action, *wire.Error) {
	var index map[string]*Action
	switch version {
	case KMSVersion:
		index = kmsByName
	case RAMVersion:
		index = ramByName
	case STSVersion:
		index = stsByName
	case MeridianVersion:
		index = meridianByName
	default:
		return nil, wire.NewError(protocol.CodeInvalidVersion, wire.Shorten(version), KMSVersion+" (KMS), "+RAMVersion+" (RAM), "+STSVersion+" (STS)")
	}
	if action, ok := index[name]; ok {
		return action, nil
	}
	return nil, wire.NewError(protocol.CodeInvalidActionNotFound, wire.Shorten(name), version)
}

// allActions is All for code that handlers call. The tables refer to the handlers, so a direct call would be an
// initialization cycle.
var allActions func() []Action

func init() { allActions = All }
