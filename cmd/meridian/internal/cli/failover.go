package cli

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/kms"
)

// Failover is the second region of a command, which --failover names.
type Failover struct {
	ID      string
	Session *Session // calls the second region
	First   string   // names the first region in messages
}

// Close closes the second region's client.
func (f *Failover) Close() { f.Session.Client.Close() }

// NewFailover finds the endpoints, CA and access key of the region with this id. It never calls the session's region,
// so the result is the same whether that is up or down. The caller closes the result.
func (v *APICommand) NewFailover(ctx context.Context, s *Session, id string) (*Failover, error) {
	if id == "" {
		return nil, clierr.UsageError("--failover needs the id of a region")
	}
	t, err := v.resolverOf(s).other(ctx, s.Target, id, asFailover)
	if err != nil {
		return nil, clierr.Wrap(err, "--failover %s: ", id)
	}
	first := "the region at " + strings.Join(s.Target.Endpoints, ", ")
	if s.Target.Known != nil {
		first = "region " + s.Target.Known.ID
	}
	inFirst := func(endpoint string) bool { return slices.Contains(s.Target.Endpoints, endpoint) }
	if slices.ContainsFunc(t.Endpoints, inFirst) || s.Target.Known != nil && s.Target.Known.ID == id {
		return nil, clierr.UsageError("--failover %s: the command already calls that region; name a second one", id)
	}
	if err := v.Flags.checkHostCaller(t, s.warnOf); err != nil {
		return nil, clierr.Wrap(err, "--failover %s: ", id)
	}
	second, err := s.WithTarget(t)
	if err != nil {
		return nil, clierr.Wrap(err, "--failover %s: ", id)
	}
	return &Failover{ID: id, Session: second, First: first}, nil
}

// failoverFromHost returns the target for the region of this host's node, or for a region that `meridian region trust`
// saved on this host.
func (r resolver) failoverFromHost(own *Target, id string) (*Target, error) {
	h, err := loadHostNode()
	if err != nil {
		return nil, err
	}
	if h == nil {
		return nil, clierr.UsageError("the region's endpoints are unknown, because this host has no node: " +
			"describe both regions in a file, and pass it with --regions in place of the endpoint")
	}
	f := r.forOtherRegion()
	home, err := f.baseTarget()
	if err != nil {
		return nil, err
	}
	home.useHost(h)
	if id == h.Region.ID {
		return home, f.findCredentials(home, r.in)
	}
	d, err := readSavedRegion(h.Region.ID, id)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, clierr.Fail(clierr.ExitNotFound, fmt.Errorf(
			"this host has not saved the endpoints of that region, so it cannot find them while %s is down. "+
				"Check the id with meridian region list, then pass --regions, or run this here with a HOST in that "+
				"region, even if it is already trusted: %s. The user that it creates cannot decrypt, so call with "+
				"the access key of a user that both regions have", h.Region.ID, CreateUserCommand))
	}
	if err != nil {
		return nil, hostError(err)
	}
	saved := &kms.Trust{Trusted: []kms.RegionDescriptor{d}, ResponseInfo: kms.ResponseInfo{Region: h.Region.ID}}
	t, err := f.trustedTarget(home, saved, id, r.in)
	isCallersOwn := r.hasExplicitKey() || own.Session != nil
	if err == nil && isCallersOwn && own.AccessKeyID != t.AccessKeyID {
		// The stored access key is not the caller's. With root's, a dry run would pass although the region lacks the
		// caller's user.
		t.copyCredentials(own)
	}
	return t, err
}
