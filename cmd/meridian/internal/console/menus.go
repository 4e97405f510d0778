package console

import (
	"cmp"
	"strings"

	"meridian/cluster/api/protocol"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/keyinfo"
	"meridian/cmd/meridian/internal/ramclient"
	"meridian/cmd/meridian/internal/regionstatus"
)

// NodesMenu has the commands that change the members of a region.
func (s shell) NodesMenu(nodes []regionstatus.Node) menu {
	calls := []call{newCall("Add a node: get a join token", "cluster token")}
	for _, n := range nodes {
		if n.Role == "leader" {
			calls = append(calls, newCall("Move the leadership away from "+n.ID, "cluster transfer-leader"))
		}
	}
	for _, n := range nodes {
		if n.ID != n.Address { // A probe names a node that did not respond by its endpoint.
			calls = append(calls, newCall("Remove "+n.ID, "cluster remove", n.ID))
		}
	}
	return s.menu("the nodes", calls...)
}

// BackupsMenu has the command that makes a backup.
func (s shell) BackupsMenu() menu {
	return s.menu("backups", newCall("Make a backup now", "backup save", "FILE"))
}

// CertificatesMenu has the command that renews certificates.
func (s shell) CertificatesMenu(nodes []regionstatus.Node) menu {
	var calls []call
	for _, n := range nodes {
		calls = append(calls, newCall("Renew the certificates of "+n.ID, "cluster renew", n.ID))
	}
	return s.menu("certificates", calls...)
}

// HoldersMenu has the commands that change who opens the keyring.
func (s shell) HoldersMenu(holders []protocol.KeyHolder) menu {
	calls := []call{
		newCall("Rotate the keyring and the node keys", "seal rotate"),
		newCall("Add a recovery key", "seal add", "NAME", "FILE"),
	}
	for _, h := range holders {
		if h.Kind != protocol.HolderNode {
			calls = append(calls, newCall("Remove "+h.Name, "seal remove", h.Name).with("--keep", "FILE"))
		}
	}
	return s.menu("key holders", calls...)
}

// LinksMenu has the commands that change the regions that a region trusts.
func (s shell) LinksMenu(trust *cli.Trust) menu {
	calls := []call{
		newCall("Link with the region that FILE describes", "region trust", "FILE").with("--both", "--replicas"),
	}
	for _, other := range cmp.Or(trust, new(cli.Trust)).Trusted {
		calls = append(calls, newCall("Stop trusting "+other.ID, "region untrust", other.ID))
	}
	return s.menu("links", calls...)
}

// KeysMenu has the command that creates a key.
func (s shell) KeysMenu() menu {
	return s.menu("keys", newCall("Create a key", "key create").with("--alias", "alias/NAME", "--description", "TEXT"))
}

// KeyMenu has the commands that change a key's state and description.
func (s shell) KeyMenu(k cli.Key) menu {
	var calls []call
	addStateChange := func(label, subcommand string) {
		if !k.IsShared() {
			calls = append(calls, newCall(label, subcommand, k.ID))
			return
		}
		calls = append(calls, newCall(label+" in this region", subcommand, k.ID).with("--here"))
		if isPrimary(k) {
			calls = append(calls, newCall(label+" in all its regions", subcommand, k.ID).with("--everywhere"))
		}
	}
	switch k.State {
	case "PendingDeletion":
		addStateChange("Cancel the deletion", "key undelete")
		return s.menu(keyName(k), calls...)
	case "PendingImport":
		calls = append(calls, newCall("Import the key material", "key import", k.ID).with("--in", "FILE"))
	case "Disabled":
		addStateChange("Enable", "key enable")
	default:
		addStateChange("Disable", "key disable")
	}
	calls = append(calls, newCall("Change the description", "key update", k.ID).with("--description", k.Description))
	if k.DeletionProtection == "Enabled" {
		calls = append(calls, newCall("Remove the deletion protection", "key protect", k.ID).with("--off"))
	} else {
		calls = append(calls, newCall("Protect from deletion", "key protect", k.ID))
		addStateChange("Schedule the deletion", "key delete")
	}
	return s.menu(keyName(k), calls...)
}

// keyName returns a key's first alias, or else its id.
func keyName(k cli.Key) string {
	if len(k.Aliases) > 0 {
		return k.Aliases[0]
	}
	return k.ID
}

// isPrimary reports whether the region that described a key decides on its versions and replicas.
func isPrimary(k cli.Key) bool { return k.MultiRegion == nil || k.MultiRegion.Primary == k.Region }

// VersionsMenu has the commands that change a key's material.
func (s shell) VersionsMenu(k cli.Key) menu {
	var calls []call
	switch {
	case k.Origin == cli.OriginExternal && k.State == "PendingImport":
		calls = append(calls, newCall("Import the key material", "key import", k.ID).with("--in", "FILE"))
	case k.Origin == cli.OriginExternal:
		calls = append(calls, newCall("Delete the imported material", "key delete-material", k.ID))
	case isPrimary(k) && k.State == "Enabled":
		calls = append(calls, newCall("Add a version now", "key rotate", k.ID))
		if strings.HasPrefix(k.Spec, "Aliyun_") { // only symmetric keys rotate automatically
			calls = append(calls, newCall("Rotate automatically", "key rotate", k.ID).with("--every", "90d"))
		}
		if k.Rotation == "Enabled" {
			calls = append(calls, newCall("Stop rotating automatically", "key rotate", k.ID).with("--off"))
		}
	}
	return s.menu("versions", calls...)
}

// AliasesMenu has the commands that change a key's aliases.
func (s shell) AliasesMenu(k cli.Key) menu {
	calls := []call{newCall("Add an alias", "alias create", "alias/NAME", k.ID)}
	for _, alias := range k.Aliases {
		calls = append(calls,
			newCall("Point "+alias+" to another key", "alias retarget", alias, "KEY"),
			newCall("Delete "+alias, "alias delete", alias),
		)
	}
	return s.menu("aliases", calls...)
}

// TagsMenu has the commands that change a key's tags.
func (s shell) TagsMenu(k cli.Key, tags []keyinfo.Tag) menu {
	calls := []call{newCall("Set a tag", "key tag", k.ID, "NAME=VALUE")}
	for _, tag := range tags {
		calls = append(calls, newCall("Remove "+tag.Name, "key tag", k.ID).with("--remove", tag.Name))
	}
	return s.menu("tags", calls...)
}

// ReplicasMenu has the commands that change a key's regions.
func (s shell) ReplicasMenu(k cli.Key) menu {
	regions := k.MultiRegion
	if !isPrimary(k) {
		promote := newCall("Make this region the primary one", "key promote", k.ID)
		if regions.Primary == "" { // this region has been restored
			return s.menu("replicas", promote)
		}
		takeOver := newCall("Take over because "+regions.Primary+" is lost", "key promote", k.ID)
		return s.menu("replicas", promote, takeOver.with("--lost", regions.Primary))
	}
	calls := []call{newCall("Add a replica", "key replica add", k.ID).with("--to", "REGION")}
	if regions != nil {
		for _, region := range regions.Regions {
			if region != k.Region {
				calls = append(calls, newCall("Remove the replica in "+region, "key replica remove", k.ID, region))
			}
		}
	}
	return s.menu("replicas", calls...)
}

// KeyAccessMenu has the commands that change who may use a key.
func (s shell) KeyAccessMenu(k cli.Key) menu {
	create := newCall("Create a user who may encrypt and decrypt with this key", "user create", "USER")
	allow := "encrypt,decrypt"
	if k.Usage == "SIGN/VERIFY" {
		create.label = "Create a user who may sign and verify with this key"
		allow = "sign,verify"
	}
	return s.menu("access to the key",
		create.with("--key", k.ID, "--allow", allow).intoSecret("USER.env"),
		newCall("Save the key's policy", "key policy get", k.ID).into("policy.json"),
		newCall("Store the edited policy", "key policy put", k.ID).with("--in", "policy.json"),
	)
}

// UsersMenu has the commands that create users.
func (s shell) UsersMenu() menu {
	return s.menu("users",
		newCall("Create a user for an application", "user create", "USER").
			with("--key", "alias/NAME", "--allow", "encrypt,decrypt").intoSecret("USER.env"),
		newCall("Create a user for the console", "user create", "USER").
			with("--policy", "MeridianViewerAccess").intoSecret("USER.env"),
	)
}

// UserMenu has the commands that change a user, its access keys and its policies.
func (s shell) UserMenu(u ramclient.UserAccess) menu {
	calls := []call{newCall("Create an access key", "ak create", u.Name).intoSecret("next.env")}
	for _, k := range u.AccessKeys {
		if k.Status == "Active" {
			calls = append(calls, newCall("Disable the access key "+k.ID, "ak disable", k.ID).with("--user", u.Name))
		} else {
			calls = append(calls,
				newCall("Enable the access key "+k.ID, "ak enable", k.ID).with("--user", u.Name),
				newCall("Delete the access key "+k.ID, "ak delete", k.ID).with("--user", u.Name),
			)
		}
	}
	calls = append(calls, newCall("Attach a policy", "policy attach", "POLICY", u.Name))
	for _, p := range u.Policies {
		calls = append(calls, newCall("Detach "+p.Name, "policy detach", p.Name, u.Name))
	}
	if u.Status == "Active" {
		calls = append(calls, newCall("Disable the user", "user disable", u.Name))
	} else {
		calls = append(calls, newCall("Enable the user", "user enable", u.Name))
	}
	calls = append(calls, newCall("Limit its symmetric calls per second", "user limit", u.Name).with("--symmetric", "1000"))
	calls = append(calls, newCall("Delete the user", "user delete", u.Name))
	return s.menu(u.Name, calls...)
}

// PoliciesMenu has the commands that concern all custom policies.
func (s shell) PoliciesMenu() menu {
	return s.menu("policies",
		newCall("Create a policy", "policy put", "POLICY").with("--in", "policy.json"),
		newCall("Lint all policies, including those of keys", "policy check"),
	)
}

// PolicyMenu has the commands that change a policy.
func (s shell) PolicyMenu(p ramclient.PolicySummary) menu {
	attach := newCall("Attach it to a user", "policy attach", p.Name, "USER")
	if p.Type == ramclient.PolicyTypeSystem {
		return s.menu(p.Name, attach)
	}
	return s.menu(p.Name,
		newCall("Save the document", "policy get", p.Name).into("policy.json"),
		newCall("Store the edited document", "policy put", p.Name).with("--in", "policy.json"),
		attach,
		newCall("Delete the policy", "policy delete", p.Name),
	)
}
