package region

import (
	"context"

	"meridian/cmd/meridian/internal/cli/clierr"
)

// findFormerHosts returns this region's users for the hosts of a partner that was created again. A new node may have
// the id of an old one, but it does not have its access key.
func (p *pairSession) findFormerHosts(ctx context.Context) (names []string, _ error) {
	if !p.There.WasRebuilt() {
		return nil, nil
	}
	users, err := p.here.Users(ctx)
	ofPartner := hostUser{home: p.There.ID}
	for _, u := range users {
		if u.Comments == ofPartner.comments() {
			names = append(names, u.Name)
		}
	}
	return names, err
}

// revokeFormerHosts deletes the access keys of the users. The users stay, with any policies that an operator has
// attached, for new hosts with the same ids.
func (p *pairSession) revokeFormerHosts(ctx context.Context, names []string) error {
	for _, name := range names {
		if err := deleteAccessKeys(ctx, p.Here.Client, name); err != nil {
			return clierr.Wrap(err, "the access key of user %s could not be deleted: ", name)
		}
	}
	return nil
}
