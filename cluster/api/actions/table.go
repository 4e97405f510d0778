package actions

import (
	"slices"

	"meridian/cluster/api/internal/wire"
	"meridian/cluster/protocol"
)

// Table holds the actions that a server serves. It is immutable and safe for concurrent use.
type Table struct {
	all       []Action
	byVersion map[string]map[string]*Action // by API version, then by name
}

// NewTable builds a table from groups of entries, and completes each entry from its declaration in package protocol.
// It panics if an entry is not declared there or occurs twice.
func NewTable(groups ...[]Action) *Table {
	entries := slices.Concat(groups...)
	t := &Table{byVersion: map[string]map[string]*Action{}}
	for _, declared := range protocol.Actions() {
		i := slices.IndexFunc(entries, func(a Action) bool {
			return a.Version == declared.Version && a.Name == declared.Name
		})
		if i >= 0 {
			t.all = append(t.all, completeAction(entries[i], declared))
			entries = slices.Delete(entries, i, i+1)
		}
	}
	if len(entries) > 0 {
		panic("actions: package protocol does not declare " + entries[0].Name + ", or it has two entries")
	}
	for i := range t.all {
		a := &t.all[i]
		if t.byVersion[a.Version] == nil {
			t.byVersion[a.Version] = map[string]*Action{}
		}
		t.byVersion[a.Version][a.Name] = a
	}
	for _, declared := range protocol.Actions() {
		byName := t.byVersion[declared.Version]
		batch := byName[declared.Name]
		if batch != nil {
			batch.Single = byName[declared.BatchOf]
		}
	}
	return t
}

// completeAction returns a with its declared and derived fields filled in.
func completeAction(a Action, declared protocol.Action) Action {
	a.Kind = declared.Kind
	a.Permissions = declared.Permissions
	a.States = protocol.StateRuleOf(a.Name)
	switch {
	case a.Version == protocol.RAMVersion || a.Version == protocol.STSVersion:
		a.xmlRoot = a.Name + "Response"
	case a.TakesRows && a.Kind == protocol.KindCrypto:
		a.xmlRoot = ""
	default:
		a.xmlRoot = "KMS"
	}
	a.auditedParams = auditedParamsOf(&a)
	isNonKey := func(p protocol.Permission) bool { return p.Resource != protocol.ResourceKey }
	a.hasOnlyKeyPermissions = len(a.Permissions) > 0 && !slices.ContainsFunc(a.Permissions, isNonKey)
	return a
}

// All returns a shallow copy of all entries, in the order in which package protocol declares them.
func (t *Table) All() []Action { return slices.Clone(t.all) }

// OfVersion is like All for the entries of one API version.
func (t *Table) OfVersion(version string) []Action {
	return slices.DeleteFunc(t.All(), func(a Action) bool { return a.Version != version })
}

// Lookup finds an action by its API version and name, which are case-sensitive. It fails with InvalidVersion for an
// unknown version, and with InvalidAction.NotFound for an unknown action of a known version. That error names any
// other version that has the action.
func (t *Table) Lookup(version, name string) (*Action, *wire.Error) {
	byName, ok := t.byVersion[version]
	if !ok {
		known := protocol.KMSVersion + " (KMS), " + protocol.RAMVersion + " (RAM), " + protocol.STSVersion + " (STS)"
		return nil, wire.NewError(protocol.CodeInvalidVersion, wire.Truncate(version), known)
	}
	if action, ok := byName[name]; ok {
		return action, nil
	}
	failure := wire.NewError(protocol.CodeInvalidActionNotFound, wire.Truncate(name), version)
	for i := range t.all {
		if t.all[i].Name == name {
			failure.Message += " API version " + t.all[i].Version + " has it."
		}
	}
	return nil, failure
}
