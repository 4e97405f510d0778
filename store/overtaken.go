package store

import (
	"bytes"
	"slices"

	"meridian/store/internal/record"
	"meridian/store/storepb"
)

// overtaken reports whether something has changed that a command was made from, or allowed by. Its nonce is not used up then: the
// node that took the request makes the command anew.
func (a *applier) overtaken(c *storepb.Command) bool {
	if c.Grounds != nil && !a.stand(c.Grounds) {
		return true
	}
	switch b := c.Body.(type) {
	case *storepb.Command_SetUser:
		return a.userOvertaken(b.SetUser)
	case *storepb.Command_SetNamedPolicy:
		p := b.SetNamedPolicy
		return a.policyRevision(p.Name) != p.Revision || p.Policy == nil && a.attached(p.Name)
	case *storepb.Command_SetKeyPolicy:
		p := b.SetKeyPolicy
		return p.SeenAt != 0 && a.termsChanged(p.KeyId) > p.SeenAt
	case *storepb.Command_DeleteAlias:
		return a.aliasMoved(b.DeleteAlias.Name, c.Grounds)
	case *storepb.Command_UpdateAlias:
		return a.aliasMoved(b.UpdateAlias.Name, c.Grounds)
	}
	return false
}

// aliasMoved reports whether an alias is of a key that a user's command was not judged for.
func (a *applier) aliasMoved(name string, g *storepb.Grounds) bool {
	_, id, err := a.alias(name)
	return g != nil && err == nil && !slices.ContainsFunc(g.KeyIds, func(judged []byte) bool { return bytes.Equal(judged, id[:]) })
}

// stand reports whether access key, user, its policies and the terms of the keys are as they were judged.
func (a *applier) stand(g *storepb.Grounds) bool {
	u := a.user(g.User)
	k := u.AccessKey(g.AccessKeyId)
	return k != nil && max(k.Changed, u.RightsChanged) <= g.Index &&
		!slices.ContainsFunc(u.Policies, func(p *storepb.Attachment) bool { return !p.System && a.policyRevision(p.Name) > g.Index }) &&
		!slices.ContainsFunc(g.KeyIds, func(id []byte) bool { return a.termsChanged(id) > g.Index })
}

func (a *applier) termsChanged(id []byte) uint64 { return a.keyAt(record.Keys, id).GetTermsChanged() }
