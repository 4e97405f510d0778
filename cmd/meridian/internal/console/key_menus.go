package console

import (
	"cmp"
	"slices"

	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/kms"
	"meridian/crypto"
)

// KeysMenu has the command that creates a key.
func (s shell) KeysMenu() menu {
	return s.menu("keys", newCall("Create a key", "key create").with("--alias", "alias/NAME", "--description", "TEXT"))
}

// KeyMenu has the commands that change a key's state and description.
func (s shell) KeyMenu(k kms.Key) menu {
	calls := s.disables(k)
	switch {
	case k.State == protocol.StatePendingDeletion, k.IsShared() && k.MultiRegion.LastOrder == "delete":
		return s.menu(keyName(k), append(calls, stateChange(k, "Cancel the deletion", "undelete")...)...)
	case k.State == protocol.StatePendingImport:
		load := newCall("Import the key material", "key import", k.ID).with("--in", "FILE")
		calls = append(calls, inHome(k.Pairing, load)...)
	case k.State == protocol.StateDisabled:
		calls = append(calls, stateChange(k, "Enable", "enable")...)
	}
	describe := newCall("Change the description", "key update", k.ID).with("--description", k.Description)
	if k.DeletionProtection == "Enabled" {
		unprotect := newCall("Remove the deletion protection", "key protect", k.ID).with("--off")
		calls = append(calls, inHome(k.Pairing, describe, unprotect)...)
	} else {
		calls = append(calls, inHome(k.Pairing, describe, newCall("Protect from deletion", "key protect", k.ID))...)
		calls = append(calls, stateChange(k, "Schedule the deletion", "delete")...)
	}
	return s.menu(keyName(k), calls...)
}

// disables returns the ways to disable a key, the widest first. Each is offered for as long as the key may serve in one
// of its regions. Only --everywhere needs the primary region to run.
func (s shell) disables(k kms.Key) (calls []call) {
	disable := newCall("Disable", "key disable", k.ID)
	survivor := s.survivorOf(k.Pairing) // This region's copy says nothing about the survivor's.
	mayServeElsewhere := k.IsShared() && !k.MultiRegion.IsBlocked() &&
		(k.State == protocol.StateEnabled || k.State == protocol.StateDisabled)
	if (mayServeElsewhere || survivor != "") && s.hasReplicas(k) {
		if primary := cmp.Or(survivor, k.MultiRegion.Primary); primary != "" {
			calls = append(calls, disable.labelled(" in all its regions").with("--everywhere").in(primary))
		}
	}
	if survivor != "" {
		calls = append(calls, disable.labelled(" in "+survivor).in(survivor))
	} else if mayServeElsewhere && k.Pairing.IsPaired() && !k.Pairing.Disabled {
		calls = append(calls, disable.labelled(" in both regions of its pair"))
	}
	if k.State != protocol.StateEnabled {
		return calls
	}
	if k.IsShared() {
		disable = disable.labelled(" in this region").with("--here")
	}
	return append(calls, disable)
}

// hasReplicas reports whether a key has a copy in another region, apart from the partner's copy of a paired key.
func (s shell) hasReplicas(k kms.Key) bool {
	if !k.IsShared() {
		return false
	}
	return !k.Pairing.IsPaired() || len(k.MultiRegion.Regions) > 2 || s.pair != nil && !k.MultiRegion.Has(s.pair.Partner)
}

// stateChange returns the forms of another change of state that a key allows, the widest first. A replicated key
// changes in one region, in its pair or, through its primary region, in all of them. A change is undone in the scope in
// which it was made.
func stateChange(k kms.Key, label, verb string) []call {
	form := func(scope string) call { return newCall(label+scope, "key "+verb, k.ID) }
	if !k.IsShared() {
		return []call{form("")}
	}
	regions := k.MultiRegion
	here := form(" in this region").with("--here")
	pair := form(" in both regions of its pair")
	var everywhere []call
	if regions.Primary != "" {
		everywhere = []call{form(" in all its regions").with("--everywhere").in(regions.Primary)}
	}
	switch {
	case verb == "enable" && regions.IsBlocked(),
		verb == "undelete" && regions.LastOrder == "delete",
		verb == "delete" && isPrimary(k):
		return everywhere
	case verb == "enable" && k.Pairing.IsPaired() && k.Pairing.Disabled:
		return inHome(k.Pairing, pair)
	case verb == "enable", verb == "undelete":
		return []call{here}
	}
	return append(everywhere, here)
}

func stateAllows(k kms.Key, action string) bool { return !protocol.StateForbids(k.State, action) }

// keyName returns a key's first alias, or else its id.
func keyName(k kms.Key) string {
	if len(k.Aliases) > 0 {
		return k.Aliases[0]
	}
	return k.ID
}

// isPrimary reports whether the region that described a key decides on its versions and replicas.
func isPrimary(k kms.Key) bool { return k.MultiRegion == nil || k.MultiRegion.Primary == k.Region }

// VersionsMenu has the commands that change a key's material.
func (s shell) VersionsMenu(k kms.Key) menu {
	var calls []call
	switch {
	case k.Origin == cli.OriginExternal && k.State == protocol.StatePendingImport:
		calls = append(calls, newCall("Import the key material", "key import", k.ID).with("--in", "FILE"))
	case k.Origin == cli.OriginExternal && k.DeletionProtection != "Enabled":
		calls = append(calls, newCall("Delete the imported material", "key delete-material", k.ID))
	case k.Origin == cli.OriginExternal: // it cannot rotate
	case !isPrimary(k) && !k.Pairing.IsPaired(): // a replica gets its versions from the primary region
	case stateAllows(k, protocol.ActionCreateKeyVersion) && crypto.AlgorithmOf(k.Spec).CanRotate():
		calls = append(calls, newCall("Add a version now", "key rotate", k.ID))
		if crypto.AlgorithmOf(k.Spec).CanAutoRotate() {
			calls = append(calls, newCall("Rotate automatically", "key rotate", k.ID).with("--every", "90d"))
		}
		if k.Rotation == "Enabled" {
			calls = append(calls, newCall("Stop rotating automatically", "key rotate", k.ID).with("--off"))
		}
	}
	return s.menu("versions", inHome(k.Pairing, calls...)...)
}

// AliasesMenu has the commands that change a key's aliases.
func (s shell) AliasesMenu(k kms.Key) menu {
	var calls []call
	if stateAllows(k, protocol.ActionCreateAlias) {
		calls = inHome(k.Pairing, newCall("Add an alias", "alias create", "alias/NAME", k.ID))
	}
	for _, alias := range k.Aliases {
		changes := []call{
			newCall("Point "+alias+" to another key", "alias retarget", alias, "KEY"),
			newCall("Delete "+alias, "alias delete", alias),
		}
		if alias != protocol.FirstAlias { // each region has its own
			changes = inHome(k.Pairing, changes...)
		}
		calls = append(calls, changes...)
	}
	return s.menu("aliases", calls...)
}

// TagsMenu has the commands that change a key's tags.
func (s shell) TagsMenu(k kms.Key, tags []kms.Tag) menu {
	if k.State == protocol.StatePendingDeletion {
		return menu{}
	}
	calls := []call{newCall("Set a tag", "key tag", k.ID, "NAME=VALUE")}
	for _, tag := range tags {
		calls = append(calls, newCall("Remove "+tag.Name, "key tag", k.ID).with("--remove", tag.Name))
	}
	return s.menu("tags", inHome(k.Pairing, calls...)...)
}

// ReplicasMenu has the commands that change a key's regions. pair has the regions of a paired key's pair.
func (s shell) ReplicasMenu(k kms.Key, pair []string) menu {
	regions := k.MultiRegion
	if !isPrimary(k) && k.Pairing.IsPaired() { // the overview has the commands of the pair
		return menu{}
	}
	if !isPrimary(k) {
		promote := newCall("Make this region the primary one", "key promote", k.ID)
		if regions.Primary == "" { // this region has been restored
			return s.menu("replicas", promote)
		}
		takeOver := newCall("Take over because "+regions.Primary+" is lost", "key promote", k.ID)
		return s.menu("replicas", promote, takeOver.with("--lost", regions.Primary))
	}
	var calls []call
	if stateAllows(k, protocol.ActionReplicateKey) {
		calls = append(calls, newCall("Add a replica", "key replica add", k.ID).with("--to", "REGION"))
	}
	if regions != nil {
		for _, region := range regions.Regions {
			if region != k.Region && !slices.Contains(pair, region) {
				calls = append(calls, newCall("Remove the replica in "+region, "key replica remove", k.ID, region))
			}
		}
	}
	return s.menu("replicas", calls...)
}

// KeyAccessMenu has the commands that change who may use a key.
func (s shell) KeyAccessMenu(k kms.Key) menu {
	if !stateAllows(k, protocol.ActionSetKeyPolicy) {
		return menu{}
	}
	create := newCall("Create a user who may encrypt and decrypt with this key", "user create", "USER")
	allow := "encrypt,decrypt"
	switch k.Usage {
	case crypto.UsageSign:
		create.label = "Create a user who may sign and verify with this key"
		allow = "sign,verify"
	case crypto.UsageMAC:
		create.label = "Create a user who may generate and verify MACs with this key"
		allow = "mac"
	case crypto.UsageKeyAgreement:
		create.label = "Create a user who may derive shared secrets with this key"
		allow = "key-agreement"
	case crypto.UsageEncapsulate:
		create.label = "Create a user who may encapsulate and decapsulate with this key"
		allow = "encapsulate,decapsulate"
	}
	calls := inHome(k.Pairing,
		newCall("Save the key's policy", "key policy get", k.ID).with("--out", "policy.json"),
		newCall("Store the edited policy", "key policy put", k.ID).with("--in", "policy.json"),
	)
	create = create.with("--key", k.ID, "--allow", allow, "--out", "USER.env")
	return s.menu("access to the key", append([]call{create}, calls...)...)
}
