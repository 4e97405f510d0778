package actions

import "meridian/cluster/api/wire"

// KMS returns the action table of the KMS API, for documents and tests. It is shared and never modified.
func KMS() []Action { return kmsActions }

// The indexes of the tables.
var (
	kmsByName      = byName(kmsActions)
	meridianByName = byName(meridianActions)
)

func byName(actions []Action) map[string]*Action {
	index := make(map[string]*Action, len(actions))
	for i := range actions {
		index[actions[i].Name] = &actions[i]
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
	case MeridianVersion:
		index = meridianByName
	default:
		return nil, wire.NewError(wire.CodeInvalidVersion, wire.Shorten(version), KMSVersion)
	}
	if action, ok := index[name]; ok {
		return action, nil
	}
	return nil, wire.NewError(wire.CodeInvalidActionNotFound, wire.Shorten(name), version)
}
