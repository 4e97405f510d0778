package pairing

import (
	"context"
	"fmt"
	"strings"

	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/kms"
)

// LeaveOut makes the named objects stay in each of the given regions that has them, and also the users of hosts. It
// fails for a name that none of these regions has, and for an object that is already paired. Only Pair and Rejoin change
// the regions.
func LeaveOut(ctx context.Context, names kms.LeftOut, regions ...*Region) error {
	for _, kind := range []struct {
		kind  protocol.PairObjectKind
		names []string
		leave func(*Region, context.Context, string) (*kms.Pairing, error)
	}{
		{protocol.PairKey, names.Keys, (*Region).leaveOutKey},
		{protocol.PairUser, names.Users, (*Region).leaveOutUser},
		{protocol.PairPolicy, names.Policies, (*Region).leaveOutPolicy},
	} {
		for _, name := range kind.names {
			var lacking []string
			for _, r := range regions {
				switch part, err := kind.leave(r, ctx, name); {
				case clierr.ExitCode(err) == clierr.ExitNotFound:
					lacking = append(lacking, r.ID)
				case err != nil:
					return r.wrap(err)
				case part.IsPaired():
					return fmt.Errorf("%s %s is already paired in %s, so it cannot be left out: first run meridian "+
						"region unpair", kind.kind, name, r.ID)
				}
			}
			if len(lacking) == len(regions) {
				return clierr.Fail(clierr.ExitNotFound, fmt.Errorf("cannot leave out %s %q, which does not exist in %s",
					kind.kind, name, strings.Join(lacking, " or ")))
			}
		}
	}
	for _, r := range regions {
		if err := r.leaveOutHostUsers(ctx); err != nil {
			return r.wrap(err)
		}
	}
	return nil
}

func (r *Region) leaveOutKey(ctx context.Context, ref string) (*kms.Pairing, error) {
	k, err := r.Client.Probe().Describe(ctx, ref)
	if err == nil {
		r.leftOut.Keys = append(r.leftOut.Keys, k.ID)
	}
	return k.Pairing, err
}

func (r *Region) leaveOutUser(ctx context.Context, name string) (*kms.Pairing, error) {
	user, err := r.Client.Probe().GetUser(ctx, name)
	if err == nil {
		r.leftOut.Users = append(r.leftOut.Users, name)
	}
	return user.Pairing, err
}

func (r *Region) leaveOutPolicy(ctx context.Context, name string) (*kms.Pairing, error) {
	policy, _, err := r.Client.Probe().GetPolicy(ctx, kms.CustomPolicy(name))
	if err == nil {
		r.leftOut.Policies = append(r.leftOut.Policies, name)
	}
	return policy.Pairing, err
}

// leaveOutHostUsers leaves out the users that `region trust --create-user` created before they could be local. Their
// access keys are stored on hosts of other regions, and must work in this region alone.
func (r *Region) leaveOutHostUsers(ctx context.Context) error {
	users, err := r.Client.Users(ctx)
	for _, user := range users {
		if user.Pairing == nil && strings.HasPrefix(user.Comments, kms.HostUserComments) {
			r.leftOut.Users = append(r.leftOut.Users, user.Name)
		}
	}
	return err
}
