package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"meridian/cmd/meridian/internal/cli/clierr"
)

// resolver turns flags, variables and files into the target for each region that a command calls. locate decides
// where, and findCredentials as whom. docs/reference/credentials.md lists the sources in their order.
type resolver struct {
	*ClientFlags
	in        io.Reader // for a secret
	isOffline bool      // no request may be sent, as under --explain-api
}

// regionUse says why a command calls another region. That decides whose access key it uses there.
type regionUse int

const (
	// asDestination prefers the identity that the flags name. If the region does not know it, or if the flags name
	// none, the region's own access key is used, from a regions file or this host.
	asDestination regionUse = iota
	// asCaller never replaces the identity that the flags name.
	asCaller
	// asFailover does not call the command's own region, which may be down.
	asFailover
)

// resolveTarget returns the target for the command's own region. It may read a secret from in, and send requests to
// look up a trusted region or to test an access key on the dev instance.
func (v *APICommand) resolveTarget(ctx context.Context, in io.Reader) (*Target, error) {
	v.Flags.Region = cmp.Or(v.Flags.Region, Getenv(RegionVariable))
	r := resolver{ClientFlags: &v.Flags, in: in, isOffline: v.Explain}
	t, err := r.locate(r.Region)
	switch {
	case err != nil:
	case t.IsHostNode() && r.Region != "" && r.Region != t.Known.ID:
		t, err = r.ownThroughTrust(ctx, t)
	default:
		err = r.addCredentials(ctx, t)
	}
	if err != nil {
		return nil, err
	}
	t.Named = r.Region
	return t, r.checkNamedLogin(t)
}

// addCredentials gives a located target its credentials.
func (r resolver) addCredentials(ctx context.Context, t *Target) error {
	switch err := r.findCredentials(t, r.in); {
	case errors.Is(err, ErrNoAccessKey) && t.File != nil:
		return clierr.UsageError("%w for region %s: set access_key_id and access_key_secret in the regions file, set "+
			"ALIBABA_CLOUD_ACCESS_KEY_ID and ALIBABA_CLOUD_ACCESS_KEY_SECRET, or run meridian login", err, t.ID())
	case errors.Is(err, ErrNoAccessKey):
		return clierr.UsageError("%w: set ALIBABA_CLOUD_ACCESS_KEY_ID and ALIBABA_CLOUD_ACCESS_KEY_SECRET, or "+
			"pass --access-key-id and --access-key-secret-file, or --profile, or run meridian login", err)
	case err != nil, r.isOffline:
		return err
	}
	return r.preferExplicitKey(ctx, t, r.in)
}

// forOtherRegion returns a resolver without the flags that belong to one region: an identity, a CA and an index.
func (r resolver) forOtherRegion() resolver {
	r.ClientFlags = &ClientFlags{Signature: r.Signature, Timeout: r.Timeout, consistency: r.consistency}
	return r
}

// other returns the target for a further region of a command whose own target is own. An empty id stands for own.
func (r resolver) other(ctx context.Context, own *Target, id string, use regionUse) (t *Target, err error) {
	isPartner := own.Partner != nil && own.Partner.ID == id
	prefersPartner := use == asFailover || r.hasKeyFlags() || !own.File.lists(id)
	switch {
	case id == "" || id == own.ID():
		return new(*own), nil
	case isPartner && prefersPartner:
		return own.partnerTarget(), nil
	case own.File != nil:
		t, err = r.otherInFile(ctx, own, id, use)
	default:
		t, err = r.otherByID(ctx, own, id, use)
	}
	switch {
	case t == nil || !r.hasKeyFlags():
		return t, err
	case errors.Is(err, ErrNoAccessKey), err == nil && use == asCaller:
		t.copyCredentials(own)
		return t, nil
	case err == nil:
		r.preferNamedKey(ctx, t, own)
	}
	return t, err
}

// otherInFile returns the target for a region of the regions file or the dev instance from which own comes.
func (r resolver) otherInFile(ctx context.Context, own *Target, id string, use regionUse) (*Target, error) {
	other := r.forOtherRegion()
	t, err := other.baseTarget()
	if err != nil {
		return nil, err
	}
	if err := t.useRegionOfFile(own.File, id, own.File.name()); err != nil {
		return nil, err
	}
	if use != asFailover || t.caFile == "" && len(t.CA) == 0 {
		t.caFile = cmp.Or(r.ca, t.caFile)
	}
	lacksKey := t.AccessKeyID == "" && use != asFailover && own.KeySource != "" && own.Login == nil
	if lacksKey {
		t.copyCredentials(own)
		return t, t.readCA()
	}
	return t, other.addCredentials(ctx, t)
}

// otherByID returns the target for a region that a login describes, or that the command's own region trusts.
func (r resolver) otherByID(ctx context.Context, own *Target, id string, use regionUse) (*Target, error) {
	other := r.forOtherRegion()
	if own.hasLogin() {
		t, err := other.baseTarget()
		if err != nil {
			return nil, err
		}
		switch l, err := findLogin(id); {
		case err != nil:
			return nil, err
		case l != nil:
			t.useLogin(l, id)
			return t, other.addKnownKeyOrLogin(ctx, t)
		}
	}
	if use == asFailover {
		return r.failoverFromHost(own, id)
	}
	return other.throughTrust(ctx, *cmp.Or(own.home, own), id)
}

// preferNamedKey signs for another region with the identity that the flags name, or says why it does not.
func (r resolver) preferNamedKey(ctx context.Context, t, own *Target) {
	if t.AccessKeyID == own.AccessKeyID {
		return
	}
	named := *t
	named.copyCredentials(own)
	if !r.isOffline {
		ctx, cancel := context.WithTimeout(ctx, optionalCheckTimeout)
		defer cancel()
		if err := named.checkAccessKeyKnown(ctx); err != nil {
			warnOnStderr(fmt.Errorf("calling %s with the credentials from %s: %w", t.ID(), t.KeySource, err))
			return
		}
	}
	*t = named
}

// addKnownKeyOrLogin is addCredentials for a target from a login, in a command that calls several deployments.
// The environment holds only one access key, so the login signs wherever that key is unknown.
func (r resolver) addKnownKeyOrLogin(ctx context.Context, t *Target) error {
	if err := r.addCredentials(ctx, t); err != nil || t.KeySource != keySourceEnv || r.isOffline {
		return err
	}
	if err := t.checkAccessKeyKnown(ctx); err != nil {
		warnOnStderr(fmt.Errorf("calling %s with your login: %w", t.ID(), err))
		t.signWithLogin(t.locatedBy)
	}
	return nil
}

// Targets returns the targets for a command that names all its regions, and has no flags for an identity. Unless they
// come from a file, it asks each region for its current endpoints.
func (f *ClientFlags) Targets(ctx context.Context, in io.Reader, ids ...string) ([]*Target, error) {
	r := resolver{ClientFlags: f, in: in}
	start, err := r.startingPoint(ctx, ids)
	if err != nil {
		return nil, err
	}
	targets := make([]*Target, len(ids))
	for i, id := range ids {
		targets[i], err = r.other(ctx, start, id, asDestination)
		if err == nil {
			err = f.checkHostCaller(targets[i], warnOnStderr)
		}
		if err == nil && start.File == nil {
			err = targets[i].refreshEndpoints(ctx)
		}
		if err != nil {
			return nil, err
		}
		targets[i].warnIfLeavingDev(warnOnStderr)
	}
	return targets, nil
}

// startingPoint returns the target from which Targets looks up the named regions. It need not be one of them.
func (r resolver) startingPoint(ctx context.Context, ids []string) (*Target, error) {
	start, err := r.locate(firstWithLogin(ids))
	if err != nil {
		return nil, err
	}
	// A regions file describes each region completely. Keep only the file, so that no region inherits the credentials
	// of the first.
	if start.File != nil {
		return &Target{File: start.File}, nil
	}
	// With a login and several regions, an access key in the environment may be meant for another deployment.
	isFromLogin := start.locatedBy != nil
	if isFromLogin && len(ids) > 1 {
		return start, r.addKnownKeyOrLogin(ctx, start)
	}
	// Otherwise the region is asked for those that it trusts, with the usual credentials.
	if err := r.addCredentials(ctx, start); err != nil {
		return nil, err
	}
	return start, r.prepareHome(ctx, start, ids)
}

// refreshEndpoints replaces the endpoints with the region's current ones. If that request fails, the known endpoints
// stay, and the command will wait for the region or report the problem.
func (t *Target) refreshEndpoints(ctx context.Context) error {
	s, err := new(Session).WithTarget(t)
	if err != nil {
		return err
	}
	defer s.Client.Close()
	if current, err := s.Probe().currentEndpoints(ctx); err == nil {
		t.Endpoints = current
	}
	return nil
}

// copyCredentials gives t the credentials of another target.
func (t *Target) copyCredentials(other *Target) {
	t.useAccessKey(other.AccessKeyID, slices.Clone(other.Secret), other.KeySource)
	t.Workload = other.Workload
	t.Session = other.Session
	t.Login = other.Login
	t.LoginName = other.LoginName
	t.isKeyNamed = other.isKeyNamed
	t.hostCaller = other.hostCaller
}
