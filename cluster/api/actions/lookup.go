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
	kmsByName      = byName(protocol.KMSVersion, kmsActions)
	ramByName      = byName(protocol.RAMVersion, ramActions)
	stsByName      = byName(protocol.STSVersion, stsActions)
	meridianByName = byName(protocol.MeridianVersion, meridianActions)
)

// byName also completes the entries.
func byName(version string, actions []Action) map[string]*Action {
	index := make(map[string]*Action, len(actions))
	for i := range actions {
		a := &actions[i]
		declared, found := protocol.LookupAction(version, a.Name)
		if !found {
			panic("actions: package protocol does not declare " + a.Name)
		}
		index[a.Name] = a
		a.Version = version
		a.Kind = declared.Kind
		a.Permissions = declared.Permissions
		a.xmlRoot = "KMS"
		if version == protocol.RAMVersion || version == protocol.STSVersion {
			a.xmlRoot = a.Name + "Response"
		} else if a.TakesRows && a.Kind == protocol.KindCrypto {
			a.xmlRoot = ""
		}
		a.auditedParams = auditedParamsOf(a)
		a.hasOnlyKeyPermissions = len(a.Permissions) > 0 && !slices.ContainsFunc(a.Permissions, func(p protocol.Permission) bool { return p.Resource != protocol.ResourceKey })
	}
	return index
}

// Lookup finds the action of a version. Both are case-sensitive. An unknown version and an unknown action of a
// known version have different codes: InvalidVersion, InvalidAction.NotFound.
func Lookup(version, name string) (*Action, *wire.Error) {
	var index map[string]*Action
	switch version {
	case protocol.KMSVersion:
		index = kmsByName
	case protocol.RAMVersion:
		index = ramByName
	case protocol.STSVersion:
		index = stsByName
	case protocol.MeridianVersion:
		index = meridianByName
	default:
		return nil, wire.NewError(protocol.CodeInvalidVersion, wire.Shorten(version), protocol.KMSVersion+" (KMS), "+protocol.RAMVersion+" (RAM), "+protocol.STSVersion+" (STS)")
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
