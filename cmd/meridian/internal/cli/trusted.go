package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"

	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/kms"
)

const trustPipeline = "ssh HOST meridian region describe --with-access-key | meridian region trust -"

// Shell commands for messages. Each leaves a user's access key on this host, and not root's.
const (
	// CreateUserCommand makes this region trust another, and stores or replaces this host's access key for it.
	CreateUserCommand = trustPipeline + " --create-user"
	// TrustCommand also makes the other region trust this one.
	TrustCommand = trustPipeline + " --both --create-user"
	// LinkCommand also links the two regions, so that they can replicate keys to each other.
	LinkCommand = trustPipeline + " --both --replicas --create-user"
	// RejoinCommand brings the other region back into a pair. This region's state wins.
	RejoinCommand = "meridian region rejoin <(ssh HOST meridian region describe --with-access-key)"
)

// resolveRegions returns a target for each id. An id must be empty or that of the home region, which selects home
// itself, or that of a region that home trusts. If home is this host's node and another region has no access key file,
// home signs as root unless the flags named its key. While this host's region is down, the descriptors that
// `meridian region trust` saved on this host are used.
func (f *ClientFlags) resolveRegions(ctx context.Context, home Target, in io.Reader, ids ...string) ([]*Target, error) {
	// The environment holds only one access key. If another region has no access key file, the environment's key must
	// be meant for that region, so use the host's own key for the home region.
	if home.IsHostNode() && home.KeySource != keySourceFlags && home.Login == nil &&
		slices.ContainsFunc(ids, home.lacksKeyFileFor) {
		if err := home.useHostCredentials(home.host); err != nil {
			return nil, err
		}
	}
	s, err := new(Session).WithTarget(&home)
	if err != nil {
		return nil, err
	}
	defer s.Client.Close()
	trust, err := s.Trust(ctx)
	if clierr.ExitCode(err) == clierr.ExitUnavailable && home.IsHostNode() {
		trust, err = savedTrust(home.Known.ID, ids, err)
	}
	if err != nil {
		return nil, clierr.Wrap(err, "listing trusted regions: ")
	}
	targets := make([]*Target, len(ids))
	for i, id := range ids {
		if id == "" || id == trust.Region {
			targets[i] = &home
			continue
		}
		if targets[i], err = f.trustedTarget(&home, trust, id, in); err != nil {
			return nil, err
		}
	}
	return targets, nil
}

// lacksKeyFileFor reports whether id is another region than t's, and has no access key file on this host.
func (t *Target) lacksKeyFileFor(id string) bool {
	return id != "" && id != t.Known.ID && !AccessKeyFileFor(t.Known.ID, id).Exists()
}

// trustedTarget returns the target for a region that home trusts, with the endpoints and CA that home has pinned. The
// access key comes from the flags, the region's access key file, the environment or a profile, in that order. A
// login to that region takes the place of the file.
func (f *ClientFlags) trustedTarget(home *Target, trust *kms.Trust, id string, in io.Reader) (*Target, error) {
	pinned := trust.Find(id)
	if pinned == nil {
		return nil, clierr.Fail(clierr.ExitNotFound, fmt.Errorf(
			"region %s does not trust a region %q (see meridian region list). To trust it, "+
				"run this with a HOST in that region: %s",
			trust.Region, id, TrustCommand))
	}
	d := *pinned
	keyFile := AccessKeyFileFor(trust.Region, id)
	if hasLogin := home.Login != nil && home.Login.HasRegion(id); !f.hasKeyFlags() && !hasLogin {
		stored, err := keyFile.Read()
		d.Credentials = stored.Credentials
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, clierr.UsageError("the access key of region %s: %w", id, err)
		}
	}
	t := home.ForRegion(&d, string(keyFile))
	err := f.findAccessKey(t, in)
	if errors.Is(err, ErrNoAccessKey) {
		return nil, clierr.UsageError("%w for region %s on this host: set ALIBABA_CLOUD_ACCESS_KEY_ID and "+
			"ALIBABA_CLOUD_ACCESS_KEY_SECRET to an access key of that region, or store one on this host: %s",
			err, id, CreateUserCommand)
	}
	return t, err
}

// resolveTrusted returns the target for a --region that this host's region trusts. The flags apply to that target, not
// to the lookup in the host's region.
func (f *ClientFlags) resolveTrusted(ctx context.Context, local *Target, in io.Reader) (*Target, error) {
	home := *local
	home.MinIndex = 0
	if err := new(ClientFlags).findCredentials(&home, in); err != nil {
		return nil, err
	}
	targets, err := f.resolveRegions(ctx, home, in, f.Region)
	if err != nil {
		return nil, err
	}
	targets[0].MinIndex = f.minIndex
	return targets[0], nil
}

var errExplainTrusted = clierr.UsageError(
	"--explain-api sends no requests, so it cannot look up another region's endpoints: pass --endpoint or --regions")

// ResolveRegions returns a target for each id. Each must name the home region or a region that it trusts; "" stands for
// the home region. The home region is the one through which the session's target was found, or else that target itself.
// ResolveRegions calls the home region, so it fails under --explain-api.
func (s *Session) ResolveRegions(ctx context.Context, ids ...string) ([]*Target, error) {
	if s.Explain {
		return nil, errExplainTrusted
	}
	return new(ClientFlags).resolveRegions(ctx, *cmp.Or(s.Target.home, s.Target), s.In, ids...)
}

// OtherRegion returns a copy of s that calls the region with this id. It looks in the file that the session's target
// came from or, without such a file, uses ResolveRegions. The caller closes the copy's client.
func (v *APICommand) OtherRegion(ctx context.Context, s *Session, id string) (*Session, error) {
	if file := s.Target.File; file != nil {
		r, err := PickRegion(file, id, "the regions file")
		if err != nil {
			return nil, err
		}
		return v.InRegion(ctx, s, r)
	}
	targets, err := s.ResolveRegions(ctx, id)
	if err != nil {
		return nil, err
	}
	return s.WithTarget(targets[0])
}

// Targets returns the targets for a command that calls several regions. It takes them from --regions or the dev
// instance. Otherwise it finds them among the default region and the regions that it trusts, and asks each for its
// current endpoints.
func (f *ClientFlags) Targets(ctx context.Context, in io.Reader, ids ...string) ([]*Target, error) {
	home, err := f.locate()
	if err != nil {
		return nil, err
	}
	if home.File != nil {
		return f.targetsFromFile(ctx, home.File, in, ids)
	}
	if err := f.findCredentials(home, in); errors.Is(err, ErrNoAccessKey) {
		return nil, clierr.UsageError(
			"%w for MERIDIAN_ENDPOINT: set ALIBABA_CLOUD_ACCESS_KEY_ID and ALIBABA_CLOUD_ACCESS_KEY_SECRET", err)
	} else if err != nil {
		return nil, err
	}
	targets, err := f.resolveRegions(ctx, *home, in, ids...)
	if err != nil {
		return nil, err
	}
	for _, t := range targets {
		s, err := new(Session).WithTarget(t)
		if err != nil {
			return nil, err
		}
		// If the request fails, keep the known endpoints. The command will wait for the region or report the problem.
		if current, err := s.Probe().currentEndpoints(ctx); err == nil {
			t.Endpoints = current
		}
		s.Client.Close()
	}
	return targets, nil
}

// targetsFromFile returns the targets for regions of a file. If the file has no access key for a region, the key comes
// from the environment or a profile.
func (f *ClientFlags) targetsFromFile(
	ctx context.Context, file *ReadyFile, in io.Reader, ids []string,
) (targets []*Target, err error) {
	for _, id := range ids {
		t, err := f.baseTarget()
		if err != nil {
			return nil, err
		}
		if err := t.useRegionOfFile(file, id, "the regions file"); err != nil {
			return nil, err
		}
		if err := f.findCredentials(t, in); errors.Is(err, ErrNoAccessKey) {
			return nil, clierr.UsageError("%w for region %s: set access_key_id and access_key_secret in the regions "+
				"file, set ALIBABA_CLOUD_ACCESS_KEY_ID and ALIBABA_CLOUD_ACCESS_KEY_SECRET, or create a profile for "+
				"the official CLI", err, id)
		} else if err != nil {
			return nil, err
		}
		if err := f.preferExplicitKey(ctx, t, in); err != nil {
			return nil, err
		}
		targets = append(targets, t)
	}
	return targets, nil
}
