package store

import (
	"bytes"
	"slices"

	"meridian/store/internal/record"
	"meridian/store/storepb"
)

// hasConflict reports whether a record that the command was derived from, or authorized by, has changed since. Deleting
// a named policy that is attached to a user is a conflict too. Such a command gets the result OVERTAKEN and does not
// consume its nonce, so the node that received the request can build the command again.
func (a *applier) hasConflict(c *storepb.Command) bool {
	if c.Grounds != nil && !a.isAuthorizationCurrent(c.Grounds) {
		return true
	}
	switch b := c.Body.(type) {
	case *storepb.Command_SetUser:
		return a.hasUserConflict(b.SetUser)
	case *storepb.Command_SetNamedPolicy:
		p := b.SetNamedPolicy
		return a.policyRevision(p.Name) != p.Revision || p.Policy == nil && len(a.usersWith(p.Name)) > 0
	case *storepb.Command_SetIssuer:
		return a.hasIssuerConflict(b.SetIssuer.GetIssuer())
	case *storepb.Command_SetKeyPolicy:
		p := b.SetKeyPolicy
		return p.SeenAt != 0 && a.attributesRevision(p.KeyId) > p.SeenAt
	case *storepb.Command_SetPrimaryRegion:
		p := b.SetPrimaryRegion
		return p.Region == a.regionID() && a.findKeyRecord(record.Keys, p.KeyId).GetReplication().GetRevision() != p.Revision
	case *storepb.Command_SetKeyring:
		return b.SetKeyring.GetKeyring().GetGeneration() != a.regionRecord().Keyring.GetGeneration()+1
	case *storepb.Command_DeleteAlias:
		return a.aliasTargetChanged(b.DeleteAlias.Name, c.Grounds)
	case *storepb.Command_UpdateAlias:
		return a.aliasTargetChanged(b.UpdateAlias.Name, c.Grounds)
	}
	return false
}

// aliasTargetChanged reports whether an alias now points to a key for which a user's command was not authorized. It
// returns false if the command has no preconditions (g is nil) or the alias does not exist.
func (a *applier) aliasTargetChanged(name string, g *storepb.Grounds) bool {
	_, id, err := a.loadAlias(name)
	if g == nil || err != nil {
		return false
	}

	return !slices.ContainsFunc(g.KeyIds, func(authorized []byte) bool { return bytes.Equal(authorized, id[:]) })
}

// isAuthorizationCurrent reports whether everything that authorized a user's write is unchanged since g.Index: the
// access key or the trust, the user's permissions, the user's custom policies, and the tags and policies of the affected
// keys. A trust's issuer must not be removed, or have a new lock-out.
func (a *applier) isAuthorizationCurrent(g *storepb.Grounds) bool {
	changed, exists := a.rightsRevision(caller{g.User, g.AccessKeyId})
	keyChanged := func(id []byte) bool { return a.attributesRevision(id) > g.Index }
	return exists && changed <= g.Index && !slices.ContainsFunc(g.KeyIds, keyChanged)
}

// A caller is a user with one of its access keys or trusts.
type caller struct{ user, accessKeyID string }

// rightsRevision returns the log index of the last change to a caller's access key, permissions or custom policies. It
// returns false if the caller or its issuer no longer exists. The writes of a batch mostly have few callers, so the
// index is kept until a record of the Region bucket changes.
func (a *applier) rightsRevision(c caller) (index uint64, exists bool) {
	if index, known := a.rights[c]; known {
		return index, true
	}
	u := a.findUser(c.user)
	k := u.AccessKey(c.accessKeyID)
	if k == nil {
		return 0, false
	}
	index = max(k.Changed, u.RightsChanged)
	if k.Trust != nil {
		issuer := a.findIssuer(k.Trust.IssuerId)
		if issuer.GetRemoved() {
			return 0, false
		}
		if a.featureLevel() >= SignInLevel { // a lock-out changes the revision
			index = max(index, issuer.GetRevision())
		}
	}
	for _, p := range u.Policies {
		if !p.System {
			index = max(index, a.policyRevision(p.Name))
		}
	}
	a.rights[c] = index
	return index, true
}

// attributesRevision returns the log index of the last recorded change to a key's tags or policy. It returns 0 if there
// was none or the key does not exist.
func (a *applier) attributesRevision(id []byte) uint64 {
	return a.findKeyRecord(record.Keys, id).GetTermsChanged()
}
