package console

import (
	"cmp"

	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/kms"
	"meridian/cmd/meridian/internal/regionstatus"
)

// NodesMenu has the commands that change the members of a region. They all need a leader.
func (s shell) NodesMenu(status regionstatus.Status) menu {
	// A probe of a serving region's endpoints finds neither its voters nor its leader.
	if status.Leader == "" && (status.Voters > 0 || status.State == regionstatus.StateUnavailable) {
		return menu{}
	}
	calls := []call{newCall("Add a node: get a join token", "cluster token")}
	if len(status.Nodes) == 1 {
		return s.menu("the nodes", calls...)
	}
	calls = append(calls, newCall("Move the leadership to another node", "cluster transfer-leader"))
	for _, n := range status.Nodes {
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

// CertificatesMenu has the commands that renew the certificates which the region issues.
func (s shell) CertificatesMenu(nodes []regionstatus.Node) menu {
	var calls []call
	for _, n := range nodes {
		if c := n.Certificates; c != nil && (c.Node.Renews || c.API.Renews) {
			calls = append(calls, newCall("Renew the certificates of "+n.ID, "cluster renew", n.ID))
		}
	}
	return s.menu("certificates", calls...)
}

// HoldersMenu has the commands that change who opens the keyring.
func (s shell) HoldersMenu(holders []protocol.KeyHolder, isOnHost bool) menu {
	add := newCall("Add a recovery key", "seal add", "NAME", "FILE")
	if !isOnHost {
		add = newCall("Add a recovery key, authorized by the key file HOLDER", "seal add", "NAME", "FILE").
			with("--holder", "HOLDER")
	}
	calls := []call{newCall("Rotate the keyring and the node keys", "seal rotate"), add}
	for _, h := range holders {
		if h.Kind != protocol.HolderNode {
			calls = append(calls, newCall("Remove "+h.Name, "seal remove", h.Name).with("--keep", "FILE"))
		}
	}
	return s.menu("key holders", calls...)
}

// PairMenu has the commands that change a region's part in its pair. They all need a leader.
func (s shell) PairMenu(pair *regionstatus.Pair) menu {
	if !pair.Compared {
		return menu{}
	}
	var calls []call
	if h := pair.RunningHandover(); h.CanCancel() {
		calls = append(calls, newCall("Cancel the handover", "region handover", "FILE").with("--cancel"))
	} else if pair.Ready && !h.IsRunning() {
		handOver := newCall("Hand over to "+pair.Partner+", which FILE describes", "region handover", "FILE")
		calls = append(calls, handOver.with("--to", pair.Partner))
	}
	if pair.AdvisesTakeover() {
		takeOver := newCall("Take over because "+pair.Partner+" is lost", "region takeover")
		calls = append(calls, takeOver.with("--lost", pair.Partner))
	}
	if !pair.IsConnected() && !pair.RejectsUsers() { // such a region is the one that has to be brought back
		calls = append(calls, newCall("Bring back "+pair.Partner+", which FILE describes", "region rejoin", "FILE"))
	}
	return s.menu("the pair", append(calls, newCall("End the pair", "region unpair", pair.Partner))...)
}

// LinksMenu has the commands that change the regions that a region trusts.
func (s shell) LinksMenu(trust *kms.Trust) menu {
	calls := []call{
		newCall("Link with the region that FILE describes", "region trust", "FILE").with("--both", "--replicas", "--create-user"),
	}
	for _, other := range cmp.Or(trust, new(kms.Trust)).Trusted {
		if other.ID != trust.Partner { // the pair has to end first
			calls = append(calls, newCall("Stop trusting "+other.ID, "region untrust", other.ID))
		}
	}
	return s.menu("links", calls...)
}

// UsersMenu has the commands that create users.
func (s shell) UsersMenu() menu {
	return s.menu("users",
		newCall("Create a user for an application", "user create", "USER").
			with("--key", "alias/NAME", "--allow", "encrypt,decrypt", "--out", "USER.env"),
		newCall("Create a user for the console", "user create", "USER").
			with("--policy", "MeridianViewerAccess", "--out", "USER.env"),
	)
}

// UserMenu has the commands that change a user, its access keys, its trusts and its policies. Either region of a pair
// can disable and end sessions, so those commands also work while the home is down.
func (s shell) UserMenu(u kms.UserAccess) menu {
	var calls []call
	addInHome := func(changes ...call) { calls = append(calls, inHome(u.Pairing, changes...)...) }
	addRevocation := func(c call, isNeededHere bool) {
		if survivor := s.survivorOf(u.Pairing); survivor != "" { // This region's copy says nothing about the survivor's.
			calls = append(calls, c.labelled(" in "+survivor).in(survivor))
			c = c.labelled(" in this region")
		}
		if isNeededHere {
			calls = append(calls, c)
		}
	}
	addInHome(newCall("Create an access key", "ak create", u.Name).with("--out", u.Name+".next.env"))
	for _, k := range u.AccessKeys {
		disable := newCall("Disable the access key "+k.ID, "ak disable", k.ID).with("--user", u.Name)
		addRevocation(disable, k.Status == "Active")
		if k.Status != "Active" {
			addInHome(
				newCall("Enable the access key "+k.ID, "ak enable", k.ID).with("--user", u.Name),
				newCall("Delete the access key "+k.ID, "ak delete", k.ID).with("--user", u.Name),
			)
		}
	}
	addInHome(newCall("Trust a workload", "user trust add", u.Name).with("--issuer", "NAME", "--subject", "SUBJECT"))
	for _, subject := range u.TrustedSubjects {
		addInHome(newCall("Stop trusting "+subject, "user trust remove", u.Name).with("--subject", subject))
	}
	if len(u.TrustedSubjects) > 0 {
		addRevocation(newCall("End the sessions of its workloads", "user end-sessions", u.Name), true)
	}
	addInHome(newCall("Attach a policy", "policy attach", "POLICY", u.Name))
	for _, p := range u.Policies {
		addInHome(newCall("Detach "+p.Name, "policy detach", p.Name, u.Name))
	}
	addRevocation(newCall("Disable the user", "user disable", u.Name), u.Status == "Active")
	if u.Status != "Active" {
		addInHome(newCall("Enable the user", "user enable", u.Name))
	}
	addInHome(
		newCall("Limit its symmetric calls per second", "user limit", u.Name).with("--symmetric", "NUMBER"),
		newCall("Delete the user", "user delete", u.Name),
	)
	return s.menu(u.Name, calls...)
}

// PoliciesMenu has the commands that concern all custom policies.
func (s shell) PoliciesMenu() menu {
	return s.menu("policies",
		newCall("Create a policy", "policy put", "POLICY").with("--in", "policy.json"),
		newCall("Lint all policies, including those of keys", "policy check"),
	)
}

// PolicyMenu has the commands that change a custom policy. The user's menu attaches policies, in the user's home.
func (s shell) PolicyMenu(p kms.PolicySummary) menu {
	if p.Type == kms.PolicyTypeSystem {
		return menu{}
	}
	calls := []call{
		newCall("Save the document", "policy get", p.Name).into("policy.json"),
		newCall("Store the edited document", "policy put", p.Name).with("--in", "policy.json"),
	}
	if p.Users == 0 {
		calls = append(calls, newCall("Delete the policy", "policy delete", p.Name))
	}
	return s.menu(p.Name, inHome(p.Pairing, calls...)...)
}
